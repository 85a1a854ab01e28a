//! The file system interface of the file journal.
//!
//! All I/O goes through [`Disk`] and [`DiskFile`], so that a test can record writes and syncs,
//! crash at any point, or run out of space.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use rustix::io::Errno;

/// The unit of size and alignment for the writer thread's writes.
pub(crate) const BLOCK: u64 = 4096;

/// How many zeros are written at a time.
const ZEROS: u64 = 256 << 10;

/// A sync of a directory that needs no further descriptor.
pub type SyncDir<'a> = Box<dyn FnOnce() -> io::Result<()> + 'a>;

/// The file system operations that the journal needs.
pub trait Disk: Send + Sync + 'static {
    /// Creates `dir` and its parents, durably. It may exist already.
    fn create_dir(&self, dir: &Path) -> io::Result<()>;

    /// The names in `dir`, in any order.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// Returns true if `path` exists.
    fn exists(&self, path: &Path) -> bool;

    /// Locks the file at `path` for this process, or reports the holder.
    fn lock(&self, path: &Path) -> io::Result<Lock>;

    /// Creates or truncates a file. Its name is durable only after [`sync_dir`](Disk::sync_dir).
    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;

    /// Opens a file for reading and writing.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;

    /// Renames a file. Durable only after [`sync_dir`](Disk::sync_dir).
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a name. Durable only after [`sync_dir`](Disk::sync_dir).
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Makes the names in `dir` durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// The part of [`sync_dir`](Disk::sync_dir) that needs a descriptor. A caller that cannot undo
    /// a rename calls this before it, so that a lack of descriptors is not taken for a failed sync.
    fn prepare_sync_dir<'a>(&'a self, dir: &'a Path) -> io::Result<SyncDir<'a>> {
        Ok(Box::new(move || self.sync_dir(dir)))
    }

    /// The free bytes of the file system that holds `dir`, if it reports them.
    fn available(&self, _dir: &Path) -> Option<u64> {
        None
    }
}

/// One open file. All methods may be called from any thread.
pub trait DiskFile: Send + Sync {
    /// Writes all of `bytes` at `offset`. Durable only after [`sync`](DiskFile::sync).
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Reads up to `into.len()` bytes from `offset`; fewer, also 0, at the end of the file.
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize>;

    /// Makes the contents and the size durable (`fdatasync`).
    fn sync(&self) -> io::Result<()>;

    /// The size in bytes.
    fn size(&self) -> io::Result<u64>;

    /// Extends the file with zeros to `size`, in blocks that it owns from then on. A failure may
    /// leave it partly extended.
    fn allocate(&self, size: u64) -> io::Result<()> {
        write_zeros(self, self.size()?..size)
    }

    /// Cuts the file off at `size`. Only the reserve needs this.
    fn truncate(&self, _size: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// The result of [`Disk::lock`].
pub enum Lock {
    /// This process holds the lock until the guard is dropped.
    Ours(Box<dyn Send + Sync>),
    /// Another process holds the lock. The text identifies it as far as possible.
    Theirs(String),
}

/// Returns true if the disk is full or a quota is exceeded.
#[must_use]
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Returns true if the process or the machine has no file descriptor left.
#[must_use]
pub fn lacks_descriptors(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

pub(crate) fn write_zeros(file: &(impl DiskFile + ?Sized), range: Range<u64>) -> io::Result<()> {
    let zeros = vec![0; ZEROS.min(range.end.saturating_sub(range.start)) as usize];
    for at in range.clone().step_by(ZEROS as usize) {
        file.write_at(at, &zeros[..ZEROS.min(range.end - at) as usize])?;
    }
    Ok(())
}
