//! Sorts records by a field without keeping their values in memory.
//!
//! Each record gets a *rank* of 16 bytes, and the ranks are sorted. A number is its own rank. The
//! rank of a value says where it first differs from one *pivot* value, in which direction, and
//! which bytes follow. Values with equal ranks are ranked again among themselves, against a new
//! pivot. So a value is usually read once, however long a prefix the values share, and equal values
//! are never read twice.

use std::cmp::Ordering;
use std::ops::Range;

use super::index::common_prefix;
use super::record::KvRef;
use super::turn::{Pause, Turn};
use super::versions::Versions;
use crate::ids::ModRevision;
use crate::range::{Sort, SortOrder, SortTarget};

/// The bytes after the first difference that a rank has. Its last byte counts them, and is one more
/// if others follow.
const RANK_BYTES: usize = 7;
/// The rank of the values that equal the pivot. Smaller ones are below it, greater ones above.
const PIVOT: Rank = Rank { coarse: 1 << 63, bytes: 0 };

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// The number, or where and in which direction the value leaves the pivot.
    coarse: u64,
    /// The bytes of the value from there on; see [`RANK_BYTES`].
    bytes: u64,
}

impl Rank {
    fn of_number(number: i64) -> Self {
        Self { coarse: number.cast_unsigned() ^ (1 << 63), bytes: 0 }
    }

    fn of_value(value: &[u8], pivot: &[u8]) -> Self {
        let shared = common_prefix(value, pivot);
        let rest = &value[shared..];
        // The earlier a value differs from the pivot, the further from it it is.
        let coarse = match rest.first().cmp(&pivot.get(shared)) {
            Ordering::Less => shared as u64,
            Ordering::Equal => return PIVOT,
            Ordering::Greater => u64::MAX - shared as u64,
        };

        let mut bytes = [0; RANK_BYTES + 1];
        let known = rest.len().min(RANK_BYTES);
        bytes[..known].copy_from_slice(&rest[..known]);
        bytes[RANK_BYTES] = rest.len().min(RANK_BYTES + 1) as u8;
        Self { coarse, bytes: u64::from_be_bytes(bytes) }
    }

    /// True if values with this rank may still differ.
    const fn is_partial(self) -> bool {
        self.bytes as u8 as usize > RANK_BYTES
    }
}

/// A record that is being sorted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ranked {
    pub(super) at: ModRevision,
    /// Grows with the key. Records with equal fields keep the order of their keys, in both
    /// directions.
    sequence: u32,
    rank: Rank,
}

impl Ranked {
    pub(super) fn new(at: ModRevision, sequence: u32) -> Self {
        Self { at, sequence, rank: Rank::default() }
    }
}

/// The field of a record if the target is a number.
pub(super) const fn number(kv: &KvRef<'_>, target: SortTarget) -> Option<i64> {
    match target {
        SortTarget::Version => Some(kv.version),
        SortTarget::Create => Some(kv.create_revision.0),
        SortTarget::Mod => Some(kv.mod_revision.0),
        SortTarget::Key | SortTarget::Value => None,
    }
}

/// Turns an ascending comparison into one for `sort`.
pub(super) fn directed(ascending: Ordering, sort: Sort) -> Ordering {
    if sort.order == SortOrder::Descend { ascending.reverse() } else { ascending }
}

/// A sort in progress. Only its first `wanted` records end up in their places.
#[derive(Debug)]
pub(super) struct Ranking {
    sort: Sort,
    wanted: usize,
    /// The runs of records whose order is still open. The last one is being ranked.
    open: Vec<Range<usize>>,
    /// The number of that run's records that have their rank.
    ranked: usize,
}

impl Ranking {
    pub(super) fn new(sort: Sort, records: usize, wanted: usize) -> Self {
        let all = (records > 1).then_some(0..records);
        Self { sort, wanted, open: all.into_iter().collect(), ranked: 0 }
    }

    /// Goes on sorting `records`, which must be the same in each call.
    pub(super) fn finish(
        &mut self,
        records: &mut [Ranked],
        versions: &Versions,
        turn: &mut Turn,
    ) -> Result<(), Pause> {
        while let Some(run) = self.open.last().cloned() {
            let tied = &mut records[run.clone()];
            self.rank(tied, versions, turn)?;

            // Sorting cannot be interrupted, so a short turn leaves a long run to a long turn.
            turn.spend_within_step(tied.len())?;
            let sort = self.sort;
            tied.sort_unstable_by(|one, other| {
                directed(one.rank.cmp(&other.rank), sort).then(one.sequence.cmp(&other.sequence))
            });
            self.open.pop();
            self.ranked = 0;

            let mut start = run.start;
            for equal in tied.chunk_by(|one, other| one.rank == other.rank) {
                if equal.len() > 1 && equal[0].rank.is_partial() && start < self.wanted {
                    self.open.push(start..start + equal.len());
                }
                start += equal.len();
            }
        }
        Ok(())
    }

    /// Gives each record of a run its rank. The pivot is read again in each turn, so that a pause
    /// holds no value.
    fn rank(
        &mut self,
        run: &mut [Ranked],
        versions: &Versions,
        turn: &mut Turn,
    ) -> Result<(), Pause> {
        if self.ranked == run.len() {
            return Ok(());
        }
        let history = &versions.history;
        let pivot = match self.sort.target {
            SortTarget::Value => turn.read(&history.indexed(run[run.len() / 2].at))?,
            _ => Vec::new().into(),
        };

        for record in &mut run[self.ranked..] {
            let kv = history.indexed(record.at);
            record.rank = match number(&kv, self.sort.target) {
                Some(number) => Rank::of_number(number),
                None => Rank::of_value(&turn.read(&kv)?, &pivot),
            };
            self.ranked += 1;
            turn.spend(1)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::Rank;

    proptest! {
        #[test]
        fn ranks_never_contradict_their_values(
            one in vec(0u8..2, 0..12),
            other in vec(0u8..2, 0..12),
            pivot in vec(0u8..2, 0..12),
        ) {
            let rank = Rank::of_value(&one, &pivot);
            let order = rank.cmp(&Rank::of_value(&other, &pivot));
            if order.is_ne() || !rank.is_partial() {
                prop_assert_eq!(order, one.cmp(&other));
            }
        }
    }
}
