//! The directory that a restore creates.
//!
//! A directory with a journal and no checkpoint yet would start as a valid, empty store. So it has
//! the file [`RESTORING`] from before anything else is written until all of it is durable. No
//! server starts on a directory with that file, and another restore may take it over.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use encryption::Encryption;
use journal::file::{Disk, RealDisk};
use journal::stored::{self, DOWNLOADS, IN_DIRECTORY, OnRestore, RESTORING};
use journal::{FileJournal, FileOptions, FolderObjects, JournalError};
use state::{Slot, State};
use storage::DiskPath;
use storage::checkpoint::{self, ParallelWriter, Saved};

use super::StoreError;
use crate::data_dir::DataDir;

const RESTORING_TEXT: &str = "a restore into this directory is under way, or was interrupted\n";
/// A file system creates this in an empty volume.
const LOST_AND_FOUND: &str = "lost+found";

/// A locked directory that is being restored. Dropped before it is finished, it is cleared except
/// for downloads.
pub struct Destination {
    dir: PathBuf,
    /// Holds the directory's lock.
    journal: Option<FileJournal>,
    /// The restore has created the directory.
    new: bool,
    finished: bool,
    encryption: Encryption,
}

impl Destination {
    /// Checks that `dir` could be claimed, without changing it.
    ///
    /// # Errors
    /// It is not empty, or another restore uses it.
    pub fn check(dir: &Path) -> Result<(), StoreError> {
        let has = contents(dir).map_err(|error| StoreError::io(dir, &error))?;
        if has.iter().any(|name| name == RESTORING) {
            return refuse_running(dir);
        }
        if has.is_empty() {
            return Ok(());
        }
        Err(StoreError(format!(
            "{} is not empty (there is {}): choose another --data-dir, or move it away",
            dir.display(),
            has.join(", ")
        )))
    }

    /// Takes `dir`, which must be empty, absent, or left over from a restore that was interrupted.
    ///
    /// # Errors
    /// [`StoreError`] otherwise, or if it cannot be written.
    pub fn claim(dir: &Path, encryption: &Encryption) -> Result<Self, StoreError> {
        let failed = |error| StoreError::io(dir, &error);
        Self::check(dir)?;
        if dir.join(RESTORING).exists() {
            clear(dir).map_err(failed)?;
        }
        let new = make(dir).map_err(failed)?;
        let encryption = encryption.for_other_store();

        // This value exists before the journal is opened, so that a failure there clears the
        // directory.
        let mut made =
            Self { dir: dir.to_path_buf(), journal: None, new, finished: false, encryption };
        let journal = FileJournal::open(dir, FileOptions::default());
        made.journal = Some(journal.map_err(|error| StoreError(error.to_string()))?.0);
        Ok(made)
    }

    /// Writes the state durably and reports the bytes to `written`.
    ///
    /// # Errors
    /// [`StoreError`] if it cannot be written.
    pub fn write(&self, state: &State, written: &mut dyn FnMut(u64)) -> Result<Saved, StoreError> {
        let done = checkpoint::write_at_once(
            &DiskPath::real(self.checkpoints()),
            &state.checkpoint(),
            written,
            &self.encryption,
        );
        done.map_err(|error| self.write_error(&error))
    }

    /// Begins a checkpoint that is given block by block.
    pub(super) fn parallel(&self, slot: Slot) -> Result<ParallelWriter, StoreError> {
        let begun =
            ParallelWriter::begin(&DiskPath::real(self.checkpoints()), slot, &self.encryption);
        begun.map_err(|error| self.write_error(&error))
    }

    /// Makes that checkpoint durable and returns its size.
    pub(super) fn finish_writing(&self, file: ParallelWriter) -> Result<u64, StoreError> {
        file.finish().map_err(|error| self.write_error(&error))
    }

    /// The download cache, with the objects of an interrupted restore.
    ///
    /// # Errors
    /// Its folder cannot be created.
    pub fn downloads(&self) -> Result<FolderObjects, JournalError> {
        FolderObjects::open(&self.dir, DOWNLOADS)
    }

