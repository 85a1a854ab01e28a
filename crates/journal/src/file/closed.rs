//! An older segment, which holds no descriptor between reads.
//!
//! The journal has as many segments as were written since the last checkpoint, or since the archive
//! was last reached. Keeping them all open would let a long journal use up the descriptors.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use super::disk::{Disk, DiskFile};

/// A file that is opened for each operation.
pub(super) struct ClosedFile {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) path: PathBuf,
}

impl DiskFile for ClosedFile {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.disk.open(&self.path)?.write_at(offset, bytes)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        self.disk.open(&self.path)?.read_at(offset, into)
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.open(&self.path)?.sync()
    }

    fn size(&self) -> io::Result<u64> {
        self.disk.open(&self.path)?.size()
    }
}
