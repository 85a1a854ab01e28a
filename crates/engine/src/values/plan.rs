//! Decides how much stays in memory and which segments move next. No I/O.
//!
//! The keys always stay in memory. What the limit leaves beside them and the program is *spare*.
//! Values move to disk when they take a quarter of it, if not sooner, and writes are held back when
//! they take half. The gap lets a move run without delaying anybody.

use std::ops::Range;

use state::{SegmentUsage, Sizes};

use super::options::ValueOptions;
use super::shares::{MIN_SPARE, RESERVE};

const MIB: u64 = 1 << 20;
/// A larger file would take too long to rewrite.
const MAX_FILE: u64 = 64 * MIB;
/// An engine in a pool keeps this much in memory however small its share is: one segment.
pub(super) const MIN_POOLED: u64 = MIB;

/// The effect of the memory limit on requests that add data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pressure {
    /// They pass.
    #[default]
    None,
    /// They wait until the disk has caught up.
    SlowDisk,
    /// They are refused, because no value file can be written.
    FailingDisk,
    /// They are refused, because the keys alone fill the limit.
    TooManyKeys,
}

/// The placement of a member's data, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ValueStatus {
    /// The values in value files.
    pub on_disk: u64,
    /// The value files that a new member has yet to fetch from the shared checkpoint.
    pub awaited: u64,
    /// The records with their values in memory.
    pub in_memory: u64,
    /// The part of those that is due to move to disk.
    pub to_move: u64,
    /// The memory of the other keys and of the index.
    pub keys: u64,
    /// True while value files are rewritten without their dead values.
    pub rewriting: bool,
    /// The effect of the memory limit.
    pub pressure: Pressure,
}

/// The shares of memory at one size of the store.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    sizes: Sizes,
    /// The bytes of recent records that stay in memory.
    recent: u64,
    limit: Option<u64>,
    /// The memory that the limit leaves for values.
    spare: Option<u64>,
}

impl Budget {
    pub(super) fn new(options: &ValueOptions, sizes: Sizes) -> Self {
        let spare = options.memory_limit.map(|limit| limit.saturating_sub(RESERVE + sizes.keys));
        // A file holds half of this, so growing with the store keeps the number of files low.
        let wanted = (sizes.allocated / 64).clamp(16 * MIB, 2 * MAX_FILE);
        let allowed = spare.map_or(wanted, |spare| spare.max(MIN_SPARE) / 4);
        let recent = options.recent_bytes.unwrap_or(wanted.min(allowed));
        Self { sizes, recent, limit: options.memory_limit, spare }
    }

    /// Limits the values in memory to a `share` of a pool. A large store keeps more, or it would be
    /// cut into thousands of small files.
    pub(super) fn within(self, share: u64) -> Self {
        let allowed = share.max(MIN_POOLED).max(self.sizes.allocated / 64);
        Self { recent: self.recent.min(allowed), ..self }
    }

    /// True if the keys leave too little memory for values.
    fn is_crowded(&self) -> bool {
        self.spare.is_some_and(|spare| spare < MIN_SPARE)
    }

    /// The bytes that are due to move to disk.
    pub(super) const fn excess(&self) -> u64 {
        self.sizes.movable.saturating_sub(self.recent)
    }

    /// True if the values have used up their half of the spare memory. The other half is for those
    /// that a checkpoint or a reader has pinned.
    pub(super) fn is_exhausted(&self) -> bool {
        self.spare.is_some_and(|spare| self.sizes.movable > spare.max(MIN_SPARE) / 2)
    }

    /// `is_failing` tells that no value file can be written, so that waiting would not help.
    pub(super) fn pressure(&self, is_failing: bool) -> Pressure {
        // Deletions at the compacted revision go with the next compaction, which needs a later
        // revision. If they counted, the write that makes one would be refused, and an emptied
        // store would stay full for ever.
        let keys = self.sizes.keys.saturating_sub(self.sizes.kept_deletions);
        let keys = if basics::planted("keys-pass-limit") { 0 } else { keys };
        match self.limit {
            Some(limit) if RESERVE + keys + MIN_SPARE > limit => Pressure::TooManyKeys,
            _ if !self.is_exhausted() => Pressure::None,
            _ if is_failing => Pressure::FailingDisk,
            _ => Pressure::SlowDisk,
        }
    }

    /// The live bytes that a new file should have.
    fn file_bytes(&self) -> u64 {
        (self.recent / 2).min(MAX_FILE)
    }

    /// The oldest segments in memory that fill one file.
    pub(super) fn oldest_in_memory(&self, segments: &[SegmentUsage]) -> Range<usize> {
        // Values move oldest first, so the segments with files come before all others.
        let first = segments.partition_point(|segment| segment.file.is_some());
        self.extend(segments, first, |_| true)
    }

