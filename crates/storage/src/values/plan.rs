//! Decides how much stays in memory and which segments move next. No I/O.
//!
//! The keys always stay in memory. What the limit leaves beside them and the program is *spare*.
//! Values move to disk when they take a quarter of it, if not sooner, and writes are held back when
//! they take half. The gap lets a move run without delaying anybody.
//!
//! A store that shares its process has a [`MemoryBudget`] instead of a limit. That decides whether
//! the keys may grow, and lends the memory for values.

use std::ops::Range;

use basics::settings::PROGRAM_MEMORY;
use budget::{MEMBER_BYTES, MemoryBudget};
use state::{SegmentUsage, Sizes};

use super::options::ValueOptions;
use super::shares::MIN_SPARE;

const MIB: u64 = 1 << 20;
/// A larger file would take too long to rewrite.
const MAX_FILE: u64 = 64 * MIB;
/// A store with a budget keeps this much of its values in memory, however little it can borrow.
const MIN_KEPT: u64 = MIB / 4;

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
    /// The bytes of them at which writes are held back.
    most_recent: Option<u64>,
    /// The keys leave too little memory for values.
    is_crowded: bool,
    /// They would even without the deletions that a compaction has kept. Those go with the next
    /// compaction, which needs a later revision. If they counted, the write that makes one would
    /// be refused, and an emptied store would stay full for ever.
    is_full: bool,
}

/// The values that a store with a budget does not have to borrow memory for. A large store keeps
/// more, or it would be cut into thousands of small files.
pub(super) fn kept_values(sizes: Sizes) -> u64 {
    (sizes.allocated / 128).clamp(MIN_KEPT, 2 * MAX_FILE)
}

/// The memory that a store takes from its budget.
pub(super) fn footprint(sizes: Sizes) -> u64 {
    MEMBER_BYTES + sizes.keys + kept_values(sizes).min(sizes.movable + sizes.on_disk)
}

/// True if there is memory for `bytes` more beside `keys`.
#[inline]
pub fn keys_may_grow(
    options: &ValueOptions,
    budget: Option<&MemoryBudget>,
    keys: u64,
    bytes: u64,
) -> bool {
    match (budget, options.memory_limit) {
        _ if basics::planted("keys-pass-limit") => true,
        (Some(budget), _) => budget.may_grow(bytes),
        (None, Some(limit)) => PROGRAM_MEMORY + keys + bytes + MIN_SPARE <= limit,
        (None, None) => true,
    }
}

impl Budget {
    pub(super) fn new(options: &ValueOptions, budget: Option<&MemoryBudget>, sizes: Sizes) -> Self {
        let spare = |limit: u64| limit.saturating_sub(PROGRAM_MEMORY + sizes.keys).max(MIN_SPARE);
        let allowed = match budget {
            Some(budget) => Some(kept_values(sizes) + budget.value_share()),
            None => options.memory_limit.map(|limit| spare(limit) / 4),
        };
        // A file holds half of this, so growing with the store keeps the number of files low.
        let wanted = (sizes.allocated / 64).clamp(16 * MIB, 2 * MAX_FILE);
        let recent = options.recent_bytes.unwrap_or(wanted.min(allowed.unwrap_or(wanted)));

        let lasting = sizes.keys.saturating_sub(sizes.kept_deletions);
        let is_full = !keys_may_grow(options, budget, lasting, 0);
        let is_crowded = match budget {
            Some(budget) => is_full || footprint(sizes) > budget.limit() / 4 * 3,
            None => !keys_may_grow(options, None, sizes.keys, 0),
        };
        let most_recent = options.memory_limit.and(allowed).map(|allowed| 2 * allowed);
        Self { sizes, recent, most_recent, is_crowded, is_full }
    }

    /// True if the keys, with the deletions that a compaction has kept, leave too little memory.
    pub(super) const fn is_crowded(&self) -> bool {
        self.is_crowded
    }

    /// The bytes that are due to move to disk.
    pub(super) const fn excess(&self) -> u64 {
        self.sizes.movable.saturating_sub(self.recent)
    }

    /// True if the values have used up their half of the spare memory. The other half is for those
    /// that a checkpoint or a reader has pinned.
    pub(super) fn is_exhausted(&self) -> bool {
        self.most_recent.is_some_and(|most| self.sizes.movable > most)
    }

    /// `is_failing` tells that no value file can be written, so that waiting would not help.
    pub(super) fn pressure(&self, is_failing: bool) -> Pressure {
        if self.is_full {
            Pressure::TooManyKeys
        } else if !self.is_exhausted() {
            Pressure::None
        } else if is_failing {
            Pressure::FailingDisk
        } else {
            Pressure::SlowDisk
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_slows_writes_down_before_it_refuses_them() {
        let options = ValueOptions { memory_limit: Some(132 * MIB), ..ValueOptions::default() };
        let budget = |keys, movable| {
            Budget::new(
                &options,
                None,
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
        assert_eq!(
            Budget::new(&ValueOptions::default(), None, huge).pressure(true),
            Pressure::None
        );
    }

    #[test]
    fn a_sparse_file_is_rewritten_with_its_small_neighbours() {
        let options = ValueOptions { recent_bytes: Some(200), ..ValueOptions::default() };
        let budget = Budget::new(&options, None, Sizes::default());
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
