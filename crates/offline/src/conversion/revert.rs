//! The way back: makes a converted directory etcd's again, with the writes made since.
//!
//! Only etcd's database is replaced. The new one says that it holds every entry of the write-ahead
//! log, so etcd applies none of them again. The entries, the members and the storage version stay
//! as that etcd left them, and so suit it whatever its version. The log only gets the store's
//! epoch as its term, which clients must not see fall.

use std::any::Any;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

use boxed::boxed;
use encryption::Encryption;
use etcd_db::Export;
use journal::stored::{
    self, ETCD_MEMBER as MEMBER, ETCD_ORIGINAL as ORIGINAL, Place, REVERTED as ASIDE, REVERTING,
};
use state::{Revision, State};

use super::{Conversion, exchange, sync};
use crate::data_dir::{DataDir, guard};
use crate::restore::{Directory, Member, Progress, StoreError};

/// The result of a [`Revert`].
#[derive(Debug)]
pub struct Reverted {
    /// The revision at which etcd goes on. `None` if an interrupted run had got that far.
    pub revision: Option<Revision>,
    /// The folder with Meridian's files, and with etcd's database from before the conversion.
    /// `None` if nothing was left to do.
    pub aside: Option<PathBuf>,
}

/// A directory that is about to go back to etcd. It stays Meridian's until [`Revert::carry_out`].
pub struct Revert {
    dir: PathBuf,
    /// `None` if the directory is etcd's already.
    stores: Option<Stores>,
    _conversion: Conversion,
}

struct Stores {
    state: State,
    etcd: Member,
    /// Held until the exchange, so that no server takes writes that etcd would lack.
    lock: Box<dyn Any>,
}

impl Revert {
    /// Reads the store in `dir`. `wal_dir` is the `--wal-dir` of its etcd.
    ///
    /// # Errors
    /// If the directory is in use or damaged, or was not converted from that of a sole etcd.
    #[boxed(local)]
    pub async fn open(
        dir: &Path,
        wal_dir: Option<&Path>,
        encryption: &Encryption,
    ) -> Result<Self, StoreError> {
        let conversion = Conversion::lock(dir)?;
        if !conversion.needs_building() {
            conversion.complete()?;
        }
        let mut revert = Self { dir: dir.to_owned(), stores: None, _conversion: conversion };
        let data_dir = DataDir::at(dir);
        if data_dir.has_etcd_files() && (data_dir.is_half_reverted() || !data_dir.has_segments()) {
            return Ok(revert);
        }
        check_converted(dir)?;
        data_dir.refuse_member_elsewhere()?;
        guard::refuse_foreign_proxy(dir).map_err(|error| StoreError(error.to_string()))?;
        check_log(dir, wal_dir)?;

        // An interrupted run may have left the files in two places, where they cannot be read. No
        // server uses them there, and the conversion's lock keeps one from starting.
        if data_dir.is_rearranging() {
            data_dir.flatten().map_err(|error| StoreError::io(dir, &error))?;
        }

        let directory = Directory::open(dir, encryption, &mut |_, _| {})?;
        if directory.is_sealed() {
            return Err(StoreError(format!(
                "the store has moved out of {}, which lacks its later writes: start the server \
                 there, and bring the store back with `meridian move --to file`",
                dir.display()
            )));
        }
        let lock = Box::new(directory.lock());
        let etcd = Member::open(&dir.join(ORIGINAL), wal_dir, &mut |_, _| {})?;
        check_alone(dir, &etcd)?;
        let state = directory.replay(&mut |_, _| {}).await?;
        revert.stores = Some(Stores { state, etcd, lock });
        Ok(revert)
    }

    /// The state that etcd will have; `None` if the directory is etcd's already.
    #[must_use]
    pub fn state(&self) -> Option<&State> {
        self.stores.as_ref().map(|stores| &stores.state)
    }

    /// Gives the directory back to etcd. It may be interrupted and repeated.
    ///
    /// # Errors
    /// If the directory or etcd's log cannot be written.
    pub fn carry_out(self, progress: Progress<'_>) -> Result<Reverted, StoreError> {
        let dir = &self.dir;
        let failed = |error| StoreError::io(dir, &error);
        let Some(Stores { state, etcd, lock }) = self.stores else {
            // The `revert` of an earlier release leaves this guard behind.
            guard::remove_proxy(dir).map_err(failed)?;

            let is_interrupted = DataDir::at(dir).is_half_reverted();
            let aside = is_interrupted.then(|| move_aside(dir)).transpose().map_err(failed)?;
            return Ok(Reverted { revision: None, aside });
        };

        etcd.raise_term(state.epoch())?;
        replace_database(dir, &state, &etcd, progress)?;
        drop(etcd);
        DataDir::at(dir).flatten().map_err(failed)?;
        guard::rename_to_member(dir).map_err(failed)?;
        exchange(&dir.join(MEMBER), &dir.join(ORIGINAL))
            .and_then(|()| sync(dir))
            .map_err(failed)?;
        drop(lock);

        let aside = Some(move_aside(dir).map_err(failed)?);
        Ok(Reverted { revision: Some(state.revision()), aside })
    }
}

