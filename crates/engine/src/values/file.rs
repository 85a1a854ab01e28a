//! Reads a value file. The operating system's page cache is the only cache.

use std::fs::File;
use std::io::{self, IoSliceMut};
use std::num::NonZero;
use std::ops::Range;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};

use encryption::Encryption;
use journal::file::lacks_descriptors;
use rustix::fs::{Advice, fadvise};
use rustix::io::{Errno, ReadWriteFlags, preadv2};
use state::{KeyTable, ValueFile, ValueReadError};
use tokio::runtime::{Handle, RuntimeFlavor};

use super::damage::FailedReads;
use super::ends::{Ends, EndsReader, Source};
use super::format::{self, BlockCodec};
use crate::error::{OpenError, without_remedy};
use crate::space::Descriptor;

/// The prefetches that follow one miss of the page cache. For a cached file they would only cost
/// time.
const PREFETCHES_PER_MISS: u32 = 4096;
/// Linux reads no more than its read-ahead window for one hint; this is the default.
const PREFETCH_STEP: usize = 128 << 10;

/// The facts about a value file that its folder keeps.
#[derive(Clone, Debug)]
pub(super) struct FileInfo {
    pub(super) id: u64,
    pub(super) bytes: u64,
    /// The name of its encryption key.
    pub(super) key: String,
    pub(super) named: Named,
}

/// Tells whether a checkpoint on the disk may name a value file. Clones share the answer, so the
/// checkpoint's thread can set it.
///
/// It is set when in doubt. On a full disk, a replaced file without it is removed even though no
/// new checkpoint could be written.
#[derive(Clone, Debug, Default)]
pub(crate) struct Named(Arc<AtomicBool>);

impl Named {
    pub(crate) fn set(&self) {
        self.0.store(true, Relaxed);
    }

    pub(crate) fn is_set(&self) -> bool {
        self.0.load(Relaxed)
    }
}

/// An open value file. The segments that refer to it own it, so a pinned view can read it after its
/// removal.
pub(super) struct OpenFile {
    path: PathBuf,
    file: Descriptor,
    codec: BlockCodec,
    damage: FailedReads,
    /// A read has failed since the last repair.
    is_suspect: AtomicBool,
    prefetches_left: AtomicU32,
}

impl OpenFile {
    /// `file` is `None` if it is missing.
    pub(super) fn new(
        path: PathBuf,
        file: Option<File>,
        codec: BlockCodec,
        damage: FailedReads,
    ) -> Self {
        let file = Descriptor::new(&path, file);
        Self {
            path,
            file,
            codec,
            damage,
            is_suspect: AtomicBool::new(false),
            prefetches_left: AtomicU32::new(0),
        }
    }

    /// Opens a file and loads its key table. Values are verified only when they are read.
    pub(super) fn load(
        folder: &Path,
        id: u64,
        encryption: &Encryption,
        damage: FailedReads,
    ) -> Result<(FileInfo, KeyTable), OpenError> {
        let path = format::path_of(folder, id);
        let (file, ends) = EndsReader { path: &path, id, encryption }.read()?;
        let Ends { key, codec, table, bytes, source, .. } = ends;
        match source {
            Source::First => {}
            Source::Second(fault) => {
                let fault = fault.to_string();
                let cause = without_remedy(&fault);
                tracing::warn!(cause, "using the second copy of a value file's keys");
                damage.note_frail(id);
            }
            Source::Companion(fault) => {
                let fault = fault.to_string();
                let cause = without_remedy(&fault);
                tracing::warn!(cause, "using the copy of a value file's keys that is beside it");
                damage.note_broken(id, cause);
            }
        }

        let malformed = |error| OpenError::Checkpoint(format!("{}: {error}", path.display()));
        let opened = Self::new(path.clone(), file, codec, damage);
        let table = KeyTable::decode(&table, Arc::new(opened)).map_err(malformed)?;

        // The file is loaded because a checkpoint names it.
        let named = Named::default();
        named.set();
        Ok((FileInfo { id, bytes, key, named }, table))
    }

    fn note_damage(&self, offset: u32) {
        self.is_suspect.store(true, Relaxed);
        self.damage.record(self.codec.id, offset);
    }

    /// Reads from the page cache if possible. Otherwise the other tasks of this thread move to
    /// another one first, so that a wait for the disk delays only this request.
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        let file = self.file.get()?;
        match preadv2(&*file, &mut [IoSliceMut::new(into)], offset, ReadWriteFlags::NOWAIT) {
            Ok(read) if read == into.len() => return Ok(()),
            Ok(_) | Err(Errno::AGAIN) => self.prefetches_left.store(PREFETCHES_PER_MISS, Relaxed),
            // The file system cannot tell.
            Err(_) => return file.read_exact_at(into, offset),
        }

        let mut read = || file.read_exact_at(into, offset);
        match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
            Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(read),
            _ => read(),
        }
    }
}

impl ValueFile for OpenFile {
    fn id(&self) -> u64 {
        self.codec.id
    }

    fn read(&self, offset: u32, len: u32) -> Result<Vec<u8>, ValueReadError> {
        let mut block = vec![0; len as usize + self.codec.overhead()];
        if let Err(error) = self.read_at(offset.into(), &mut block) {
            // A lack of descriptors says nothing about the file.
            if !lacks_descriptors(&error) {
                self.note_damage(offset);
            }
            return Err(ValueReadError::Io { path: self.path.clone(), offset, error });
        }

        self.codec.decode(offset, block).ok_or_else(|| {
            self.note_damage(offset);
            ValueReadError::Checksum { path: self.path.clone(), offset }
        })
    }

    fn is_suspect(&self) -> bool {
        self.is_suspect.load(Relaxed)
    }

    fn read_cached(&self, offset: u32, len: u32) -> Option<Vec<u8>> {
        let mut block = vec![0; len as usize + self.codec.overhead()];
        let into = &mut [IoSliceMut::new(&mut block)];
        let read =
            preadv2(&*self.file.try_get().ok()?, into, offset.into(), ReadWriteFlags::NOWAIT)
                .ok()?;
        if read < block.len() {
            return None;
        }
        self.codec.decode(offset, block)
    }

    fn prefetch(&self, bytes: Range<u32>) {
        if self.prefetches_left.fetch_update(Relaxed, Relaxed, |left| left.checked_sub(1)).is_err()
        {
            return;
        }

        let Ok(file) = self.file.try_get() else { return };
        let end = u64::from(bytes.end) + self.codec.overhead() as u64;
        for offset in (u64::from(bytes.start)..end).step_by(PREFETCH_STEP) {
            let length = NonZero::new((end - offset).min(PREFETCH_STEP as u64));
            // A refused hint only costs time.
            fadvise(&*file, offset, length, Advice::WillNeed).ok();
        }
    }

    fn repair(&self, offset: u32, value: &[u8]) -> io::Result<()> {
        self.is_suspect.store(false, Relaxed);

        // Encoding is deterministic, so these are the bytes that were there before, and an
        // interrupted repair does no further harm. A file that was removed gets its values back
        // this way, and is then rewritten for its keys.
        let mut block = Vec::new();
        self.codec.encode(offset, value, &mut block);

        let write = || {
            let mut options = File::options();
            let file = options.write(true).create(true).mode(0o600).open(&self.path)?;
            file.write_all_at(&block, offset.into())?;
            file.sync_data()
        };
        write().map_err(|error| {
            io::Error::new(error.kind(), format!("cannot write {}: {error}", self.path.display()))
        })
    }
}
