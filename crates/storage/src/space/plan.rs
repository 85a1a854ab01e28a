//! Decides how much disk space to hold back, and which steps free space with the least room. No
//! I/O.

use std::ops::Range;

use journal::file::Needs;
use state::{SegmentUsage, Sizes};

const MIB: u64 = 1 << 20;
/// A step that frees less than this is not worth the space that it needs meanwhile.
const MIN_GAIN: u64 = 64 << 10;

/// About the most that a checkpoint of this state takes. An incremental one has the values in
/// memory and the index.
pub(crate) const fn checkpoint_bytes(sizes: Sizes, is_incremental: bool) -> u64 {
    if is_incremental { sizes.movable + sizes.keys } else { sizes.in_use }
}

/// The reserve for a store whose next checkpoint takes at most `checkpoint` bytes. The margin is
/// for leases, users, the writes that are under way when the disk fills, and the tombstones of the
/// deletes that follow.
pub(crate) const fn needs(checkpoint: u64, largest_value_file: u64) -> Needs {
    Needs {
        checkpoint: checkpoint + checkpoint / 4 + MIB,
        expected_checkpoint: checkpoint,
        value_file: largest_value_file,
    }
}

/// The reserve to ask for, so that it need not grow with every write.
pub(super) fn with_slack(needs: Needs) -> Needs {
    Needs { checkpoint: needs.checkpoint + (needs.checkpoint / 8).max(MIB), ..needs }
}

/// True if a reserve of `held` is too small for `needs`, or so large that it wastes space.
pub(super) fn should_resize(held: Needs, needs: Needs) -> bool {
    let is_off = |held: u64, needed: u64| held < needed || held > 2 * needed + MIB;
    is_off(held.checkpoint, needs.checkpoint) || is_off(held.value_file, needs.value_file)
}

/// What a checkpoint on a full disk would cost and what it would free, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Trade {
    pub(crate) next_checkpoint: u64,
    pub(crate) last_checkpoint: u64,
    /// The value files that only the last checkpoint needs.
    pub(crate) replaced: u64,
    /// The entries since the last checkpoint, if they reach back into a segment that is no longer
    /// written.
    pub(crate) journal: Option<u64>,
    /// The journal writes to a piece of the reserve, and gets its next one by trimming.
    pub(crate) journal_is_small: bool,
}

impl Trade {
    /// True if the checkpoint is worth its piece of the reserve: it lets value files go, gives the
    /// journal its next piece, or frees clearly more than it takes.
    pub(crate) fn pays(self) -> bool {
        if basics::planted("full-disk-no-checkpoint") {
            return false;
        }
        let freed = self.last_checkpoint + self.journal.unwrap_or(0);
        self.replaced > 0
            || (self.journal.is_some() && self.journal_is_small)
            || freed >= self.next_checkpoint + MIN_GAIN
    }
}

/// The first run of value files without a live record. Dropping them writes nothing.
pub(crate) fn dead_files(segments: &[SegmentUsage]) -> Option<Range<usize>> {
    let is_dead = |segment: &SegmentUsage| segment.file.is_some() && segment.live == 0;
    let first = segments.iter().position(is_dead)?;
    Some(first..first + segments[first..].iter().take_while(|segment| is_dead(segment)).count())
}

/// The `usable` file whose rewrite frees the most for what it copies. On a full disk a sixteenth is
/// enough.
pub(crate) fn sparsest_file(
    segments: &[SegmentUsage],
    usable: impl Fn(u64) -> bool,
) -> Option<Range<usize>> {
    let pays = |segment: &SegmentUsage| {
        // A quarter is dead, as for any rewrite, or a sixteenth if that is enough bytes.
        let is_sparse = segment.dead * 3 >= segment.live
            || (segment.dead * 15 >= segment.live && segment.dead >= MIN_GAIN);
        is_sparse && segment.dead > 0 && segment.file.is_some_and(&usable)
    };
    let candidates = segments.iter().enumerate().filter(|(_, segment)| pays(segment));
    let (index, _) = candidates.min_by_key(|(_, segment)| segment.live * 1024 / segment.dead)?;
    Some(index..index + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn space_is_freed_in_the_order_of_the_room_that_it_takes() {
        let usage = |(id, (live, dead)): (u64, (u64, u64))| SegmentUsage {
            file: (id < 6).then_some(id),
            live: live * MIB,
            dead: dead * MIB,
            can_follow: true,
        };
        let sizes = [(31, 1), (28, 4), (0, 8), (0, 8), (2, 6), (0, 8), (0, 1)];
        let segments: Vec<_> = (0..).zip(sizes).map(usage).collect();

        assert_eq!(dead_files(&segments), Some(2..4));
        assert_eq!(dead_files(&segments[6..]), None, "a segment in memory is no file");
        assert_eq!(sparsest_file(&segments, |id| [0, 1, 4].contains(&id)), Some(4..5));
        assert_eq!(sparsest_file(&segments, |id| id < 2), Some(1..2));
        assert_eq!(sparsest_file(&segments, |id| id < 1), None);
    }

    #[test]
    fn a_checkpoint_that_frees_nothing_leaves_the_reserve_alone() {
        let even = Trade { next_checkpoint: 9 * MIB, last_checkpoint: 9 * MIB, ..Trade::default() };
        assert!(!even.pays());
        assert!(!Trade { journal_is_small: true, ..even }.pays());

        assert!(Trade { next_checkpoint: MIB, ..even }.pays());
        assert!(Trade { replaced: 1, ..even }.pays());
        assert!(Trade { journal: Some(MIB), ..even }.pays());
        assert!(Trade { journal: Some(0), journal_is_small: true, ..even }.pays());
    }
}
