//! A disk that belongs to one folder, and not to whatever has that folder's name later.
//!
//! A store opens its files by their paths. If an operator puts a backup in the place of a running
//! server's folder, the server would add its next files to the backup, and trim the backup's.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::disk::{Access, Disk, DiskFile, Lock, Metadata, SyncDir};

/// A folder as it was when it was pinned, with its lock file. Unpacking an archive over the folder
/// keeps the folder, but replaces every file.
#[derive(Clone, Debug)]
pub struct PinnedFolder {
    folder: Pin,
    lock: Pin,
}

impl PinnedFolder {
    /// Pins the folder that is at `path` now, and its file `lock`, which is created if necessary.
    ///
    /// # Errors
    /// If one of them cannot be opened.
    pub fn open(path: &Path, lock: &str) -> io::Result<Self> {
        let folder = Pin { opened: Arc::new(File::open(path)?), path: path.to_owned() };
        let path = path.join(lock);
        let opened = File::options().append(true).create(true).mode(0o600).open(&path)?;
        Ok(Self { folder, lock: Pin { opened: Arc::new(opened), path } })
    }

    /// A disk that does what `disk` does, but finds no path once this folder has left its place.
    /// Files that are open stay usable.
    #[must_use]
    pub fn guard(&self, disk: Arc<dyn Disk>) -> Arc<dyn Disk> {
        Arc::new(PinnedDisk { pinned: self.clone(), disk })
    }

    /// A lock file that is only missing does no harm until another takes its name.
    fn is_in_place(&self) -> bool {
        self.folder.look() == Found::Same && self.lock.look() != Found::Other
    }
}

#[derive(Clone, Debug)]
struct Pin {
    path: PathBuf,
    /// While it is open, nothing else gets its inode.
    opened: Arc<File>,
}

#[derive(PartialEq, Eq)]
enum Found {
    Same,
    Other,
    Nothing,
}

impl Pin {
    fn look(&self) -> Found {
        use io::ErrorKind::{NotADirectory, NotFound};
        match (self.opened.metadata(), fs::metadata(&self.path)) {
            (Ok(own), Ok(it)) if (own.dev(), own.ino()) != (it.dev(), it.ino()) => Found::Other,
            (_, Err(error)) if matches!(error.kind(), NotFound | NotADirectory) => Found::Nothing,
            // A disk that fails is reported by the operation itself.
            _ => Found::Same,
        }
    }
}

struct PinnedDisk {
    pinned: PinnedFolder,
    disk: Arc<dyn Disk>,
}

impl PinnedDisk {
    fn disk(&self) -> io::Result<&dyn Disk> {
        if self.is_in_place() {
            return Ok(&*self.disk);
        }
        let folder = self.pinned.folder.path.display();
        let why = format!("{folder} has been moved, replaced or deleted");
        Err(io::Error::new(io::ErrorKind::NotFound, why))
    }
}

impl Disk for PinnedDisk {
    fn is_in_place(&self) -> bool {
        self.pinned.is_in_place()
    }

    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk()?.create_dir(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.disk()?.list(dir)
    }

    fn exists(&self, path: &Path) -> bool {
        self.disk().is_ok_and(|disk| disk.exists(path))
    }

    fn lock(&self, path: &Path) -> io::Result<Lock> {
        self.disk()?.lock(path)
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.disk()?.create(path)
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.disk()?.open(path)
    }

    fn open_cached(&self, path: &Path, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        self.disk()?.open_cached(path, access)
    }

    fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        self.disk()?.metadata(path)
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        self.disk()?.exchange(one, other)
    }

    fn remove_tree(&self, dir: &Path) -> io::Result<()> {
        self.disk()?.remove_tree(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk()?.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk()?.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk()?.sync_dir(dir)
    }

    fn prepare_sync_dir<'a>(&'a self, dir: &'a Path) -> io::Result<SyncDir<'a>> {
        self.disk()?.prepare_sync_dir(dir)
    }

    fn available(&self, dir: &Path) -> Option<u64> {
        self.disk.available(dir)
    }
}