    /// Deletes the download cache, if there is one.
    ///
    /// # Errors
    /// It cannot be deleted.
    pub fn remove_downloads(&self) -> Result<(), StoreError> {
        let folder = self.dir.join(DOWNLOADS);
        match fs::remove_dir_all(&folder) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(StoreError::io(&folder, &error))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn checkpoints(&self) -> PathBuf {
        self.data_dir().checkpoints()
    }

    /// The directory, for its record and the objects of its archive.
    #[must_use]
    pub fn data_dir(&self) -> DataDir {
        DataDir::at(&self.dir)
    }

    fn write_error(&self, error: &io::Error) -> StoreError {
        StoreError::io(&self.checkpoints(), error)
    }

    /// Removes [`RESTORING`], after which a server can start.
    ///
    /// # Errors
    /// [`StoreError`] if that cannot be written.
    pub fn finish(mut self) -> Result<(), StoreError> {
        self.remove_downloads()?;
        self.journal = None;

        let finish = || {
            // The first sync makes all other names durable, so that a power loss cannot keep the
            // removal and lose one of them.
            sync(&self.dir)?;
            fs::remove_file(self.dir.join(RESTORING))?;
            sync(&self.dir)
        };
        finish().map_err(|error| StoreError::io(&self.dir, &error))?;
        self.finished = true;
        Ok(())
    }
}

impl Drop for Destination {
    fn drop(&mut self) {
        self.journal = None;
        // `RESTORING` stays for as long as other files do.
        if !self.finished && clear(&self.dir).is_ok() && !self.dir.join(DOWNLOADS).exists() {
            drop(fs::remove_file(self.dir.join(RESTORING)));
            if self.new {
                drop(fs::remove_dir(&self.dir));
            }
        }
    }
}

/// Fails if another restore holds the directory's lock.
fn refuse_running(dir: &Path) -> Result<(), StoreError> {
    let Ok(lock) = File::open(dir.join(stored::JOURNAL_LOCK)) else { return Ok(()) };
    if let Err(TryLockError::WouldBlock) = lock.try_lock() {
        return Err(StoreError(format!("another restore into {} is under way", dir.display())));
    }
    Ok(())
}

/// The names in a directory, which need not be there.
fn contents(dir: &Path) -> io::Result<Vec<String>> {
    let files = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        files => files?,
    };
    let mut names = Vec::new();
    for file in files {
        names.push(file?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| name != LOST_AND_FOUND);
    names.sort();
    Ok(names)
}

/// Prepares the directory, with a durable [`RESTORING`] in it. Returns whether the directory was
/// created.
fn make(dir: &Path) -> io::Result<bool> {
    use std::os::unix::fs::PermissionsExt;
    let new = !dir.exists();
    if !new {
        fs::set_permissions(dir, fs::Permissions::from_mode(0o700))?;
    } else {
        RealDisk.create_dir(dir)?;
    }
    let mut file = File::create(dir.join(RESTORING))?;
    file.write_all(RESTORING_TEXT.as_bytes())?;
    file.sync_all()?;
    sync(dir)?;
    Ok(new)
}

/// Removes the files of a restore except [`RESTORING`] and the downloads. Fails on any other file,
/// which is not this command's to delete.
fn clear(dir: &Path) -> io::Result<()> {
    for name in contents(dir)? {
        let path = dir.join(&name);
        match stored::find(IN_DIRECTORY, &name).map(|it| it.on_restore) {
            // This succeeds only for a folder that is empty.
            Some(OnRestore::Kept | OnRestore::Written) => drop(fs::remove_dir(path)),
            Some(OnRestore::Removed) if path.is_dir() => fs::remove_dir_all(path)?,
            Some(OnRestore::Removed) => fs::remove_file(path)?,
            Some(OnRestore::Refused) | None => {
                let what = format!("it holds {name}, which no restore has written");
                return Err(io::Error::new(io::ErrorKind::DirectoryNotEmpty, what));
            }
        }
    }
    Ok(())
}

fn sync(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}
