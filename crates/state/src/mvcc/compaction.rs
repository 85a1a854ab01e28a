//! Compaction. A compacted revision is unreadable at once; its records are removed in small steps
//! afterwards. Nothing outside of this folder depends on how far that has got.
//!
//! The work has two phases. First each record up to the compacted revision is visited, and the one
//! that it superseded is dead. That costs time for the changes since the last compaction, not for
//! the keys that have stayed as they were. Then segments with many dead records are rewritten:
//! those in memory here, those on disk by a move (`layout`).
//!
//! No readable revision needs a dead record. A read at the compacted revision or later follows a
//! key's changes back and stops, at the latest, at the last one up to the compacted revision, which
//! nothing up to there has superseded. If that is an older tombstone it is removed too, and a read
//! that finds nothing concludes the same: the key did not exist.

use super::history::{History, SEGMENT_BYTES};
use super::index::Index;
use super::view::INDEX_BYTES;
use crate::ids::{ModRevision, Revision};
use crate::outcome::Refusal;

/// The greatest number of segments that one step merges, so that a step is short.
pub(super) const MERGE_SEGMENTS: usize = 8;

/// The compacted revision, and the progress of removing what is older.
pub(super) struct Compaction {
    revision: Revision,
    /// The next record to visit. Starts at the previous compacted revision: a
    /// tombstone exactly at that is kept until the next compaction.
    cursor: ModRevision,
    /// The next segment that may be worth rewriting; `None` if nothing is left to do.
    sweep: Option<usize>,
    /// True once the records up to `revision` have been visited. One revision may have millions, so
    /// they must not be visited again for each segment that is rewritten.
    has_found_dead: bool,
    /// The memory of the tombstones at `revision` that have been visited.
    kept_deletions: u64,
}

impl Default for Compaction {
    fn default() -> Self {
        Self {
            revision: Revision::NEVER_COMPACTED,
            cursor: ModRevision::default(),
            sweep: None,
            has_found_dead: true,
            kept_deletions: 0,
        }
    }
}

impl Compaction {
    /// The state of a store that contains only what a compaction at `revision` retains. The
    /// tombstones among that are still to be counted.
    pub(super) fn done(revision: Revision) -> Self {
        if revision == Revision::NEVER_COMPACTED {
            return Self::default();
        }
        Self::resume(revision, ModRevision { main: revision, sub: 0 })
    }

    /// Continues a compaction whose next record is `cursor`.
    pub(super) fn resume(revision: Revision, cursor: ModRevision) -> Self {
        // The tombstones at `revision` are counted from the first one.
        let cursor = cursor.min(ModRevision { main: revision, sub: 0 });
        Self { revision, cursor, sweep: Some(0), has_found_dead: false, kept_deletions: 0 }
    }

    pub(super) const fn kept_deletions(&self) -> u64 {
        self.kept_deletions
    }

    pub(super) const fn cursor(&self) -> ModRevision {
        self.cursor
    }

    /// Looks at all segments again, after their indexes have changed.
    pub(super) fn restart_sweep(&mut self) {
        self.sweep = self.sweep.map(|_| 0);
    }

    pub(super) const fn revision(&self) -> Revision {
        self.revision
    }

    /// Compacts at `revision`, where `newest` is the newest revision.
    pub(super) fn start(&mut self, revision: Revision, newest: Revision) -> Result<(), Refusal> {
        if revision <= self.revision {
            return Err(Refusal::Compacted);
        }
        if revision > newest {
            return Err(Refusal::FutureRevision);
        }

        // The tombstones that were kept at the previous revision can go now, also if it was not
        // finished.
        let kept = ModRevision { main: self.revision.max(Revision(0)), sub: 0 };
        *self = Self::resume(revision, self.cursor.min(kept));
        Ok(())
    }

    /// True if something is left to remove.
    pub(super) const fn is_running(&self) -> bool {
        self.sweep.is_some()
    }

    /// The number of revisions whose records have yet to be visited.
    pub(super) fn revisions_left(&self) -> u64 {
        if self.sweep.is_none() {
            return 0;
        }
        self.revision.0.saturating_sub(self.cursor.main.0).max(0).unsigned_abs()
    }

    /// One step: visits at most `budget` records, or rewrites segments. Returns whether something
    /// is left to do.
    pub(super) fn step(&mut self, history: &mut History, index: &mut Index, budget: usize) -> bool {
        let Some(sweep) = self.sweep else { return false };
        if !self.has_found_dead && self.find_dead(history, index, budget) {
            return true;
        }

        self.sweep = rewrite_next(history, sweep);
        self.sweep.is_some()
    }

    /// Finds the records that others up to the compacted revision superseded. Returns whether some
    /// are left to visit.
    fn find_dead(&mut self, history: &mut History, index: &mut Index, budget: usize) -> bool {
        let end = self.revision;

        // A clone, so that records can be read while `history` is changed. No segment is replaced
        // within this step.
        let records = history.segments().clone();
        let mut next = records.lower_bound(self.cursor);
        for _ in 0..budget {
            let record = next.map(|location| (location, records.record(location)));
            let Some((location, record)) = record.filter(|(_, kv)| kv.mod_revision <= end) else {
                // The next compaction begins with the tombstones at this revision.
                self.cursor = ModRevision { main: end, sub: 0 };
                self.has_found_dead = true;
                return false;
            };

            if let Some(previous) = record.previous {
                history.set_dead(previous);
            }

            // A tombstone exactly at the compacted revision stays. A watch may start at that
            // revision and would otherwise miss the deletion without being told.
            if record.tombstone
                && (record.mod_revision < end || basics::planted("tombstone-dropped"))
            {
                remove_tombstone(history, index, record.key, record.at());
            }
            if record.tombstone && record.mod_revision == end {
                let bytes = records.as_slice()[location.segment()].size_of(location.row());
                self.kept_deletions += bytes as u64 + INDEX_BYTES;
            }

            self.cursor = record.at().successor();
            next = records.after(location);
        }
        true
    }
}

fn remove_tombstone(history: &mut History, index: &mut Index, key: &[u8], tombstone: ModRevision) {
    let records = history.segments();

    // If the key has been created again, the index refers to that newer version and must keep it.
    if index.get(key, records).is_some_and(|newest| newest.at == tombstone) {
        index.remove(key, records);
    }
    history.set_dead(tombstone);
}

/// Rewrites the next segments with many dead records, from segment `from` on. Returns where to
/// continue.
fn rewrite_next(history: &mut History, from: usize) -> Option<usize> {
    let rewritable = history.rewritable();
    let from = from.max(rewritable.start);
    let sealed = rewritable.end;
    let first = (from..sealed).find(|segment| is_sparse(history, *segment))?;

    // Neighbours that are sparse or small are merged in, so that compactions do not leave ever more
    // small segments.
    let mut live = history.live_bytes(first);
    let mut end = first + 1;
    while end < sealed && end - first < MERGE_SEGMENTS && history.are_close(first, end) {
        let more = history.live_bytes(end);
        let joins = is_sparse(history, end) || more < SEGMENT_BYTES / 4;
        if !joins || live + more > SEGMENT_BYTES {
            break;
        }
        live += more;
        end += 1;
    }

    history.rewrite(first, end);
    Some(first)
}

/// True if at least a quarter of a segment is dead, so that at most three bytes are copied to free
/// one.
fn is_sparse(history: &History, segment: usize) -> bool {
    let dead = history.dead_bytes(segment);
    dead > 0 && dead * 3 >= history.live_bytes(segment)
}
