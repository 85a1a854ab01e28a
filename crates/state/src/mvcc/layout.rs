//! Moves values to disk. One operation serves both to free memory and to free disk space: the live
//! records of a run of segments are written to a new value file, whose segment then replaces the
//! run.
//!
//! A move has three steps. [`Layout::begin_move`] pins the run, [`Move::write`] copies it on any
//! thread, and [`Layout::finish_move`] puts the result in its place. In between, entries are
//! applied as usual: they only append behind the run, and compaction does not rewrite it.
//! Compaction may find more of its records dead, which the last step carries over.

use std::ops::Range;

use bytes::Bytes;

use super::history::Dead;
use super::record::KvRef;
use super::segment::{Location, Segment};
use super::store::Mvcc;
use super::table::{KeyTable, TableWriter};
use super::value::Value;
use super::view::Sizes;

/// A value up to this length stays with its key, since its offset would save next to nothing.
pub(crate) const MAX_INLINE: usize = 8;

/// The bytes of one segment, in memory and on disk together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentUsage {
    /// The id of its value file; `None` if the values are in memory.
    pub file: Option<u64>,
    /// The records that compaction has not found dead.
    pub live: u64,
    /// The other records.
    pub dead: u64,
    /// False if its revisions are too far from those of the segment before to be merged with it.
    pub can_follow: bool,
}

/// The placement of a store's values. It is a matter of each member: no change here alters a result
/// or a digest.
pub struct Layout<'a>(pub(crate) &'a mut Mvcc);

impl Layout<'_> {
    /// The size of the store.
    #[must_use]
    pub fn sizes(&self) -> Sizes {
        self.0.sizes()
    }

    /// The segments, oldest first. Those with a value file come before all others.
    #[must_use]
    pub fn segments(&self) -> Vec<SegmentUsage> {
        let history = &self.0.history;
        let usage = |(index, segment): (usize, &Segment)| SegmentUsage {
            file: segment.file().map(|file| file.id()),
            live: history.live_bytes(index) as u64,
            dead: history.dead_bytes(index) as u64,
            can_follow: history.are_close(index.saturating_sub(1), index),
        };
        history.segments().as_slice().iter().enumerate().map(usage).collect()
    }

    /// Pins the segments of `run`, or as many of its first ones as fit into one segment. The run
    /// may not begin after the first segment in memory. End one move before beginning the next.
    #[must_use]
    pub fn begin_move(&mut self, run: Range<usize>) -> Move {
        let history = &mut self.0.history;
        let count = run.clone().take_while(|other| history.are_close(run.start, *other)).count();
        let run = run.start..run.start + count;

        history.reserve(&run);
        Move { segments: history.pin(run.clone()), run }
    }

    /// Replaces the pinned segments by the new file's, or removes them if the move was empty.
    pub fn finish_move(&mut self, moved: &Move, table: Option<KeyTable>) {
        assert_eq!(moved.is_empty(), table.is_none(), "live records are never dropped");
        let history = &mut self.0.history;
        let current = history.pin(moved.run.clone());
        history.replace(moved.run.clone(), table.map(|table| table.segment));

        // Records that have died during the move are in the new file. Compaction visits each record
        // once, so they would otherwise stay for ever.
        for ((segment, before), (_, now)) in moved.segments.iter().zip(&current) {
            if now.bytes != before.bytes {
                let died = (0..segment.len()).filter(|s| now.contains(*s) && !before.contains(*s));
                died.for_each(|row| history.set_dead(segment.at(row)));
            }
        }

        self.cancel_move();
    }

    /// Releases the pinned segments unchanged.
    pub fn cancel_move(&mut self) {
        self.0.history.release();

        // The sweep has skipped the reserved segments, and the others may have new indexes.
        self.0.compaction.restart_sweep();
    }
}

/// A run of segments on its way to a value file. Another thread can write it while entries are
/// applied.
pub struct Move {
    run: Range<usize>,
    segments: Vec<(Segment, Dead)>,
}

/// A value that a move writes to its file.
struct Block<'a> {
    key: &'a [u8],
    /// The record, among the segments of the move.
    at: Location,
    offset: u32,
}

impl Move {
    /// True if all records are dead, so that no file is needed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.segments.iter().all(|(segment, dead)| segment.used() == dead.bytes)
    }

    /// Passes the live values to `write`, which returns the offset of each in the new file. Returns
    /// the key table.
    ///
    /// The values come in the order of their keys, so that a list finds its own side by side. The
    /// table stays in the order of the revisions.
    ///
    /// # Errors
    /// The first error of `write`.
    pub fn write<E>(&self, mut write: impl FnMut(Value<'_>) -> Result<u32, E>) -> Result<Bytes, E> {
        let has_block = |kv: &KvRef<'_>| kv.value.len() > MAX_INLINE;
        let mut blocks = Vec::new();
        for (index, (segment, dead)) in self.segments.iter().enumerate() {
            for row in (0..segment.len()).filter(|row| !dead.contains(*row)) {
                let kv = segment.record(row);
                if has_block(&kv) {
                    blocks.push(Block { key: kv.key, at: Location::new(index, row), offset: 0 });
                }
            }
        }

        blocks.sort_unstable_by_key(|block| (block.key, block.at));
        for block in &mut blocks {
            let (segment, _) = &self.segments[block.at.segment()];
            block.offset = write(segment.record(block.at.row()).value)?;
        }

        blocks.sort_unstable_by_key(|block| block.at);
        let mut offsets = blocks.iter().map(|block| block.offset);
        let mut table = TableWriter::default();
        for (segment, dead) in &self.segments {
            for row in (0..segment.len()).filter(|row| !dead.contains(*row)) {
                let kv = segment.record(row);
                table.push(&kv, if has_block(&kv) { offsets.next() } else { None });
            }
        }

        let mut encoded = Vec::new();
        table.finish(&mut encoded);
        Ok(encoded.into())
    }
}
