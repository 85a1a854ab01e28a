//! Reads the state of a file or directory: etcd's or Meridian's.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use config::Identity;
use encryption::Encryption;
use engine::{Clock, SystemClock};
use journal::file::{RealDisk, refuse_mixed};
use observe::progress::Lines;
use offline::data_dir::DataDir;
use offline::restore::{
    Database, Destination, Directory, Loaded, Member, StoreError, Transcribed, checkpoint,
};
use recovery::Revisions;
use server::etcd_log;
use tokio::runtime::Runtime;

use super::CHECKPOINT;
use super::checksum::Checksum;
use super::options::Options;

/// An uncompressed source on the local file system.
pub(super) struct LocalSource<'a> {
    pub(super) path: &'a Path,
    pub(super) options: &'a Options,
    pub(super) encryption: &'a Encryption,
}

impl LocalSource<'_> {
    /// Converts an etcd snapshot to the data directory's checkpoint without loading its keys.
    /// Returns `None` if the source or the flags need the state in memory.
    pub(super) fn transcribe(
        &self,
        lines: &mut Lines<'_>,
    ) -> Result<Option<(Transcribed, Destination)>, StoreError> {
        let Self { path, options, encryption } = *self;
        if path.is_dir()
            || options.is_dry_run
            || options.revisions != Revisions::Kept
            || options.journal.is_some()
            || is_checkpoint(path)?
        {
            return Ok(None);
        }
        let checksum = Checksum::begin(path, options.skip_hash_check)?;
        let done: Result<_, StoreError> = lines.phase("restoring the snapshot", |step| {
            let database = Database::open(path)?;
            let destination = Destination::claim(&options.data_dir, encryption)?;
            Ok(database
                .transcribe(&destination, SystemClock::new().wall(), step)?
                .zip(Some(destination)))
        });
        // A checksum mismatch explains a damaged page, so it is reported first.
        checksum.end().and(done)
    }

    /// Loads the state, and the identity of its member if the source has one.
    pub(super) fn load(
        &self,
        runtime: &Runtime,
        lines: &mut Lines<'_>,
    ) -> Result<(Loaded, Option<Identity>), StoreError> {
        let path = self.path;
        if !path.is_dir() {
            return Ok((self.load_file(lines)?, None));
        }
        if Member::is_at(path) {
            refuse_mixed(&RealDisk, path).map_err(|error| StoreError(error.to_string()))?;
            return self.load_etcd_directory(lines);
        }
        let data_dir = DataDir::at(path);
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
        lines: &mut Lines<'_>,
    ) -> Result<(Loaded, Option<Identity>), StoreError> {
        let wal_dir = self.options.wal_dir.as_deref();
        let member = lines
            .phase("reading the write-ahead log", |step| Member::open(self.path, wal_dir, step))?;
        let loaded = lines
            .phase("reading the database", |step| member.load(&mut etcd_log::command, step))?;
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
        let checksum = Checksum::begin(self.path, self.options.skip_hash_check)?;
        let loaded =
            lines.phase("reading the snapshot", |step| Database::open(self.path)?.load(step));
        checksum.end().and(loaded)
    }
}

fn is_checkpoint(path: &Path) -> Result<bool, StoreError> {
    let mut begins = Vec::new();
    let begin = |file: File| file.take(CHECKPOINT.len() as u64).read_to_end(&mut begins);
    let read = File::open(path).and_then(begin);
    read.map_err(|error| StoreError(format!("{}: {error}", path.display())))?;
    Ok(begins == CHECKPOINT)
}
