//! History: the records of all versions in revision order, as their one writer owns them.
//!
//! Only the last segment is appended to. Every other change replaces a run of segments by a new
//! one, so a reader that holds a clone of the list never sees a record change or disappear.
//!
//! The segments are in this order: those with a value file, those in memory that a move has
//! reserved, the other sealed ones, and the open one.

use std::ops::{AddAssign, Range, SubAssign};
use std::sync::Arc;

use bytes::BufMut;

use super::append_only::Appender;
use super::locator::{LOCATOR_BYTES, RelativeRevision};
use super::record::{HEADER_MAX, KvRef};
use super::segment::{Location, Segment, Segments};
use crate::codec::{DecodeError, Reader, put_unsigned};
use crate::ids::ModRevision;

/// The size of a full segment. A record that is larger has a segment to itself.
pub(super) const SEGMENT_BYTES: usize = if cfg!(test) { 4 << 10 } else { 1 << 20 };
/// The first segment is smaller, to keep an empty store small.
const FIRST_SEGMENT_BYTES: usize = SEGMENT_BYTES / 16;

/// The dead records of a segment: those that are not visible at the compacted revision or later.
///
/// Only the writer and its jobs look at this. A reader needs no such flag, because no revision that
/// it may read leads to a dead record.
#[derive(Clone, Default)]
pub(super) struct Dead {
    bits: Vec<u64>,
    pub(super) bytes: usize,
}

impl Dead {
    pub(super) fn encode(&self, out: &mut impl BufMut) {
        put_unsigned(out, self.bytes as u64);
        put_unsigned(out, self.bits.len() as u64);
        self.bits.iter().for_each(|word| put_unsigned(out, *word));
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { bytes: reader.unsigned32()? as usize, bits: reader.list(Reader::unsigned)? })
    }

    pub(super) fn contains(&self, row: usize) -> bool {
        self.bits.get(row / 64).is_some_and(|word| word >> (row % 64) & 1 == 1)
    }

    /// Returns false if the record was known to be dead already.
    fn insert(&mut self, row: usize, bytes: usize) -> bool {
        if self.contains(row) {
            return false;
        }
        if self.bits.len() <= row / 64 {
            self.bits.resize(row / 64 + 1, 0);
        }
        self.bits[row / 64] |= 1 << (row % 64);
        self.bytes += bytes;
        true
    }
}

/// The records and what their writer knows about them. Readers hold clones of the segments.
#[derive(Default)]
pub(super) struct History {
    segments: Segments,
    /// The dead records of each of `segments`.
    dead: Vec<Dead>,
    /// Appends to the last of `segments`.
    open: Option<Appender>,
    /// The segments before this one are replaced only by the move that is under way.
    reserved: usize,
    pub(super) totals: SegmentTotals,
}

/// Sums over all segments, in bytes.
#[derive(Default)]
pub(super) struct SegmentTotals {
    pub(super) allocated: usize,
    pub(super) used: usize,
    pub(super) dead: usize,
    /// The part of `used` that is in value files only.
    pub(super) on_disk: usize,
    /// The part of `used` that belongs to segments without a value file.
    pub(super) movable: usize,
    /// The part of `used` that narrow tables save.
    pub(super) saved: usize,
}

impl SegmentTotals {
    /// Adds or subtracts a segment.
    fn count(&mut self, segment: &Segment, dead: &Dead, change: fn(&mut usize, usize)) {
        change(&mut self.allocated, segment.capacity());
        change(&mut self.used, segment.used());
        change(&mut self.dead, dead.bytes);
        change(&mut self.saved, segment.saved());
        match segment.file() {
            Some(_) => change(&mut self.on_disk, segment.file_bytes()),
            None => change(&mut self.movable, segment.used()),
        }
    }
}

impl History {
    pub(super) const fn segments(&self) -> &Segments {
        &self.segments
    }

    /// The bytes of a segment's dead records.
    pub(super) fn dead_bytes(&self, segment: usize) -> usize {
        self.dead[segment].bytes
    }

    /// The bytes of a segment's other records.
    pub(super) fn live_bytes(&self, segment: usize) -> usize {
        self.segments.as_slice()[segment].used() - self.dead[segment].bytes
    }

    /// The number of segments with a value file. They come first.
    fn files(&self) -> usize {
        self.segments.as_slice().partition_point(|segment| segment.file().is_some())
    }

    /// The segments that may be rewritten in memory: not on disk, not on their way there, and no
    /// longer appended to.
    pub(super) fn rewritable(&self) -> Range<usize> {
        self.files().max(self.reserved)..self.dead.len() - usize::from(self.open.is_some())
    }

    /// True if the revisions of both segments can be stored relative to the first record of
    /// `first`.
    pub(super) fn are_close(&self, first: usize, other: usize) -> bool {
        let segments = self.segments.as_slice();
        segments[first].relative(segments[other].at(segments[other].len() - 1)).is_some()
    }

