//! Reads the state of a file or directory: etcd's or Meridian's.

use std::fs::File;
use std::io::Read;
use std::os::fd::AsRawFd;
use std::path::Path;

use config::Identity;
use encryption::Encryption;
use engine::{Clock, SystemClock};
use observe::progress::Lines;
use offline::data_dir::DataDir;
use offline::restore::{
    Database, Destination, Directory, Loaded, Member, StoreError, Transcribed, Translate,
    checkpoint,
};
use tokio::runtime::Runtime;

use super::CHECKPOINT;
use super::checksum::Checksum;

/// An uncompressed source on the local file system.
pub struct LocalSource<'a> {
    /// The file or directory.
    pub path: &'a Path,
    /// Where an etcd's directory has its log.
    pub wal_dir: Option<&'a Path>,
    /// Do without the checksum of a snapshot.
    pub skip_hash_check: bool,
    /// The keys that decrypt the source and encrypt the result.
    pub encryption: &'a Encryption,
}

impl LocalSource<'_> {
    /// Converts an etcd snapshot to the checkpoint of `data_dir` without loading its keys.
    /// Returns `None` for any other source.
    pub fn transcribe(
        &self,
        data_dir: &Path,
        lines: &mut Lines<'_>,
    ) -> Result<Option<(Transcribed, Destination)>, StoreError> {
        let Self { path, skip_hash_check, encryption, .. } = *self;
        if path.is_dir() || is_checkpoint(path)? {
            return Ok(None);
        }
        let checksum = Checksum::begin(path, skip_hash_check)?;
        let done: Result<_, StoreError> = lines.phase("restoring the snapshot", |step| {
            let database = Database::open(path)?;
            let destination = Destination::claim(data_dir, encryption)?;
            Ok(database
                .transcribe(&destination, SystemClock::new().wall(), step)?
                .zip(Some(destination)))
        });
        // A checksum mismatch explains a damaged page, so it is reported first.
        checksum.end().and(done)
    }

    /// Loads the state, and the identity of its member if the source has one. `translate` reads
    /// the requests in an etcd's log.
    pub fn load(
        &self,
        runtime: &Runtime,
        translate: Translate<'_>,
        lines: &mut Lines<'_>,
    ) -> Result<(Loaded, Option<Identity>), StoreError> {
        let path = self.path;
        if !path.is_dir() {
            return Ok((self.load_file(lines)?, None));
        }
        let data_dir = DataDir::at(path);
        if Member::is_at(path) {
            data_dir.refuse_mixed()?;
            return self.load_etcd_directory(translate, lines);
        }
        let identity = data_dir.of_file_store()?.ids();
        if data_dir.has_segments() {
            let directory = lines.phase("reading the checkpoint", |step| {
                Directory::open(path, self.encryption, step)
            })?;
            let state = lines
                .phase("replaying the journal", |step| runtime.block_on(directory.replay(step)))?;
            return Ok((Loaded { state, notes: Vec::new() }, identity));
        }
        Err(StoreError(format!(
            "{} holds neither an etcd's data (member/snap/db) nor Meridian's (*.journal); name an \
             archive as file:///FOLDER",
            path.display()
        )))
    }

    fn load_etcd_directory(
        &self,
        translate: Translate<'_>,
        lines: &mut Lines<'_>,
    ) -> Result<(Loaded, Option<Identity>), StoreError> {
        let Self { path, wal_dir, .. } = *self;
        let member =
            lines.phase("reading the write-ahead log", |step| Member::open(path, wal_dir, step))?;
        let loaded = lines.phase("reading the database", |step| member.load(translate, step))?;
        let owner = member.owner();
        let identity = Identity { member_id: owner.member, cluster_id: owner.cluster };
        Ok((loaded, Some(identity).filter(|identity| identity.member_id != 0)))
    }

    fn load_file(&self, lines: &mut Lines<'_>) -> Result<Loaded, StoreError> {
        if is_checkpoint(self.path)? {
            return Ok(Loaded {
                state: lines.phase("reading the checkpoint", |step| {
                    checkpoint(self.path, self.encryption, step)
                })?,
                notes: Vec::new(),
            });
        }
        let checksum = Checksum::begin(self.path, self.skip_hash_check)?;
        let loaded =
            lines.phase("reading the snapshot", |step| Database::open(self.path)?.load(step));
        checksum.end().and(loaded)
    }
}

/// Checks that `path` is a whole snapshot of an etcd, without loading its keys.
///
/// # Errors
/// If it is none, or its checksum is wrong.
pub fn check_snapshot(path: &Path) -> Result<(), StoreError> {
    let checksum = Checksum::begin(path, false)?;
    let opened = Database::open(path).map(drop);
    checksum.end().and(opened)
}

/// Loads the snapshot in a file that may have no path. An error calls it `name`.
///
/// # Errors
/// If it is no snapshot, or is damaged.
pub fn load_snapshot(
    file: &File,
    name: &Path,
    progress: backup::Progress<'_>,
) -> Result<Loaded, StoreError> {
    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    let loaded = Checksum::begin(path.as_ref(), false).and_then(|checksum| {
        let loaded = Database::open(path.as_ref()).and_then(|database| database.load(progress));
        checksum.end().and(loaded)
    });
    loaded.map_err(|error| StoreError(error.0.replace(&path, &name.to_string_lossy())))
}

fn is_checkpoint(path: &Path) -> Result<bool, StoreError> {
    let mut begins = Vec::new();
    let begin = |file: File| file.take(CHECKPOINT.len() as u64).read_to_end(&mut begins);
    let read = File::open(path).and_then(begin);
    read.map_err(|error| StoreError(format!("{}: {error}", path.display())))?;
    Ok(begins == CHECKPOINT)
}
