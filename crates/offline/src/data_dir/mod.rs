//! A data directory, and the decision what may be done with it.
//!
//! Whoever is about to use one goes through the same three steps: a server, a host, doctor, every
//! subcommand and the simulator.
//!
//! 1. [`DataDir::survey`] gathers the [`Facts`], and changes nothing. The caller adds what it
//!    learns of the journal and the archive.
//! 2. [`decide`] compares them with the caller's [`Intent`]. It does no I/O, so a new hazard is a
//!    row in its test.
//! 3. The caller acts, and has the [`DataDir`] write the [`Record`].

mod decision;
pub(crate) mod guard;
mod layout;
#[cfg(test)]
mod layout_tests;
mod record;
mod refusal;
mod survey;
#[cfg(test)]
mod tests;

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use engine::StoreId;
use journal::FolderObjects;
use journal::file::{Disk, ReadOnlyDisk, RealDisk};
use journal::stored::{self, IN_DIRECTORY, OnMove, Place};

pub use self::decision::{
    Archive, Etcd, Facts, Files, Founding, Intent, Member, Refusal, Start, Whereabouts, decide,
};
pub use self::layout::Layout;
pub use self::record::{KnownStore, Moves, Part, Record, Role, Service};
use crate::error::StoreError;

/// The data directory of a member or a host. It need not exist.
#[derive(Clone, Debug)]
pub struct DataDir {
    path: PathBuf,
    is_cache: bool,
}

impl DataDir {
    /// Touches nothing.
    #[must_use]
    pub fn at(path: &Path) -> Self {
        Self { path: path.to_owned(), is_cache: false }
    }

    /// Makes this the folder of an account whose journal is shared. A host opens hundreds of them
    /// at once when another has died, so nothing in it is synced, and what a loss of power has
    /// damaged counts as missing. The member is then found by its host's name.
    #[must_use]
    pub fn as_cache(self) -> Self {
        Self { is_cache: true, ..self }
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The folder with the member's files, which depends on the [`Layout`].
    #[must_use]
    pub fn folder(&self) -> PathBuf {
        stored::folder_of(&self.path)
    }

    /// Where one of the member's files is, also after [`DataDir::arrange`] was interrupted.
    fn file(&self, name: &str) -> PathBuf {
        let staged = self.path.join(stored::REARRANGING).join(name);
        if staged.exists() { staged } else { self.folder().join(name) }
    }

    /// The folder of the checkpoints and value files.
    #[must_use]
    pub fn checkpoints(&self) -> PathBuf {
        self.file(stored::CHECKPOINTS)
    }

    /// The objects that bind a file journal to its archive; `None` if it has never had one.
    #[must_use]
    pub fn archive_objects(&self) -> Option<FolderObjects> {
        let folder = self.file(stored::ARCHIVE);
        folder.exists().then(|| FolderObjects::at(folder))
    }

    /// Creates the place for [`DataDir::archive_objects`], unless it exists.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn create_archive_objects(&self) -> Result<FolderObjects, journal::JournalError> {
        FolderObjects::open(&self.folder(), stored::ARCHIVE)
    }

    /// The folders in which `meridian revert` has left the files of earlier conversions.
    pub fn reverted(&self) -> impl Iterator<Item = Self> {
        let names = RealDisk.list(&self.path).unwrap_or_default();
        let folders = names.into_iter().filter(|name| name.starts_with(stored::REVERTED));
        folders.map(|name| Self::at(&self.path.join(name)))
    }

    /// True if it has segments of a file journal. Those of a shared journal's member are left from
    /// a move that did not finish.
    #[must_use]
    pub fn has_segments(&self) -> bool {
        has_segments(&self.folder()) || has_segments(&self.path.join(stored::REARRANGING))
    }

    /// True if a start has succeeded in it. It reads no file.
    #[must_use]
    pub fn has_role(&self) -> bool {
        !matches!(self.file(stored::IDENTITY).try_exists(), Ok(false))
    }

    /// True if the directory is missing or empty.
    #[must_use]
    pub fn is_vacant(&self) -> bool {
        match fs::read_dir(&self.path) {
            Ok(mut files) => files.next().is_none(),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        }
    }

    /// A text that stays when the directory is renamed or mounted elsewhere, and that a copy of its
    /// files lacks: the time of its creation, or its inode if the file system does not tell that.
    /// A copy of the whole volume has the same.
    #[must_use]
    pub fn fingerprint(&self) -> Option<String> {
        // The standard library gives no time of creation in a static program.
        #[cfg(target_os = "linux")]
        {
            use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
            if let Ok(found) = statx(CWD, &self.path, AtFlags::empty(), StatxFlags::BTIME)
                && found.stx_mask & StatxFlags::BTIME.bits() != 0
            {
                return Some(format!("{}.{:09}", found.stx_btime.tv_sec, found.stx_btime.tv_nsec));
            }
        }
        Some(fs::metadata(&self.path).ok()?.ino().to_string())
    }