    /// The first file that is sparse or `outdated`, with neighbours that are worth merging into it.
    /// Only `usable` files count.
    pub(super) fn files_to_rewrite(
        &self,
        segments: &[SegmentUsage],
        usable: impl Fn(u64) -> bool,
        outdated: impl Fn(u64) -> bool,
    ) -> Option<Range<usize>> {
        // With a quarter dead, at most three bytes are copied to free one. When the keys fill the
        // memory limit, the key of every dead record is worth a rewrite.
        let is_sparse = |segment: &SegmentUsage| {
            segment.dead * 3 >= segment.live || (segment.dead > 0 && self.is_crowded())
        };
        let is_due = |segment: &SegmentUsage| {
            segment.file.is_some_and(|id| usable(id) && (is_sparse(segment) || outdated(id)))
        };
        let is_small = |segment: &SegmentUsage| {
            segment.file.is_some_and(&usable) && segment.live < self.file_bytes() / 4
        };
        let joins = |segment: &SegmentUsage| is_due(segment) || is_small(segment);

        let first = segments.iter().position(is_due)?;
        let run = self.extend(segments, first, joins);

        // Without the file before it, each compaction could leave one more small file behind.
        let before = first
            .checked_sub(1)
            .filter(|before| is_small(&segments[*before]) && segments[first].can_follow);
        Some(before.unwrap_or(first)..run.end)
    }

    /// The run from `first` on, as long as segments join and fit into one file.
    fn extend(
        &self,
        segments: &[SegmentUsage],
        first: usize,
        joins: impl Fn(&SegmentUsage) -> bool,
    ) -> Range<usize> {
        let mut live = segments[first].live;
        let fits = |segment: &&SegmentUsage| {
            live += segment.live;
            joins(segment) && live <= self.file_bytes()
        };
        first..first + 1 + segments[first + 1..].iter().take_while(fits).count()
    }
}

/// True if the keys, with the deletions that a compaction has kept, leave too little of the memory
/// limit for values.
pub(crate) fn keys_fill_limit(options: &ValueOptions, sizes: Sizes) -> bool {
    Budget::new(options, sizes).is_crowded()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_slows_writes_down_before_it_refuses_them() {
        let options = ValueOptions { memory_limit: Some(132 * MIB), ..ValueOptions::default() };
        let budget = |keys, movable| {
            Budget::new(
                &options,
                Sizes { keys: keys * MIB, movable: movable * MIB, ..Sizes::default() },
            )
        };
        assert_eq!((budget(20, 16).excess(), budget(20, 17).excess()), (0, MIB));
        assert_eq!((budget(60, 10).excess(), budget(60, 11).excess()), (0, MIB));
        assert_eq!(budget(20, 40).pressure(true), Pressure::None);
        assert_eq!(budget(20, 41).pressure(false), Pressure::SlowDisk);
        assert_eq!(budget(20, 41).pressure(true), Pressure::FailingDisk);
        assert_eq!(budget(85, 0).pressure(false), Pressure::TooManyKeys);
        let huge = Sizes { keys: 1 << 40, movable: 1 << 40, ..Sizes::default() };
        assert_eq!(Budget::new(&ValueOptions::default(), huge).pressure(true), Pressure::None);
    }

    #[test]
    fn a_sparse_file_is_rewritten_with_its_small_neighbours() {
        let options = ValueOptions { recent_bytes: Some(200), ..ValueOptions::default() };
        let budget = Budget::new(&options, Sizes::default());
        let usage = |(id, (live, dead))| SegmentUsage {
            file: (id < 5).then_some(id),
            live,
            dead,
            can_follow: true,
        };
        let sizes = [(80, 20), (10, 0), (50, 50), (10, 0), (60, 40), (60, 90), (30, 0), (30, 0)];
        let mut segments: Vec<_> = (0..).zip(sizes).map(usage).collect();
        assert_eq!(budget.oldest_in_memory(&segments), 5..7);
        assert_eq!(budget.files_to_rewrite(&segments, |_| true, |_| false), Some(1..4));
        assert_eq!(budget.files_to_rewrite(&segments, |id| id != 2, |_| false), Some(3..5));
        assert_eq!(budget.files_to_rewrite(&segments, |_| true, |id| id == 0), Some(0..2));
        assert_eq!(budget.files_to_rewrite(&segments, |id| id < 2, |_| false), None);
        segments[2].can_follow = false;
        assert_eq!(budget.files_to_rewrite(&segments, |_| true, |_| false), Some(2..4));
    }
}
