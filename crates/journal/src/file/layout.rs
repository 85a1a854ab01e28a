//! The durable part of the log, which is all that readers see.

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::RwLock;

use super::closed::ClosedFile;
use super::disk::{Disk, DiskFile};
use super::frame::{Found, FrameKind, FrameReader};
use super::segment::Segment;
use crate::{JournalError, Record, Slot, Successor};

/// How much a reader fetches at a time; larger frames are fetched whole.
const READ_CHUNK: usize = 64 << 10;
/// The newest segments, which most reads need, stay open.
const OPEN_SEGMENTS: usize = 4;

/// The end of a sealed log.
pub(crate) struct Seal {
    /// The tail, which stays free for ever.
    pub(crate) slot: Slot,
    pub(crate) successor: Successor,
}

/// The segments and how far they are durable.
pub(crate) struct Layout {
    /// In slot order, without gaps; the last one is being written.
    pub(crate) segments: VecDeque<Segment>,
    /// The first free slot.
    pub(crate) tail: Slot,
    /// Set once the log is sealed.
    pub(crate) sealed: Option<Successor>,
    /// The I/O error that stopped the journal. The tail is unknown after it.
    pub(crate) failure: Option<String>,
}

/// Closes the segment that the addition of a new last one has made too old to stay open.
pub(crate) fn close_older(segments: &mut VecDeque<Segment>, disk: &Arc<dyn Disk>) {
    if let Some(segment) = segments.iter_mut().rev().nth(OPEN_SEGMENTS) {
        segment.file = Arc::new(ClosedFile { disk: Arc::clone(disk), path: segment.path.clone() });
    }
}

/// A byte range of one segment.
struct SegmentRange {
    file: Arc<dyn DiskFile>,
    path: PathBuf,
    offset: u64,
    end: u64,
}

impl Layout {
    /// The first slot that can be read.
    pub(crate) fn first(&self) -> Slot {
        self.segments[0].first
    }

    /// Returns the range that contains `slot`, which must be below the tail.
    fn locate(&self, slot: Slot) -> Result<SegmentRange, JournalError> {
        let after = self.segments.partition_point(|segment| segment.first <= slot);
        let Some(at) = after.checked_sub(1) else {
            return Err(JournalError::Trimmed { first: self.first() });
        };
        let segment = &self.segments[at];
        Ok(SegmentRange {
            file: Arc::clone(&segment.file),
            path: segment.path.clone(),
            offset: segment.seek(slot),
            end: segment.end,
        })
    }

    /// Drops the segments that hold only slots below `before` and returns their paths. Always keeps
    /// the last segment.
    pub(crate) fn trim(&mut self, before: Slot) -> Vec<PathBuf> {
        let mut removed = Vec::new();
        while self.segments.len() > 1 && self.segments[1].first <= before {
            removed.extend(self.segments.pop_front().map(|segment| segment.path));
        }
        removed
    }
}

/// The records from `from` up to the tail, about `limit` bytes of them.
pub(crate) fn read(
    layout: &RwLock<Layout>,
    seed: u32,
    from: Slot,
    limit: usize,
) -> Result<Vec<Record>, JournalError> {
    let mut collector = RecordCollector { seed, next: from, limit, bytes: 0, records: Vec::new() };
    loop {
        let range = {
            let layout = layout.read();
            if collector.next < layout.first() {
                // Records read before a concurrent trim are still valid.
                let first = layout.first();
                let found = std::mem::take(&mut collector.records);
                return if found.is_empty() {
                    Err(JournalError::Trimmed { first })
                } else {
                    Ok(found)
                };
            }
            if collector.next >= layout.tail {
                return Ok(collector.records);
            }
            layout.locate(collector.next)?
        };

        // The file is read without the lock, so a long read never delays the writer.
        match collector.collect(&range) {
            Ok(true) => {}
            Ok(false) => return Ok(collector.records),
            // A trim has removed or overwritten the file meanwhile, which the next turn reports.
            Err(_) if collector.next < layout.read().first() => {}
            Err(error) => return Err(error),
        }
    }
}

struct RecordCollector {
    seed: u32,
    next: Slot,
    limit: usize,
    bytes: usize,
    records: Vec<Record>,
}

impl RecordCollector {
    /// Collects the records of the range from `next` on. Returns false once the limit is reached.
    fn collect(&mut self, range: &SegmentRange) -> Result<bool, JournalError> {
        let before = self.next;
        let mut reader = FrameReader::new(&*range.file, self.seed, range.end, READ_CHUNK);
        let mut offset = range.offset;
        while offset < range.end {
            let header = match reader.frame(offset).map_err(|error| range.failed(offset, &error))? {
                Found::Frame(header) => header,
                // The range has only synced frames, so this cannot be a torn tail.
                Found::Empty | Found::Invalid => return Err(range.damaged(offset)),
            };
            if header.kind == FrameKind::Record && header.slot >= self.next {
                if header.slot != self.next {
                    return Err(range.damaged(offset));
                }
                if !self.records.is_empty() && self.bytes + header.length > self.limit {
                    return Ok(false);
                }
                let body = reader.body(offset, &header);
                let body = body.map_err(|error| range.failed(offset, &error))?;
                let body = Bytes::copy_from_slice(body);
                self.records.push(Record { slot: header.slot, nonce: header.nonce, body });
                self.bytes += header.length;
                self.next = self.next.next();
            }
            offset += header.frame_bytes();
        }

        // The segment should have had the slot. Returning true would read it again for ever.
        if self.next == before { Err(range.damaged(offset)) } else { Ok(true) }
    }
}

impl SegmentRange {
    fn damaged(&self, offset: u64) -> JournalError {
        damaged(&self.path, offset, "the record at this offset is no longer readable").into()
    }

    fn failed(&self, offset: u64, error: &io::Error) -> JournalError {
        let path = self.path.display();
        JournalError::Unavailable(format!("reading {path} at byte {offset}: {error}"))
    }
}

/// Corrupt data in a journal file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The damaged file.
    pub file: PathBuf,
    /// The byte offset of the damage.
    pub offset: u64,
    /// A description of the damage.
    pub what: String,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at byte {}: {}", self.file.display(), self.offset, self.what)
    }
}

pub(crate) fn damaged(path: &Path, offset: u64, what: &str) -> Damage {
    Damage { file: path.to_path_buf(), offset, what: what.to_owned() }
}

impl From<Damage> for JournalError {
    /// Adds the remedy to the description.
    fn from(damage: Damage) -> Self {
        Self::Damaged(format!(
            "{damage}. Nothing was changed. Keep the directory as it is, inspect it with \
             `meridian check`, check the disk, and restore a backup into an empty directory, so \
             that its files do not mix with these"
        ))
    }
}
