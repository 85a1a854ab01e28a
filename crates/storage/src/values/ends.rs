//! Reads the two ends of a value file: the header before the values, and the key table after them.
//!
//! Without these no key of the file is known and the store cannot be loaded, so each file has a
//! second copy of both, and its companion a third.

use std::io::{self, Read};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use encryption::{Encryption, ValueOpener};
use journal::JournalError;
use journal::file::{Access, Advice, DiskFile};

use super::format::{self, BlockCodec, MAX_START, TRAILER};
use super::place::AWAITED;
use crate::cursor::Cursor;
use crate::disk_path::DiskPath;
use crate::error::{OpenError, REPLACE};
use crate::space::companion;

/// The bytes at the end of a file in which the search for the second copy begins. It doubles them
/// until it succeeds.
const FIRST_SEARCH: u64 = 64 << 10;
/// The remedy for a file that has not arrived yet.
const LET_IT_FETCH: &str =
    "let it run until meridian_values_awaited_bytes is 0, or use another member";

/// The verified header and key table of a value file.
pub(super) struct Ends {
    /// The name of the encryption key.
    pub(super) key: String,
    pub(super) codec: BlockCodec,
    pub(super) table: Bytes,
    header: Vec<u8>,
    /// The offset of the table's block.
    offset: u32,
    /// The size of the file when it was whole.
    pub(super) bytes: u64,
    pub(super) source: Source,
}

/// The copy of the header and key table that was read. The errors describe the first copy.
pub(super) enum Source {
    First,
    Second(OpenError),
    /// The file itself has none, so it has probably lost values too.
    Companion(OpenError),
}

impl Ends {
    /// The content that the file's companion should have.
    pub(super) fn companion(&self) -> Vec<u8> {
        format::companion(&self.header, &self.codec, self.offset, &self.table)
    }

    /// The bytes of the whole file, with zeros in place of its values.
    pub(super) fn file_without_values(&self) -> Vec<u8> {
        let Self { header, codec, table, offset, .. } = self;
        let second = offset - format::second_copy_bytes(header, codec, table) as u32;
        let mut file = Vec::with_capacity(self.bytes as usize);
        file.extend(format::start(header));
        file.resize(second as usize, 0);
        format::end(header, codec, second, table, &mut file);
        file
    }
}

/// The verified content for the companion of the file `id` in `folder`, from any of its copies.
fn companion_of(folder: &DiskPath, id: u64, encryption: &Encryption) -> Result<Vec<u8>, OpenError> {
    let path = format::path_of(folder, id);
    let (_, ends) = EndsReader { path: &path, id, encryption }.read()?;
    Ok(ends.companion())
}

/// The companion of the value file `id` in `folder`, if it differs from what that file has. `None`
/// also if one of the two cannot be read.
pub fn damaged_companion(folder: &DiskPath, id: u64, encryption: &Encryption) -> Option<DiskPath> {
    let path = format::path_of(folder, id);
    let found = companion::read(&path)?;
    let expected = companion_of(folder, id, encryption).ok()?;
    if found == expected { None } else { companion::path_of(&path) }
}

/// A value file whose ends are to be read.
pub(super) struct EndsReader<'a> {
    pub(super) path: &'a DiskPath,
    pub(super) id: u64,
    pub(super) encryption: &'a Encryption,
}

