//! A real file that is read and written through the page cache.

use std::fs::{File, OpenOptions};
use std::io::{self, IoSliceMut, Write};
use std::num::NonZero;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;

use rustix::fs::fadvise;
use rustix::io::{ReadWriteFlags, preadv2};

use super::disk::{Access, Advice, DiskFile};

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
    Ok(Arc::new(CachedFile { file: options.open(path)?, syncs }))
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
