//! A disk of real files whose operations a test can watch and fail.

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::disk::{Access, Advice, Disk, DiskFile, Lock, Metadata, SyncDir};
use super::real::create_dir;

/// What a [`FaultyDisk`] is about to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation<'a> {
    /// Take a descriptor for a file or a directory.
    Open,
    /// Make a file longer by this many bytes.
    Extend(u64),
    /// Create a directory that does not exist yet.
    CreateDir,
    /// Sync a file.
    Sync,
    /// Sync this directory.
    SyncDir(&'a Path),
    /// Remove a file.
    Remove,
}

/// Decides which operations of a [`FaultyDisk`] fail.
pub trait DiskFaults: Send + Sync + 'static {
    /// Called before the operation.
    ///
    /// # Errors
    /// The error that the operation returns instead of running.
    fn check(&self, operation: Operation<'_>) -> io::Result<()>;

    /// The answer of [`Disk::available`].
    fn available(&self) -> Option<u64> {
        None
    }
}

/// Another disk of real files, with faults. Only for tests.
pub struct FaultyDisk<D> {
    disk: D,
    faults: Arc<dyn DiskFaults>,
}

struct FaultyFile {
    file: Arc<dyn DiskFile>,
    faults: Arc<dyn DiskFaults>,
}

impl<D: Disk> FaultyDisk<D> {
    /// Asks `faults` before the operations of `disk`.
    pub fn new(disk: D, faults: Arc<dyn DiskFaults>) -> Self {
        Self { disk, faults }
    }

    fn wrap(&self, file: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        Arc::new(FaultyFile { file, faults: Arc::clone(&self.faults) })
    }
}

impl<D: Disk> Disk for FaultyDisk<D> {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        if !self.exists(dir) {
            self.faults.check(Operation::CreateDir)?;
        }
        create_dir(self, dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.faults.check(Operation::Open)?;
        self.disk.list(dir)
    }

    fn exists(&self, path: &Path) -> bool {
        self.disk.exists(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Lock> {
        self.disk.lock(path)
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.faults.check(Operation::Open)?;
        Ok(self.wrap(self.disk.create(path)?))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.faults.check(Operation::Open)?;
        Ok(self.wrap(self.disk.open(path)?))
    }

    fn open_cached(&self, path: &Path, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        self.faults.check(Operation::Open)?;
        Ok(self.wrap(self.disk.open_cached(path, access)?))
    }

    fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        self.disk.metadata(path)
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        self.disk.exchange(one, other)
    }

    fn remove_tree(&self, dir: &Path) -> io::Result<()> {
        self.faults.check(Operation::Remove)?;
        self.disk.remove_tree(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.faults.check(Operation::Remove)?;
        self.disk.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.prepare_sync_dir(dir)?()
    }

    fn prepare_sync_dir<'a>(&'a self, dir: &'a Path) -> io::Result<SyncDir<'a>> {
        self.faults.check(Operation::Open)?;
        let sync = self.disk.prepare_sync_dir(dir)?;
        Ok(Box::new(move || self.faults.check(Operation::SyncDir(dir)).and_then(|()| sync())))
    }

    fn available(&self, _: &Path) -> Option<u64> {
        self.faults.available()
    }
}

impl FaultyFile {
    fn check_end(&self, end: u64) -> io::Result<()> {
        match end.saturating_sub(self.size()?) {
            0 => Ok(()),
            more => self.faults.check(Operation::Extend(more)),
        }
    }
}

impl DiskFile for FaultyFile {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.check_end(offset + bytes.len() as u64)?;
        self.file.write_at(offset, bytes)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(offset, into)
    }

    fn sync(&self) -> io::Result<()> {
        self.faults.check(Operation::Sync)?;
        self.file.sync()
    }

    fn write_next(&self, position: u64, bytes: &[u8]) -> io::Result<usize> {
        self.check_end(position + bytes.len() as u64)?;
        self.file.write_next(position, bytes)
    }

    fn read_cached(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        self.file.read_cached(offset, into)
    }

    fn advise(&self, advice: Advice) {
        self.file.advise(advice);
    }

    fn sync_all(&self) -> io::Result<()> {
        self.faults.check(Operation::Sync)?;
        self.file.sync_all()
    }

    fn has_name(&self) -> bool {
        self.file.has_name()
    }

    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    /// Takes no blocks, because only `faults` decides whether the disk is full.
    fn allocate(&self, size: u64) -> io::Result<()> {
        self.check_end(size)?;
        self.file.truncate(size.max(self.size()?))
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        self.file.truncate(size)
    }
}
