//! Reads the two ends of a value file: the header before the values, and the key table after them.
//!
//! Without these no key of the file is known and the store cannot be loaded, so each file has a second copy of both.

use std::fs::File;
use std::io::{self, Read};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use bytes::Bytes;
use encryption::Encryption;
use journal::JournalError;
use rustix::fs::{Advice, fadvise};

use super::format::{self, BlockCodec, MAX_START, TRAILER};
use crate::error::OpenError;

/// The bytes at the end of a file in which the search for the second copy begins. It doubles them until it succeeds.
const FIRST_SEARCH: u64 = 64 << 10;

/// The verified header and key table of a value file.
pub(super) struct Ends {
    /// The name of the encryption key.
    pub(super) key: String,
    pub(super) codec: BlockCodec,
    pub(super) table: Bytes,
    /// The size of the file.
    pub(super) bytes: u64,
    /// The fault in the first copy, if the second was used.
    pub(super) fault: Option<OpenError>,
}

/// An open value file whose ends are to be read.
pub(super) struct EndsReader<'a> {
    pub(super) file: &'a File,
    pub(super) path: &'a Path,
    pub(super) id: u64,
    pub(super) encryption: &'a Encryption,
}

impl EndsReader<'_> {
    /// Reads the first copy that is intact. If none is, the error describes the first.
    pub(super) fn read(&self) -> Result<Ends, OpenError> {
        let first = locate(self.file).map_err(|error| self.damaged(&error));
        // Any error may come from damage: a changed byte in the header looks like the name of an unknown key.
        match first.and_then(|(start, table)| self.decode(&start, table)) {
            Ok(ends) => Ok(ends),
            Err(fault) => match self.second_copy() {
                Some(ends) => Ok(Ends { fault: Some(fault), ..ends }),
                None => Err(fault),
            },
        }
    }

    /// Searches for the second copy from the end, since the trailer that leads to it may be what is damaged.
    fn second_copy(&self) -> Option<Ends> {
        let size = self.file.metadata().ok()?.len().min(u32::MAX.into());
        let mut length = FIRST_SEARCH;
        loop {
            let from = size.saturating_sub(length);
            let mut tail = vec![0; (size - from) as usize];
            self.file.read_exact_at(&mut tail, from).ok()?;

            // A key or a value may look like the mark. Only the real one leads to a block with a valid checksum.
            let found = (0..tail.len()).rev().find_map(|at| {
                let (table, start) = format::parse_second_copy(&tail[at..])?;
                self.decode(start, table..from as u32 + at as u32).ok()
            });
            if found.is_some() || from == 0 {
                return found;
            }
            length *= 2;
        }
    }

    fn decode(&self, start: &[u8], table: Range<u32>) -> Result<Ends, OpenError> {
        let header = format::encryption_header(start)
            .ok_or_else(|| self.damaged(&"it does not begin like a value file"))?;
        let opened = self.encryption.open_values(self.id, header);
        let (key, cipher) = opened.map_err(|error| match error {
            encryption::Error::Damaged(what) => self.damaged(&what),
            encryption::Error::Key(why) => {
                let text = format!("cannot read {}: {why}", self.path.display());
                JournalError::Encrypted(text).into()
            }
        })?;
        let codec = BlockCodec { id: self.id, cipher };

        let mut block = vec![0; table.len()];
        let read = self.file.read_exact_at(&mut block, table.start.into());
        read.map_err(|error| self.damaged(&error))?;
        let decoded = codec.decode(table.start, block).ok_or_else(|| {
            self.damaged(&format!("the key table at byte {} has a wrong checksum", table.start))
        })?;

        let bytes = self.file.metadata().map_err(|error| self.damaged(&error))?.len();
        Ok(Ends { key, codec, table: decoded.into(), bytes, fault: None })
    }

    pub(super) fn damaged(&self, what: &dyn std::fmt::Display) -> OpenError {
        OpenError::Checkpoint(format!(
            "{} is damaged: {what}; restore the data directory from a backup",
            self.path.display()
        ))
    }
}

/// The first bytes of a file, up to the end of its header, and the place of its key table.
fn locate(file: &File) -> io::Result<(Vec<u8>, Range<u32>)> {
    // The kernel's read-ahead would fetch values for nothing. A refused hint only costs time.
    fadvise(file, 0, None, Advice::Random).ok();
    let mut start = Vec::new();
    for more in [4 << 10, MAX_START as u64] {
        if format::encryption_header(&start).is_none() {
            file.take(more).read_to_end(&mut start)?;
        }
    }

    let end = file.metadata()?.len().saturating_sub(TRAILER as u64);
    let mut trailer = [0; TRAILER];
    file.read_exact_at(&mut trailer, end)?;
    fadvise(file, 0, None, Advice::Normal).ok();
    Ok((start, u32::from_le_bytes(trailer)..u32::try_from(end).map_err(io::Error::other)?))
}
