//! Reads a value file. The operating system's page cache is the only cache.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use encryption::Encryption;
use journal::file::{Access, DiskFile, lacks_descriptors};
use state::{KeyTable, ValueFile, ValueReadError};
use tokio::runtime::{Handle, RuntimeFlavor};

use super::damage::FailedReads;
use super::downloads::Download;
use super::ends::{Ends, EndsReader, Source};
use super::format::{self, BlockCodec};
use super::read_ahead::{self, ReadAhead};
use crate::disk_path::DiskPath;
use crate::error::OpenError;
use crate::space::Descriptor;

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
    path: DiskPath,
    file: Descriptor,
    codec: BlockCodec,
    damage: FailedReads,
    /// A read has failed since the last repair.
    is_suspect: AtomicBool,
    read_ahead: ReadAhead,
    /// Present if the file had not arrived when it was loaded.
    download: Option<Arc<Download>>,
}

impl OpenFile {
    /// `file` is `None` if it is missing.
    pub(super) fn new(
        path: DiskPath,
        file: Option<Arc<dyn DiskFile>>,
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
            read_ahead: ReadAhead::default(),
            download: None,
        }
    }

    /// Opens a file and loads its key table. Values are verified only when they are read. A file
    /// with a `download` is not there yet, and its keys come from its companion.
    pub(super) fn load(
        folder: &DiskPath,
        id: u64,
        encryption: &Encryption,
        damage: FailedReads,
        download: Option<Arc<Download>>,
    ) -> Result<(FileInfo, KeyTable), OpenError> {
        let path = format::path_of(folder, id);
        let (file, ends) = EndsReader { path: &path, id, encryption }.read()?;
        let Ends { key, codec, table, bytes, source, .. } = ends;
        match source {
            Source::First => {}
            Source::Companion(_) if download.is_some() => {}
            Source::Second(fault) => {
                let cause = fault.into_cause();
                tracing::warn!(cause, "using the second copy of a value file's keys");
                damage.note_frail(id);
            }
            Source::Companion(fault) => {
                let cause = fault.into_cause();
                tracing::warn!(cause, "using the copy of a value file's keys that is beside it");
                damage.note_broken(id, &cause);
            }
        }

        let malformed = |error| OpenError::damaged(format!("{}: {error}", path.display()));
        let opened = Self { download, ..Self::new(path.clone(), file, codec, damage) };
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

    /// Reads from the page cache if possible, and otherwise waits for the disk.
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        let file = self.file.get()?;
        let is_missed = match file.read_cached(offset, into) {
            Ok(read) if read == into.len() => return Ok(()),
            Ok(_) => true,
            Err(error) => error.kind() == io::ErrorKind::WouldBlock,
        };
        if !is_missed {
            // The file system cannot tell.
            return file.read_exact_at(offset, into);
        }

        blocking(|| {
            self.read_ahead.missed(self.codec.id, &*file);
            file.read_exact_at(offset, into)
        })
    }

    fn pending_download(&self) -> Option<&Download> {
        self.download.as_deref().filter(|download| download.is_pending())
    }
}

/// Runs `wait` after the other tasks of this thread have moved to another one, so that it delays
/// only this request.
fn blocking<T>(wait: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(wait),
        _ => wait(),
    }
}

impl ValueFile for OpenFile {
    fn id(&self) -> u64 {
        self.codec.id
    }

    fn read(&self, offset: u32, len: u32) -> Result<Vec<u8>, ValueReadError> {
        if let Some(download) = self.pending_download() {
            let not_fetched =
                |cause| ValueReadError::NotFetched { path: self.path.to_path_buf(), cause };
            blocking(|| download.complete()).map_err(not_fetched)?;
        }

        let mut block = vec![0; len as usize + self.codec.overhead()];
        if let Err(error) = self.read_at(offset.into(), &mut block) {
            // A lack of descriptors says nothing about the file.
            if !lacks_descriptors(&error) {
                self.note_damage(offset);
            }
            return Err(ValueReadError::Io { path: self.path.to_path_buf(), offset, error });
        }

        self.codec.decode(offset, block).ok_or_else(|| {
            self.note_damage(offset);
            ValueReadError::Checksum { path: self.path.to_path_buf(), offset }
        })
    }

    fn is_suspect(&self) -> bool {
        self.is_suspect.load(Relaxed)
    }

    fn read_cached(&self, offset: u32, len: u32) -> Option<Vec<u8>> {
        let length = len + self.codec.overhead() as u32;
        let block = self.cached_bytes(offset, length);
        if block.len() < length as usize {
            return None;
        }
        self.codec.decode(offset, block)
    }

    fn cached_bytes(&self, offset: u32, len: u32) -> Vec<u8> {
        let Ok(file) = self.file.try_get() else { return Vec::new() };
        let mut bytes = vec![0; len as usize];
        let read = file.read_cached(offset.into(), &mut bytes).unwrap_or(0);
        bytes.truncate(read);
        bytes
    }

    fn decode(&self, offset: u32, len: u32, stored: &[u8]) -> Option<Vec<u8>> {
        let block = stored.get(..len as usize + self.codec.overhead())?;
        self.codec.decode(offset, block.to_vec())
    }

    fn prefetch(&self, bytes: Range<u32>) {
        let end = u64::from(bytes.end) + self.codec.overhead() as u64;
        if let Some(wanted) = self.read_ahead.announced(bytes.start.into()..end)
            && let Ok(file) = self.file.try_get()
        {
            read_ahead::request(&*file, wanted);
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
            let file = self.path.open(Access::UpdateOrCreate)?;
            file.write_at(offset.into(), &block)?;
            file.sync()
        };
        write().map_err(|error| {
            io::Error::new(error.kind(), format!("cannot write {}: {error}", self.path.display()))
        })
    }
}