fn check_converted(dir: &Path) -> Result<(), StoreError> {
    let why = if DataDir::at(dir).has_etcd_files() {
        "holds both Meridian's store and files in `member` that an etcd has made since the \
         conversion. Start the server there: it says what to do"
    } else if !DataDir::at(dir).has_segments() {
        "holds no file journal. Return to etcd by a snapshot, as \
         docs/operate/migrate.md#back-to-etcd describes"
    } else if !dir.join(ORIGINAL).is_dir() {
        "has no folder etcd-original: it was not converted from etcd, or that was deleted. Return \
         to etcd by a snapshot, as docs/operate/migrate.md#back-to-etcd describes"
    } else {
        return Ok(());
    };
    Err(StoreError(format!("{} {why}", dir.display())))
}

/// etcd would rejoin the peers that its log lists, with other data under the same revisions, and
/// report no error. A restored snapshot is a new cluster, which they cannot join.
fn check_alone(dir: &Path, etcd: &Member) -> Result<(), StoreError> {
    match etcd.other_voters()? {
        0 => Ok(()),
        others => Err(StoreError(format!(
            "{} was converted with --force-new-cluster, and etcd would rejoin its {others} former \
             peers with other data. Return to etcd by a snapshot, as \
             docs/operate/migrate.md#back-to-etcd describes",
            dir.display()
        ))),
    }
}

/// The advice of [`Member::open`] would lead to etcd's old database, which lacks the later writes.
fn check_log(dir: &Path, wal_dir: Option<&Path>) -> Result<(), StoreError> {
    let log = wal_dir.map_or_else(|| dir.join(ORIGINAL).join("wal"), Path::to_path_buf);
    if log.exists() {
        return Ok(());
    }
    Err(StoreError(format!(
        "{} is not there. If that etcd ran with --wal-dir, give the same one here. If its \
         write-ahead log is lost, use a snapshot, as docs/operate/migrate.md#back-to-etcd \
         describes",
        log.display()
    )))
}

fn replace_database(
    dir: &Path,
    state: &State,
    etcd: &Member,
    progress: Progress<'_>,
) -> Result<(), StoreError> {
    let surroundings = etcd.surroundings()?;
    let snap = dir.join(ORIGINAL).join("snap");
    let database = snap.join("db");
    // etcd deletes the files that begin like this.
    let unfinished = snap.join("db.tmp.meridian");
    let kept = dir.join(REVERTING).join("etcd-db");

    let replace = || {
        let export = Export::replacing(state.checkpoint(), surroundings)?;
        let file = File::create(&unfinished)?;
        let counting = Counting { file: &file, done: 0, total: export.bytes(), progress };
        export.write(BufWriter::with_capacity(1 << 20, counting))?.flush()?;

        // This command may run as root, and etcd as another user.
        let original = fs::metadata(&database)?;
        fchown(&file, Some(original.uid()), Some(original.gid()))?;
        file.set_permissions(original.permissions())?;
        file.sync_all()?;

        fs::create_dir_all(dir.join(REVERTING))?;
        if !kept.exists() {
            fs::hard_link(&database, &kept)?;
        }
        sync(dir)?;
        fs::rename(&unfinished, &database)?;
        sync(&snap)
    };
    replace().map_err(|error| {
        drop(fs::remove_file(&unfinished));
        StoreError::io(&snap, &error)
    })
}

/// Moves Meridian's files into a folder of their own, and returns it.
fn move_aside(dir: &Path) -> io::Result<PathBuf> {
    let collected = dir.join(REVERTING);
    let mut found = Vec::new();
    for file in fs::read_dir(dir)? {
        found.extend(file?.file_name().into_string().ok());
    }
    // The identity goes last, because no conversion begins in a directory that has one.
    let names = [Place::Scratch, Place::Member].map(|it| stored::select(&[it], &found, |_| true));

    // Since the exchange, this is the file that keeps etcd out.
    if dir.join(ORIGINAL).is_file() {
        fs::rename(dir.join(ORIGINAL), collected.join(MEMBER))?;
    }
    for name in names.iter().flatten() {
        fs::rename(dir.join(name), collected.join(name))?;
    }
    sync(dir)?;

    let mut aside = dir.join(ASIDE);
    for number in 2.. {
        if !aside.exists() {
            break;
        }
        aside = dir.join(format!("{ASIDE}-{number}"));
    }
    fs::rename(&collected, &aside)?;
    sync(dir).map(|()| aside)
}

/// Reports the bytes that pass.
struct Counting<'a> {
    file: &'a File,
    done: u64,
    total: u64,
    progress: Progress<'a>,
}

impl Write for Counting<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.done += written as u64;
        (self.progress)(self.done, self.total);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