    /// True if `moves` were recorded in another directory, of which this one is a copy.
    #[must_use]
    pub fn has_copied(&self, moves: &Moves) -> bool {
        moves.seen_by.is_some() && moves.seen_by != self.fingerprint()
    }

    /// True if a restore into it is running or was interrupted.
    #[must_use]
    pub fn is_restoring(&self) -> bool {
        self.path.join(stored::RESTORING).exists()
    }

    /// Reads the record.
    ///
    /// # Errors
    /// If one of its files cannot be read.
    pub fn record(&self) -> Result<Record, StoreError> {
        let role = self.read(stored::IDENTITY)?.map(|text| Role::parse(&text)).transpose();
        let store = self.read(stored::STORE)?;
        let store = store.map(|text| KnownStore::parse(&text).ok_or(Part::Store)).transpose();
        let moves = self.read(stored::MOVED)?;
        let moves = moves.map(|text| Moves::parse(&text).ok_or(Part::Moves)).transpose();
        let archive = self.read(stored::LAST_ARCHIVE)?.map(|url| url.trim_end().to_owned());

        let damaged = role.as_ref().err().or(store.as_ref().err()).or(moves.as_ref().err());
        Ok(Record {
            damaged: if self.is_cache { None } else { damaged.copied() },
            role: role.unwrap_or_default(),
            store: store.unwrap_or_default(),
            moves: moves.unwrap_or_default(),
            archive,
        })
    }

    /// The identity of its store; `None` if neither the record nor a journal shows one.
    #[must_use]
    pub fn store_id(&self) -> Option<StoreId> {
        let recorded = self.record().ok()?.store.map(|store| store.id);
        let folders = [self.folder(), self.path.join(stored::REARRANGING)];
        let logged = || folders.iter().find_map(|it| journal::file::log_in(&ReadOnlyDisk, it));
        recorded.or_else(|| logged().map(StoreId))
    }

    /// Reads [`Record::moves`] alone, on which the settings of a start depend.
    ///
    /// # Errors
    /// If it is damaged. The survey explains a directory that cannot be read.
    pub fn moves(&self) -> Result<Option<Moves>, StoreError> {
        let Ok(Some(text)) = self.read(stored::MOVED) else { return Ok(None) };
        Moves::parse(&text).map(Some).ok_or_else(|| self.explain(&Refusal::Damaged(Part::Moves)))
    }

    fn read(&self, name: &str) -> Result<Option<String>, StoreError> {
        let file = self.file(name);
        match fs::read(&file) {
            Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(unusable(&file, &error)),
        }
    }

    /// Records whose directory it is, and keeps etcd from starting in it.
    ///
    /// # Errors
    /// If that cannot be written.
    pub fn set_role(&self, role: &Role) -> Result<(), StoreError> {
        // An earlier release may have written the same in other words.
        if self.read(stored::IDENTITY)?.is_none_or(|text| Role::parse(&text).as_ref() != Ok(role)) {
            self.write(stored::IDENTITY, &role.text())?;
        }
        if !self.is_cache {
            self.keep_etcd_out();
        }
        Ok(())
    }

    /// Records [`Record::store`].
    ///
    /// # Errors
    /// If that cannot be written.
    pub fn set_store(&self, store: &KnownStore) -> Result<(), StoreError> {
        self.write(stored::STORE, &store.text())
    }

    /// Records [`Record::moves`].
    ///
    /// # Errors
    /// If that cannot be written.
    pub fn set_moves(&self, moves: Option<&Moves>) -> Result<(), StoreError> {
        match moves {
            Some(moves) => self.write(stored::MOVED, &moves.text()),
            None => remove(&self.file(stored::MOVED)),
        }
    }

    /// Records [`Record::archive`].
    ///
    /// # Errors
    /// If that cannot be written.
    pub fn set_archive(&self, url: &str) -> Result<(), StoreError> {
        self.write(stored::LAST_ARCHIVE, &format!("{url}\n"))
    }

    /// Removes [`Record::archive`].
    ///
    /// # Errors
    /// If its file stays.
    pub fn forget_archive(&self) -> Result<(), StoreError> {
        remove(&self.file(stored::LAST_ARCHIVE))
    }

