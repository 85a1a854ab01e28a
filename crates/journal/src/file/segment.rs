//! A segment is one file of the log: its name, its header and a sparse index of its records.
//!
//! # Format
//!
//! Numbers are little-endian. A segment has its full size from the start (16 MiB; more if one body
//! needs it), filled with synced zeros.
//!
//! ```text
//! byte   size
//! 0      8      "MERIDJNL"
//! 8      4      format version: 1
//! 12     4      CRC-32C of this page (bytes 0..4096) with these four bytes zero
//! 16     16     log id: random, the same in all segments of a log
//! 32     8      first slot, as in the name
//! 40     8      size of the file
//! 48     4048   zeros
//! 4096          frames without gaps, then zeros
//! ```
//!
//! It is written and synced as `spare.tmp`, then renamed, then the directory is synced. The segment
//! before it was synced earlier. So a named segment has a whole header, and a segment that is not
//! the last is whole. A file of another size than its header says is refused.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::disk::DiskFile;
use super::frame::{u32_at, u64_at};
use crate::Slot;
use crate::stored;

/// The size of the header page, which is never rewritten, and the offset of the first frame.
pub(crate) const HEADER: u64 = 4096;

const MAGIC: &[u8; 8] = b"MERIDJNL";
const VERSION: u32 = 1;
const SUFFIX: &str = stored::SEGMENT;

/// The approximate distance in bytes between index entries.
const INDEX_STEP: u64 = 64 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) log: u128,
    pub(crate) first: Slot,
    /// The size of the file.
    pub(crate) size: u64,
}

pub(crate) enum HeaderError {
    Damaged(&'static str),
    /// A valid header with a newer format version.
    Newer {
        found: u32,
        supported: u32,
    },
}

impl Header {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut page = vec![0; HEADER as usize];
        page[..8].copy_from_slice(MAGIC);
        page[8..12].copy_from_slice(&VERSION.to_le_bytes());
        page[16..32].copy_from_slice(&self.log.to_le_bytes());
        page[32..40].copy_from_slice(&self.first.0.to_le_bytes());
        page[40..48].copy_from_slice(&self.size.to_le_bytes());
        let crc = crc32c::crc32c(&page);
        page[12..16].copy_from_slice(&crc.to_le_bytes());
        page
    }

    pub(crate) fn decode(page: &[u8]) -> Result<Self, HeaderError> {
        if page.len() < HEADER as usize || &page[..8] != MAGIC {
            return Err(HeaderError::Damaged("this is not the header of a journal file"));
        }
        let mut without_crc = page[..HEADER as usize].to_vec();
        without_crc[12..16].fill(0);
        if crc32c::crc32c(&without_crc) != u32_at(page, 12) {
            return Err(HeaderError::Damaged("the header checksum does not match"));
        }
        let version = u32_at(page, 8);
        if version > VERSION {
            return Err(HeaderError::Newer { found: version, supported: VERSION });
        }
        if version < VERSION {
            return Err(HeaderError::Damaged("invalid format version"));
        }
        let log = u128::from(u64_at(page, 16)) | u128::from(u64_at(page, 24)) << 64;
        Ok(Self { log, first: Slot(u64_at(page, 32)), size: u64_at(page, 40) })
    }
}

/// The path of the segment that begins with `first`.
pub(crate) fn path(dir: &Path, first: Slot) -> PathBuf {
    dir.join(format!("{:020}{SUFFIX}", first.0))
}

/// Parses the first slot from a file name. Returns `None` without the segment suffix, and
/// `Some(None)` for the suffix with an invalid number.
pub(crate) fn slot_of(name: &str) -> Option<Option<Slot>> {
    let number = name.strip_suffix(SUFFIX)?;
    if number.len() != 20 || !number.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some(None);
    }
    Some(number.parse().ok().map(Slot))
}

/// Where the frame of a slot begins in its segment.
#[derive(Clone, Copy)]
pub(crate) struct SlotOffset {
    pub(crate) slot: Slot,
    pub(crate) offset: u64,
}

/// An open segment file and the index of its records.
#[derive(Clone)]
pub(crate) struct Segment {
    pub(crate) first: Slot,
    pub(crate) path: PathBuf,
    pub(crate) file: Arc<dyn DiskFile>,
    pub(crate) size: u64,
    /// Where its last durable frame ends.
    pub(crate) end: u64,
    /// Some of its records, in order.
    index: Vec<SlotOffset>,
}

impl Segment {
    pub(crate) fn new(first: Slot, path: PathBuf, file: Arc<dyn DiskFile>, size: u64) -> Self {
        Self { first, path, file, size, end: HEADER, index: Vec::new() }
    }

    /// Adds a record to the sparse index if it is far enough from the last. Call in slot order.
    pub(crate) fn index_record(&mut self, slot: Slot, offset: u64) {
        if self.index.last().is_none_or(|last| offset >= last.offset + INDEX_STEP) {
            self.index.push(SlotOffset { slot, offset });
        }
    }

    /// An offset at or before `slot`'s frame, at which a frame begins.
    pub(crate) fn seek(&self, slot: Slot) -> u64 {
        let after = self.index.partition_point(|indexed| indexed.slot <= slot);
        after.checked_sub(1).map_or(HEADER, |at| self.index[at].offset)
    }
}
