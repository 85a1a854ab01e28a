//! A set of key intervals, for the rule that a transaction must not put a key that it deletes.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use crate::range::KeyRange;

/// Disjoint intervals `[begin, end)`: a key is found with one look-up in an ordered map.
#[derive(Default)]
pub(crate) struct Intervals {
    ends: BTreeMap<Bytes, Bytes>,
}

impl Intervals {
    /// Adds a range. As in etcd, an end of `"\0"` is not treated as "no end" here: such a range is
    /// empty, so a transaction may put a key that it deletes by an open range.
    pub(crate) fn insert(&mut self, range: &KeyRange) {
        let end = if range.is_point() { after(&range.key) } else { range.range_end.clone() };
        self.insert_bounds(range.key.clone(), end);
    }

    fn insert_bounds(&mut self, mut begin: Bytes, mut end: Bytes) {
        if begin >= end {
            return;
        }
        // Merge the intervals that overlap or touch the new one.
        while let Some((other, other_end)) = self.at_or_before(&end) {
            if other_end < begin {
                break;
            }
            self.ends.remove(&other);
            begin = begin.min(other);
            end = end.max(other_end);
        }
        self.ends.insert(begin, end);
    }

    /// Adds all intervals of `others`.
    pub(crate) fn append(&mut self, others: Self) {
        for (begin, end) in others.ends {
            self.insert_bounds(begin, end);
        }
    }

    /// True if an interval contains `key`.
    pub(crate) fn contains(&self, key: &Bytes) -> bool {
        self.at_or_before(key).is_some_and(|(_, end)| *key < end)
    }

    fn at_or_before(&self, key: &Bytes) -> Option<(Bytes, Bytes)> {
        let upto = (Bound::Unbounded, Bound::Included(key));
        let (begin, end) = self.ends.range::<Bytes, _>(upto).next_back()?;
        Some((begin.clone(), end.clone()))
    }
}

fn after(key: &[u8]) -> Bytes {
    [key, b"\0"].concat().into()
}
