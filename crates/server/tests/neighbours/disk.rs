//! The real disk, with syncs that fail or panic on request.

use std::io;
use std::path::Path;
use std::sync::Arc;

use journal::file::{Disk, DiskFile, Lock, RealDisk};
use parking_lot::Mutex;

#[derive(Clone, Copy, Default)]
pub(super) enum Syncs {
    #[default]
    Work,
    Fail,
    Panic,
}

#[derive(Default)]
pub(super) struct BreakableDisk {
    pub(super) syncs: Arc<Mutex<Syncs>>,
}

struct BreakableFile {
    file: Arc<dyn DiskFile>,
    syncs: Arc<Mutex<Syncs>>,
}

impl BreakableDisk {
    fn wrap(&self, file: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        Arc::new(BreakableFile { file, syncs: Arc::clone(&self.syncs) })
    }
}

impl Disk for BreakableDisk {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        RealDisk.create_dir(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        RealDisk.list(dir)
    }

    fn exists(&self, path: &Path) -> bool {
        RealDisk.exists(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Lock> {
        RealDisk.lock(path)
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.wrap(RealDisk.create(path)?))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.wrap(RealDisk.open(path)?))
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
}

impl DiskFile for BreakableFile {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_at(offset, bytes)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(offset, into)
    }

    fn sync(&self) -> io::Result<()> {
        let syncs = *self.syncs.lock();
        match syncs {
            Syncs::Work => self.file.sync(),
            Syncs::Fail => Err(io::Error::other("the disk is on fire")),
            Syncs::Panic => panic!("a bug below the journal"),
        }
    }

    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }
}
