//! Writes a value file.
//!
//! It needs no temporary name, unlike a checkpoint. Nothing looks for a value file that no
//! checkpoint names, and none names it before it is whole and synced.

use std::io::{self, Write};
use std::sync::Arc;

use encryption::{Encryption, ValueCipher, ValueSealer};
use journal::file::{Purpose, Reserve};
use state::{KeyTable, Move, Value};

use super::damage::FailedReads;
use super::file::{FileInfo, Named, OpenFile};
use super::format::{self, BlockCodec};
use crate::disk_path::DiskPath;
use crate::space::{self, ReservedFile, companion};

const BUFFER: usize = 256 << 10;
/// Written between two syncs, so that the page cache never holds a burst that stalls the journal.
const SYNC_EVERY: usize = 2 << 20;

/// The reason why a value file was not written. Nothing is left of it.
#[derive(Debug, thiserror::Error)]
pub(super) enum WriteError {
    /// A value of an older file cannot be read.
    #[error("{0}")]
    Source(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// A new file; `None` if the move had no live record.
pub(super) type NewFile = Option<(FileInfo, KeyTable)>;

/// The place and form of new value files.
#[derive(Clone)]
pub(super) struct Destination {
    pub(super) folder: DiskPath,
    pub(super) reserve: Reserve,
    /// `None` for temporary files, which have no name and a key of their own.
    pub(super) encryption: Option<Encryption>,
    pub(super) damage: FailedReads,
}

impl Destination {
    /// Writes the live records of a move. The file and its name are durable on return.
    pub(super) fn write(&self, moved: &Move, purpose: Purpose) -> Result<NewFile, WriteError> {
        if moved.is_empty() {
            return Ok(None);
        }

        // A random id needs no counter that survives a crash, and does not meet an orphan's name.
        let id = rand::random();
        let path = format::path_of(&self.folder, id);
        let bytes = if self.reserve.is_enabled() { file_bytes(moved) } else { 0 };
        let file = ReservedFile::create(&self.reserve, &path, bytes, purpose)?;

        // On a full disk the journal needs the space. If the removal fails, the next start repeats
        // it.
        self.fill(file, &path, id, moved)
            .map(Some)
            .inspect_err(|_| drop(space::remove(&self.reserve, &path)))
    }

    fn fill(
        &self,
        file: ReservedFile,
        path: &DiskPath,
        id: u64,
        moved: &Move,
    ) -> Result<(FileInfo, KeyTable), WriteError> {
        // The key is held until the file is written, so a rotation counts it as in use meanwhile. A
        // temporary file loses its name at once, so that nothing is left of it however the process
        // ends.
        let key = self.encryption.as_ref().map(Encryption::write_key);
        let ValueSealer { header, cipher } = match &key {
            Some(key) => key.seal_values(id),
            None => {
                path.remove()?;
                ValueSealer { header: Vec::new(), cipher: Some(ValueCipher::ephemeral()) }
            }
        };

        let mut buffer = format::start(&header);
        buffer.reserve(2 * BUFFER);
        let mut blocks =
            BlockWriter { file, codec: BlockCodec { id, cipher }, buffer, written: 0, synced: 0 };

        // The values, then the key table twice; see `format`.
        let table = moved.write(|value| blocks.copy(value, &self.damage))?;
        let second = blocks.offset()?;
        let offset = format::end(&header, &blocks.codec, second, &table, &mut blocks.buffer);
        blocks.flush()?;

        // The next checkpoint will name this file and have the journal trimmed, and it syncs only
        // itself. So both the content and the name have to be durable before the state gets the
        // file.
        blocks.file.end()?;
        if !basics::planted("values-not-synced") {
            blocks.file.file().sync_all()?;
        }
        self.folder.sync_dir()?;

        if key.is_some() {
            let bytes = format::companion(&header, &blocks.codec, offset, &table);
            companion::write(&self.reserve, path, &bytes);
        }

        let key = key.map(|key| key.name().to_owned()).unwrap_or_default();
        let info = FileInfo { id, bytes: blocks.written as u64, key, named: Named::default() };
        let opened = OpenFile::new(
            path.to_owned(),
            Some(Arc::clone(blocks.file.file())),
            blocks.codec,
            self.damage.clone(),
        );
        Ok((
            info,
            KeyTable::decode(&table, Arc::new(opened)).expect("a new key table is well-formed"),
        ))
    }
}

/// About the size of the file for a move. Reads no value.
fn file_bytes(moved: &Move) -> u64 {
    let mut values = 0;
    let Ok(table) = moved.write(|value| {
        let offset = values as u32;
        values += value.len() + ValueCipher::OVERHEAD;
        Ok::<_, !>(offset)
    });
    (values + 2 * table.len()) as u64
}

/// Appends blocks to a file, through a buffer.
struct BlockWriter {
    file: ReservedFile,
    codec: BlockCodec,
    buffer: Vec<u8>,
    /// The bytes that have gone to the file, and those of them that were synced.
    written: usize,
    synced: usize,
}

impl BlockWriter {
    /// Adds a block with `value` and returns its offset. A value from an older file is verified on
    /// the way, so that damage never gets a new, valid checksum.
    fn copy(&mut self, value: Value<'_>, damage: &FailedReads) -> Result<u32, WriteError> {
        Ok(match value {
            Value::InMemory(bytes) => self.push(bytes)?,
            Value::OnDisk { file, offset, len } => match file.read(offset, len) {
                Ok(bytes) => self.push(&bytes)?,
                Err(error) if damage.has_failed(file.id()) => {
                    return Err(WriteError::Source(error.to_string()));
                }
                // The file is not known to be damaged, as after a lack of descriptors. Nothing
                // keeps the mover from choosing it again, so this counts as an error after which it
                // pauses.
                Err(error) => return Err(io::Error::other(error).into()),
            },
        })
    }

    /// Adds a block and returns its offset.
    fn push(&mut self, content: &[u8]) -> io::Result<u32> {
        let offset = self.offset()?;
        self.codec.encode(offset, content, &mut self.buffer);
        if self.buffer.len() >= BUFFER {
            self.flush()?;
        }
        Ok(offset)
    }

    /// The offset of the next block.
    fn offset(&self) -> io::Result<u32> {
        u32::try_from(self.written + self.buffer.len()).map_err(io::Error::other)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.write_all(&self.buffer)?;
        self.written += self.buffer.len();
        self.buffer.clear();
        if self.written - self.synced >= SYNC_EVERY {
            self.file.file().sync()?;
            self.synced = self.written;
        }
        Ok(())
    }
}