    fn write(&self, name: &str, text: &str) -> Result<(), StoreError> {
        let file = self.file(name);
        // A restart must not need a free block, and an account must also start on a full disk.
        if fs::read_to_string(&file).is_ok_and(|stored| stored == text) {
            return Ok(());
        }
        if self.is_cache {
            drop(fs::write(&file, text));
            return Ok(());
        }

        let unfinished = file.with_extension("unfinished");
        let replace = || {
            fs::write(&unfinished, text)?;
            File::open(&unfinished)?.sync_all()?;
            fs::rename(&unfinished, &file)?;
            RealDisk.sync_dir(file.parent().unwrap_or(&self.path))
        };
        replace().map_err(|error| unusable(&file, &error))
    }

    /// Writes the guards that are missing. A failure is only logged, because a restart must not
    /// need a free block.
    pub fn keep_etcd_out(&self) {
        if let Err(error) = guard::complete(&self.path) {
            let dir = self.path.display();
            tracing::warn!(%error, %dir, "cannot write the file that keeps etcd out");
        }
    }

    /// Gives the directory the form for the journal to which its store has moved. It may be
    /// interrupted, because the role, which says that the rest is done, comes last.
    ///
    /// # Errors
    /// If a file cannot be removed or written.
    pub fn adapt_to_moves(&self) -> Result<(), StoreError> {
        if self.moves()?.is_none() {
            return Ok(());
        }
        let record = self.record()?;
        let Some(role) = record.role_after_moves() else { return Ok(()) };
        if record.role.as_ref() == Some(&role) {
            return Ok(());
        }

        match role {
            Role::Shared(_) => self.remove_segments()?,
            _ => remove_all(&self.checkpoints(), &[Place::Checkpoints], OnMove::GoesWithShared)?,
        }
        self.set_role(&role)
    }

    /// Removes the file journal.
    ///
    /// # Errors
    /// If one of its files stays.
    pub fn remove_segments(&self) -> Result<(), StoreError> {
        remove_all(&self.folder(), IN_DIRECTORY, OnMove::GoesWithFile)
    }

    /// Creates the directory unless it exists, and restricts access to its owner, as etcd does.
    ///
    /// # Errors
    /// If that fails.
    pub fn create(&self) -> Result<(), StoreError> {
        let created = if self.is_cache {
            fs::create_dir_all(&self.path)
        } else {
            RealDisk.create_dir(&self.path)
        };
        let restrict = || fs::set_permissions(&self.path, fs::Permissions::from_mode(0o700));
        created.and_then(|()| restrict()).map_err(|error| unusable(&self.path, &error))
    }

    /// Keeps other processes out for as long as the result is open. A file journal has a lock of
    /// its own.
    ///
    /// # Errors
    /// If another process has the directory.
    pub fn lock(&self) -> Result<File, StoreError> {
        let path = self.file(stored::LOCK);
        let mut options = File::options();
        options.create(true).truncate(false).write(true);
        let file = options.open(&path).map_err(|error| unusable(&path, &error))?;
        match file.try_lock() {
            Ok(()) => Ok(file),
            Err(TryLockError::WouldBlock) => Err(in_use(&self.path)),
            Err(TryLockError::Error(error)) => Err(unusable(&path, &error)),
        }
    }

    /// False if it is known that no process holds the directory. Trying the lock would make a
    /// member fail that starts at that moment, so this reads the kernel's list of locks.
    #[must_use]
    pub fn may_be_in_use(&self) -> bool {
        let locks = [stored::LOCK, stored::JOURNAL_LOCK].map(|name| fs::metadata(self.file(name)));
        locks.iter().flatten().any(|lock| {
            // A line names the file as `MAJOR:MINOR:INODE`. On btrfs and overlayfs the device is
            // not the one that `stat` reports.
            let inode = format!(":{} ", lock.ino());
            fs::read_to_string("/proc/locks").ok().is_none_or(|locks| locks.contains(&inode))
        })
    }
}

fn has_segments(folder: &Path) -> bool {
    let names = RealDisk.list(folder).unwrap_or_default();
    names.iter().any(|name| name.ends_with(stored::SEGMENT))
}

fn in_use(dir: &Path) -> StoreError {
    StoreError(format!(
        "{} is in use by another process: give each member its own --data-dir",
        dir.display()
    ))
}

/// Removes the files of `folder` to which a move does `what`.
fn remove_all(folder: &Path, places: &[Place], what: OnMove) -> Result<(), StoreError> {
    let found = match RealDisk.list(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        found => found.map_err(|error| unusable(folder, &error))?,
    };
    let names = stored::select(places, &found, |it| it.on_move == what);
    names.iter().try_for_each(|name| remove(&folder.join(name)))
}

fn remove(file: &Path) -> Result<(), StoreError> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(unusable(file, &error)),
        _ => Ok(()),
    }
}

/// The error for a file or folder of a data directory that cannot be used.
#[must_use]
pub fn unusable(what: &Path, error: &io::Error) -> StoreError {
    StoreError(format!("cannot use {}: {error}; see --data-dir", what.display()))
}
