//! A small file system that another program fills: a real folder, in which files cannot grow beyond
//! a capacity.
//!
//! The journal, the checkpoints, the value files and the reserve hand their blocks to one another,
//! so they must share one account. The journal and the reserve reach it as a [`Disk`]. The engine
//! has the real disk, and its writes are intercepted in `entropy`. Only names count: a removed file
//! that is still open takes no space.

use std::os::fd::RawFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use journal::file::{Access, Advice, Disk, DiskFile, Lock, Metadata, RealDisk};
use parking_lot::Mutex;

/// What the other program on the volume does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Neighbour {
    /// It has not begun, or has removed its files.
    #[default]
    Absent,
    /// It takes every byte that becomes free.
    Greedy,
    /// It has stopped, and keeps what it has taken.
    Stopped,
}

/// A handle to the volume. Clones share it.
#[derive(Clone)]
pub(crate) struct Volume {
    folder: Arc<Path>,
    space: Arc<Mutex<Space>>,
}

#[derive(Default)]
struct Space {
    neighbour: Neighbour,
    /// The bytes that the neighbour has left to the server.
    capacity: Option<u64>,
}

impl Volume {
    pub(crate) fn new(folder: &Path) -> Self {
        Self { folder: folder.into(), space: Arc::default() }
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(crate) fn set_neighbour(&self, neighbour: Neighbour) {
        let mut space = self.space.lock();
        space.neighbour = neighbour;
        if neighbour == Neighbour::Absent {
            space.capacity = None;
        }
    }

    /// Lets the neighbour run, between two steps of the server.
    pub(crate) fn step(&self) {
        let mut space = self.space.lock();
        if space.neighbour == Neighbour::Greedy {
            space.capacity = Some(self.used().min(space.capacity.unwrap_or(u64::MAX)));
        }
    }

    /// The size of the server's files.
    pub(crate) fn used(&self) -> u64 {
        bytes_in(&self.folder)
    }

    fn free(&self) -> Option<u64> {
        let capacity = self.space.lock().capacity?;
        Some(capacity.saturating_sub(self.used()))
    }

    /// Fails if a file of `size` bytes cannot grow to `end`.
    fn admit(&self, size: u64, end: u64) -> io::Result<()> {
        if end > size && self.free().is_some_and(|free| end - size > free) {
            return Err(io::Error::from_raw_os_error(libc::ENOSPC));
        }
        Ok(())
    }

    /// Returns true if `length` bytes fit at the position of the descriptor `file`, or if it is no
    /// file of this volume.
    pub(crate) fn admits_write(&self, file: RawFd, position: u64, length: u64) -> bool {
        if self.space.lock().capacity.is_none() {
            return true;
        }
        let link = PathBuf::from(format!("/proc/self/fd/{file}"));
        if !fs::read_link(&link).is_ok_and(|path| path.starts_with(&self.folder)) {
            return true;
        }
        let size = fs::metadata(link).map_or(0, |found| found.len());
        self.admit(size, position + length).is_ok()
    }

    fn wrap(&self, file: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        Arc::new(VolumeFile { volume: self.clone(), file })
    }
}

fn bytes_in(folder: &Path) -> u64 {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let bytes = |entry: fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => bytes_in(&entry.path()),
        found => found.map_or(0, |found| found.len()),
    };
    entries.map(bytes).sum()
}

impl Disk for Volume {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        RealDisk.create_dir(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = RealDisk.list(dir)?;
        names.sort();
        Ok(names)
    }

    fn exists(&self, path: &Path) -> bool {
        RealDisk.exists(path)
    }

    /// A real lock file would hold the id of the process, which differs between runs.
    fn lock(&self, _: &Path) -> io::Result<Lock> {
        Ok(Lock::Ours(Box::new(())))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.wrap(RealDisk.create(path)?))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.wrap(RealDisk.open(path)?))
    }

    fn open_cached(&self, path: &Path, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.wrap(RealDisk.open_cached(path, access)?))
    }

    fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        RealDisk.metadata(path)
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        RealDisk.exchange(one, other)
    }

    fn remove_tree(&self, dir: &Path) -> io::Result<()> {
        RealDisk.remove_tree(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealDisk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        RealDisk.sync_dir(dir)
    }

    fn available(&self, _: &Path) -> Option<u64> {
        self.free()
    }
}

struct VolumeFile {
    volume: Volume,
    file: Arc<dyn DiskFile>,
}

impl DiskFile for VolumeFile {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.volume.admit(self.size()?, offset + bytes.len() as u64)?;
        self.file.write_at(offset, bytes)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(offset, into)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync()
    }

    fn write_next(&self, position: u64, bytes: &[u8]) -> io::Result<usize> {
        self.volume.admit(self.size()?, position + bytes.len() as u64)?;
        self.file.write_next(position, bytes)
    }

    fn read_cached(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        self.file.read_cached(offset, into)
    }

    fn advise(&self, advice: Advice) {
        self.file.advise(advice);
    }

    fn sync_all(&self) -> io::Result<()> {
        self.file.sync_all()
    }

    fn has_name(&self) -> bool {
        self.file.has_name()
    }

    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn allocate(&self, size: u64) -> io::Result<()> {
        let before = self.size()?;
        self.volume.admit(before, size)?;
        // The volume counts lengths, so a hole does as well and takes no real memory.
        self.file.truncate(size.max(before))
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        self.file.truncate(size)
    }
}