    /// Some segments with a copy of their dead records.
    pub(super) fn pin(&self, run: Range<usize>) -> Vec<(Segment, Dead)> {
        run.map(|index| (self.segments.as_slice()[index].clone(), self.dead[index].clone()))
            .collect()
    }

    /// Keeps the records and indexes of `run` as they are until [`History::release`].
    pub(super) fn reserve(&mut self, run: &Range<usize>) {
        assert_eq!(self.reserved, 0, "one move runs at a time");
        assert!(run.start <= self.files(), "the segments on disk come first");
        self.reserved = run.end;

        // A move writes the records that it finds at its start. One that was appended afterwards
        // would be lost when the file replaces the run, so the open segment is sealed.
        if run.end == self.dead.len() {
            self.open = None;
        }
    }

    pub(super) const fn release(&mut self) {
        self.reserved = 0;
    }

    /// Adds a whole segment while a store is loaded.
    pub(super) fn push_sealed(&mut self, segment: Segment, dead: Dead) {
        self.totals.count(&segment, &dead, usize::add_assign);
        self.segments.push(segment);
        self.dead.push(dead);
    }

    /// Appends a record, whose revision must be greater than all before.
    pub(super) fn append(&mut self, kv: &KvRef<'_>) -> Location {
        let mut room = [0; HEADER_MAX];
        self.append_parts(kv.at(), [kv.header(&mut room, None), kv.key, &kv.value.read()]);
        let segment = self.dead.len() - 1;
        Location::new(segment, self.segments.as_slice()[segment].len() - 1)
    }

    fn append_parts(&mut self, at: ModRevision, parts: [&[u8]; 3]) {
        let len: usize = parts.iter().map(|part| part.len()).sum();
        let relative = self.segments.as_slice().last().and_then(|segment| segment.relative(at));
        if let (Some(open), Some(relative)) = (&mut self.open, relative)
            && open.fits(len)
        {
            open.push(relative, parts);
        } else {
            let mut open = self.new_segment(len);
            open.push(RelativeRevision { main: 0, sub: at.sub }, parts);
            self.segments.push(Segment::new(at, Arc::clone(open.buffer())));
            self.dead.push(Dead::default());
            self.open = Some(open);
        }

        self.totals.used += len + LOCATOR_BYTES;
        self.totals.movable += len + LOCATOR_BYTES;
    }

    fn new_segment(&mut self, record: usize) -> Appender {
        // Each new segment is as large as all before it together, up to the full size.
        let usual = self.totals.allocated.clamp(FIRST_SEGMENT_BYTES, SEGMENT_BYTES);
        let open = Appender::new(usual.max(record + LOCATOR_BYTES));
        self.totals.allocated += open.buffer().capacity();
        open
    }

    /// Notes that a record is dead. Does nothing if it was removed already.
    pub(super) fn set_dead(&mut self, at: ModRevision) {
        let Some(location) = self.segments.locate(at) else { return };
        let bytes = self.segments.as_slice()[location.segment()].size_of(location.row());
        if self.dead[location.segment()].insert(location.row(), bytes) {
            self.totals.dead += bytes;
        }
    }

    /// Replaces the sealed segments `from..to` by one without their dead records, or by none if all
    /// are dead. Readers keep the old segments as long as they hold them.
    pub(super) fn rewrite(&mut self, from: usize, to: usize) {
        let rewritable = self.rewritable();
        assert!(rewritable.start <= from && to <= rewritable.end, "the segments are rewritable");

        let kept = (from..to).map(|segment| self.live_bytes(segment)).sum();
        let old = &self.segments.as_slice()[from..to];
        let new = (kept > 0).then(|| copy(old, &self.dead[from..to], kept));
        self.replace(from..to, new);
    }

    /// Replaces the segments of `run` by one that has their live records.
    pub(super) fn replace(&mut self, run: Range<usize>, new: Option<Segment>) {
        for index in run.clone() {
            self.totals.count(
                &self.segments.as_slice()[index],
                &self.dead[index],
                usize::sub_assign,
            );
        }
        if let Some(new) = &new {
            self.totals.count(new, &Dead::default(), usize::add_assign);
        }

        self.dead.splice(run.clone(), new.iter().map(|_| Dead::default()));
        self.segments.replace(run.start, run.end, new);
    }
}

/// A segment with the records of `old` that are not dead. They have `bytes` bytes.
fn copy(old: &[Segment], dead: &[Dead], bytes: usize) -> Segment {
    let mut first = None;
    let mut target = Appender::new(bytes);
    for (segment, dead) in old.iter().zip(dead) {
        for row in (0..segment.len()).filter(|row| !dead.contains(*row)) {
            let at = segment.at(row);
            let first = *first.get_or_insert(at);
            let main = u32::try_from(at.main.0 - first.main.0);
            let main = main.expect("merged segments are close to each other");

            // A record's bytes do not depend on its segment, only its locator does.
            target.push(RelativeRevision { main, sub: at.sub }, [segment.bytes(row), b"", b""]);
        }
    }
    Segment::new(first.unwrap_or_default(), Arc::clone(target.buffer()))
}