impl EndsReader<'_> {
    /// Opens the file, unless it is missing, and reads the first copy that is intact. If none is,
    /// the error describes the first.
    pub(super) fn read(&self) -> Result<(Option<Arc<dyn DiskFile>>, Ends), OpenError> {
        let name = self.path.display();
        let file = match self.path.open(Access::Read) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let fault = if self.path.folder().join(AWAITED).exists() {
                    let cause = format!(
                        "{name} is missing, because this member has not fetched all values yet"
                    );
                    OpenError::damaged_with_remedy(cause, LET_IT_FETCH)
                } else {
                    let cause = format!("{name} is missing, and the checkpoint beside it needs it");
                    OpenError::damaged_with_remedy(cause, REPLACE)
                };
                return Ok((None, self.third_copy(fault)?));
            }
            Err(error) => return Err(OpenError::Io(format!("cannot open {name}: {error}"))),
        };

        let first = locate(&file).map_err(|error| self.damaged(&error));
        // Any error may come from damage: a changed byte in the header looks like the name of an
        // unknown key.
        let ends = match first.and_then(|(start, table)| self.read_copy(&*file, &start, table)) {
            Ok(ends) => ends,
            Err(fault) => match self.second_copy(&*file) {
                Some(ends) => Ends { source: Source::Second(fault), ..ends },
                None => self.third_copy(fault)?,
            },
        };
        Ok((Some(file), ends))
    }

    /// Searches for the second copy from the end, since the trailer that leads to it may be what is
    /// damaged.
    fn second_copy(&self, file: &dyn DiskFile) -> Option<Ends> {
        let size = file.size().ok()?.min(u32::MAX.into());
        let mut length = FIRST_SEARCH;
        loop {
            let from = size.saturating_sub(length);
            let mut tail = vec![0; (size - from) as usize];
            file.read_exact_at(from, &mut tail).ok()?;

            // A key or a value may look like its magic. Only the real one leads to a block with a
            // valid checksum.
            let found = (0..tail.len()).rev().find_map(|at| {
                let (table, start) = format::parse_second_copy(&tail[at..])?;
                self.read_copy(file, start, table..from as u32 + at as u32).ok()
            });
            if found.is_some() || from == 0 {
                return found;
            }
            length *= 2;
        }
    }

    /// Reads the companion of a file that has `fault`.
    fn third_copy(&self, fault: OpenError) -> Result<Ends, OpenError> {
        let bytes = companion::read(self.path).unwrap_or_default();
        let decoded = format::parse_second_copy(&bytes).and_then(|(offset, start)| {
            Some(self.decode(start, offset, format::after_header(start)?.to_vec()))
        });
        match decoded {
            Some(Ok(ends)) => Ok(Ends { source: Source::Companion(fault), ..ends }),
            _ => Err(fault),
        }
    }

    fn read_copy(
        &self,
        file: &dyn DiskFile,
        start: &[u8],
        table: Range<u32>,
    ) -> Result<Ends, OpenError> {
        let mut block = vec![0; table.len()];
        file.read_exact_at(table.start.into(), &mut block).map_err(|error| self.damaged(&error))?;
        self.decode(start, table.start, block)
    }

    fn decode(&self, start: &[u8], offset: u32, block: Vec<u8>) -> Result<Ends, OpenError> {
        let header = format::encryption_header(start)
            .ok_or_else(|| self.damaged(&"it does not begin like a value file"))?;
        let opened = self.encryption.open_values(self.id, header);
        let ValueOpener { key, cipher } = opened.map_err(|error| match error {
            encryption::Error::Damaged(what) => self.damaged(&what),
            encryption::Error::Key(why) => {
                let text = format!("cannot read {}: {why}", self.path.display());
                JournalError::Encrypted(text).into()
            }
        })?;
        let codec = BlockCodec { id: self.id, cipher };

        let bytes = u64::from(offset) + (block.len() + TRAILER) as u64;
        let table = codec.decode(offset, block).ok_or_else(|| {
            self.damaged(&format!("the key table at byte {offset} has a wrong checksum"))
        })?;
        let header = header.to_vec();
        Ok(Ends { key, codec, table: table.into(), header, offset, bytes, source: Source::First })
    }

    fn damaged(&self, what: &dyn std::fmt::Display) -> OpenError {
        let cause = format!("{} is damaged: {what}", self.path.display());
        OpenError::damaged_with_remedy(cause, REPLACE)
    }
}

/// The first bytes of a file, up to the end of its header, and the place of its key table.
fn locate(file: &Arc<dyn DiskFile>) -> io::Result<(Vec<u8>, Range<u32>)> {
    // The kernel's read-ahead would fetch values for nothing.
    file.advise(Advice::Random);
    let mut cursor = Cursor::new(Arc::clone(file));
    let mut start = Vec::new();
    for more in [4 << 10, MAX_START as u64] {
        if format::encryption_header(&start).is_none() {
            cursor.by_ref().take(more).read_to_end(&mut start)?;
        }
    }

    let end = file.size()?.saturating_sub(TRAILER as u64);
    let mut trailer = [0; TRAILER];
    file.read_exact_at(end, &mut trailer)?;
    file.advise(Advice::Normal);
    Ok((start, u32::from_le_bytes(trailer)..u32::try_from(end).map_err(io::Error::other)?))
}
