//! The file system interface of the file journal, the checkpoints and the value files.
//!
//! All I/O goes through [`Disk`] and [`DiskFile`], so that a test can record writes and syncs,
//! crash at any point, or run out of space.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;
use std::{fmt, io};

use rustix::io::Errno;

/// The unit of size and alignment for the writer thread's writes.
pub(crate) const BLOCK: u64 = 4096;

/// How many zeros are written at a time.
const ZEROS: u64 = 256 << 10;

/// A sync of a directory that needs no further descriptor.
pub type SyncDir<'a> = Box<dyn FnOnce() -> io::Result<()> + 'a>;

/// The file system operations that a member needs.
///
/// The defaults are those of a disk that has only files: no folders, times or page cache.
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

    /// Opens a file that, unlike a segment, is written through the page cache and is to stay there.
    fn open_cached(&self, path: &Path, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        match access {
            Access::Read | Access::Update => self.open(path),
            Access::UpdateOrCreate | Access::Append if self.exists(path) => self.open(path),
            Access::CreateNew if self.exists(path) => Err(io::ErrorKind::AlreadyExists.into()),
            _ => self.create(path),
        }
    }

    /// The facts about what is at `path`.
    fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        Ok(Metadata { bytes: self.open(path)?.size()?, modified: None, is_file: true })
    }

    /// Swaps two files in one step, which not every file system can. Durable only after
    /// [`sync_dir`](Disk::sync_dir).
    fn exchange(&self, _one: &Path, _other: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Removes `dir` with all that is in it, and syncs nothing.
    fn remove_tree(&self, dir: &Path) -> io::Result<()> {
        self.list(dir)?.iter().try_for_each(|name| self.remove(&dir.join(name)))
    }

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

    /// False once its paths no longer lead to the [folder](super::PinnedFolder) that it is for.
    fn is_in_place(&self) -> bool {
        true
    }
}

impl fmt::Debug for dyn Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Disk")
    }
}

/// How [`Disk::open_cached`] opens a file. A new one is accessible only to its owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Only reads, so it also works on a read-only mount.
    Read,
    /// Reads and writes a file that exists.
    Update,
    /// The same, but creates a missing one.
    UpdateOrCreate,
    /// The same, and [`DiskFile::write_next`] begins at the end.
    Append,
    /// Creates a file, and fails if it exists.
    CreateNew,
    /// Creates or truncates a file.
    Replace,
    /// The same for a file without user data, which others may read if the umask lets them.
    ReplacePublic,
}

/// The result of [`Disk::metadata`].
#[derive(Clone, Copy, Debug)]
pub struct Metadata {
    /// The size.
    pub bytes: u64,
    /// The time of the last write, if the disk keeps it.
    pub modified: Option<SystemTime>,
    /// False for a folder or a device.
    pub is_file: bool,
}

/// How a file is going to be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Advice {
    /// In no known way.
    Normal,
    /// Here and there, so reading ahead is in vain.
    Random,
    /// These bytes are needed soon.
    WillNeed {
        /// The first of them.
        offset: u64,
        /// Their number.
        length: u64,
    },
}

/// One open file. All methods may be called from any thread.
pub trait DiskFile: Send + Sync {
    /// Writes all of `bytes` at `offset`. Durable only after [`sync`](DiskFile::sync).
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Continues a file that is written in order, and returns how many of `bytes` it has taken.
    /// `position` must be where the last such write has ended.
    fn write_next(&self, position: u64, bytes: &[u8]) -> io::Result<usize> {
        self.write_at(position, bytes).map(|()| bytes.len())
    }

    /// Reads up to `into.len()` bytes from `offset`; fewer, also 0, at the end of the file.
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize>;

    /// Fills `into` from `offset`, and fails if the file ends before.
    fn read_exact_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        if self.read_at(offset, into)? < into.len() {
            return Err(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "failed to fill whole buffer",
            ));
        }
        Ok(())
    }

    /// Reads as much as needs no wait for the device. Fails with
    /// [`WouldBlock`](io::ErrorKind::WouldBlock) if that is nothing, and otherwise if it cannot
    /// tell.
    fn read_cached(&self, _offset: u64, _into: &mut [u8]) -> io::Result<usize> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Gives the page cache a hint, which changes only the speed of reads.
    fn advise(&self, _advice: Advice) {}

    /// Makes the contents and the size durable (`fdatasync`).
    fn sync(&self) -> io::Result<()>;

    /// As [`sync`](DiskFile::sync), and also the times of a disk that keeps them (`fsync`).
    fn sync_all(&self) -> io::Result<()> {
        self.sync()
    }

    /// True if the file is known not to have been removed, so that it can be opened again.
    fn has_name(&self) -> bool {
        false
    }

    /// The size in bytes.
    fn size(&self) -> io::Result<u64>;

    /// Extends the file with zeros to `size`, in blocks that it owns from then on. A failure may
    /// leave it partly extended.
    fn allocate(&self, size: u64) -> io::Result<()> {
        write_zeros(self, self.size()?..size)
    }

    /// Cuts the file off at `size`. A journal without a reserve does not need this.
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
