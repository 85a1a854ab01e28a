//! Turns the data directory of an etcd into Meridian's in place, and back.
//!
//! etcd keeps everything in the folder `member`, and refuses to start if that is a file. So what
//! `member` is says whose directory it is, and one exchange of two names hands it over:
//!
//! ```text
//!                  member            etcd-original     Meridian's files
//! etcd's           etcd's folder
//! being built      etcd's folder     a file            in `converting`
//! switched         a file            etcd's folder     in `converting`, or on their way up
//! Meridian's       a file            etcd's folder     in the directory
//! ```
//!
//! Before the exchange, an interrupted conversion begins again, because etcd may have run since.
//! After it, the next start moves the remaining files. There is no moment at which etcd would find
//! no `member`, and serve an empty store.
//!
//! Both directions work on the flat [`Layout`](crate::data_dir::Layout), whose guard has the name
//! `member` for that time.

mod revert;

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use encryption::Encryption;
use journal::stored::{CONVERTING, ETCD_MEMBER as MEMBER, ETCD_ORIGINAL as ORIGINAL, ETCD_PROXY};
pub use revert::{Revert, Reverted};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use crate::data_dir::{DataDir, Etcd, Refusal};
use crate::restore::{Destination, Member, StoreError};

/// A data directory that is locked for its conversion.
pub struct Conversion {
    dir: PathBuf,
    _lock: File,
}

impl Conversion {
    /// Keeps other conversions out of `dir`.
    ///
    /// # Errors
    /// If one is running.
    pub fn lock(dir: &Path) -> Result<Self, StoreError> {
        let lock = File::open(dir).map_err(|error| StoreError::io(dir, &error))?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { dir: dir.to_path_buf(), _lock: lock }),
            Err(TryLockError::WouldBlock) => Err(StoreError(format!(
                "another process is converting or opening {}: wait for it, or stop it",
                dir.display()
            ))),
            Err(TryLockError::Error(error)) => Err(StoreError::io(dir, &error)),
        }
    }

    /// True while the directory is still etcd's.
    #[must_use]
    pub fn needs_building(&self) -> bool {
        self.dir.join(MEMBER).is_dir() && Member::is_at(&self.dir)
    }

    /// The folder of [`Conversion::destination`].
    fn folder(&self) -> PathBuf {
        self.dir.join(CONVERTING)
    }

    /// An empty place for Meridian's files.
    ///
    /// # Errors
    /// If the directory holds the data of an earlier Meridian too, or cannot be written.
    pub fn destination(&self, encryption: &Encryption) -> Result<Destination, StoreError> {
        DataDir::at(&self.dir).refuse_mixed()?;
        DataDir::at(&self.dir).refuse_member_elsewhere()?;
        let original = self.dir.join(ORIGINAL);
        if original.is_dir() {
            return Err(StoreError(format!(
                "{} is left from an earlier conversion: move it out of the directory",
                original.display()
            )));
        }

        let folder = self.folder();
        if folder.exists() {
            fs::remove_dir_all(&folder).map_err(|error| StoreError::io(&folder, &error))?;
        }
        Destination::claim(&folder, encryption)
    }

    /// Makes the directory Meridian's. The destination must be finished, and have the file that
    /// keeps etcd out.
    ///
    /// # Errors
    /// If a name cannot be changed. The next start goes on from there.
    pub fn switch(self) -> Result<(), StoreError> {
        let original = self.dir.join(ORIGINAL);
        let switch = || {
            fs::rename(self.folder().join(ETCD_PROXY), &original)?;
            sync(&self.dir)?;
            exchange(&self.dir.join(MEMBER), &original)?;
            sync(&self.dir)
        };
        switch().map_err(|error| StoreError::io(&self.dir, &error))?;
        self.complete()
    }

    /// Moves Meridian's files to their place after the switch.
    ///
    /// # Errors
    /// As [`Conversion::switch`].
    pub fn complete(&self) -> Result<(), StoreError> {
        let folder = self.folder();
        let complete = || {
            for file in fs::read_dir(&folder)? {
                let file = file?;
                fs::rename(file.path(), self.dir.join(file.file_name()))?;
            }
            sync(&self.dir)?;
            fs::remove_dir(&folder)?;
            sync(&self.dir)
        };
        let data_dir = DataDir::at(&self.dir);
        match data_dir.survey()?.etcd {
            Etcd::HalfConverted => complete().map_err(|error| StoreError::io(&folder, &error)),
            lost @ Etcd::LostInConversion => Err(data_dir.explain(&Refusal::Etcd(lost))),
            _ => Ok(()),
        }
    }
}

/// Gives each of two files or folders the name of the other, in one step.
fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    match renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE) {
        Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => Err(io::Error::other(
            "its file system cannot exchange two names in one step, as NFS cannot. Use `meridian \
             restore` with a new --data-dir instead",
        )),
        result => Ok(result?),
    }
}

fn sync(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}
