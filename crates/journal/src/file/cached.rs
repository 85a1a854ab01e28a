//! A real file that is read and written through the page cache.

use std::fs::{File, OpenOptions};
use std::io::{self, IoSliceMut, Write};
use std::num::NonZero;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::{Arc, OnceLock};

use rustix::fs::{fadvise, fstatfs};
use rustix::io::{ReadWriteFlags, preadv2};

use super::disk::{Access, Advice, DiskFile};

/// The type of a tmpfs, in `statfs(2)`.
const TMPFS_MAGIC: u32 = 0x0102_1994;

/// What becomes of the syncs of a [`CachedFile`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Syncs {
    Done,
    Skipped,
}

/// Holds one descriptor, and leaves its pages in the cache after a sync.
pub(super) struct CachedFile {
    file: File,
    syncs: Syncs,
    is_on_tmpfs: OnceLock<bool>,
}

pub(super) fn open(path: &Path, access: Access, syncs: Syncs) -> io::Result<Arc<dyn DiskFile>> {
    let mut options = private();
    match access {
        Access::Read => options.write(false),
        Access::Update => &mut options,
        Access::UpdateOrCreate => options.create(true),
        Access::Append => options.create(true).append(true),
        Access::CreateNew => options.create_new(true),
        Access::Replace => options.create(true).truncate(true),
        Access::ReplacePublic => options.create(true).truncate(true).mode(0o666),
    };
    Ok(Arc::new(CachedFile { file: options.open(path)?, syncs, is_on_tmpfs: OnceLock::new() }))
}

/// Options that create a file accessible only to its owner.
pub(super) fn private() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true).mode(0o600);
    options
}

/// Reads until `into` is full or the file ends.
pub(super) fn read_at(file: &File, offset: u64, into: &mut [u8]) -> io::Result<usize> {
    let mut done = 0;
    while done < into.len() {
        match file.read_at(&mut into[done..], offset + done as u64) {
            Ok(0) => break,
            Ok(n) => done += n,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(done)
}

impl DiskFile for CachedFile {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, offset)
    }

    /// The descriptor knows the position. The simulator fills a disk by failing this system call.
    fn write_next(&self, _: u64, bytes: &[u8]) -> io::Result<usize> {
        (&self.file).write(bytes)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        read_at(&self.file, offset, into)
    }

    fn read_cached(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        // A tmpfs has no disk to wait for, but refuses the flag. Each value would then be read on
        // another thread, which is too slow for the previous values of a busy watcher.
        let is_on_tmpfs = || fstatfs(&self.file).is_ok_and(|it| it.f_type as u32 == TMPFS_MAGIC);
        if *self.is_on_tmpfs.get_or_init(is_on_tmpfs) {
            return self.read_at(offset, into);
        }
        Ok(preadv2(&self.file, &mut [IoSliceMut::new(into)], offset, ReadWriteFlags::NOWAIT)?)
    }

    fn advise(&self, advice: Advice) {
        let (offset, length, advice) = match advice {
            Advice::Normal => (0, None, rustix::fs::Advice::Normal),
            Advice::Random => (0, None, rustix::fs::Advice::Random),
            Advice::WillNeed { offset, length } => {
                (offset, NonZero::new(length), rustix::fs::Advice::WillNeed)
            }
        };
        // A refused hint only costs time.
        fadvise(&self.file, offset, length, advice).ok();
    }

    fn sync(&self) -> io::Result<()> {
        if self.syncs == Syncs::Done { self.file.sync_data() } else { Ok(()) }
    }

    fn sync_all(&self) -> io::Result<()> {
        if self.syncs == Syncs::Done { self.file.sync_all() } else { Ok(()) }
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn has_name(&self) -> bool {
        self.file.metadata().is_ok_and(|metadata| metadata.nlink() > 0)
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        self.file.set_len(size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_on_a_tmpfs_is_read_without_waiting() {
        let dir = tempfile::tempdir_in("/dev/shm").unwrap();
        let file = open(&dir.path().join("file"), Access::CreateNew, Syncs::Skipped).unwrap();
        file.write_at(0, b"value").unwrap();
        let mut read = [0; 5];
        assert_eq!((file.read_cached(0, &mut read).unwrap(), &read), (5, b"value"));
    }
}
