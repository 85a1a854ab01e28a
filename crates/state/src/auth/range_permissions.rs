//! The permissions of all roles of a user, merged into disjoint ranges, so that a check is a binary
//! search.

use bytes::Bytes;

use crate::command::Permission;
use crate::range::KeyRange;

/// The ranges that a user may read and write.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct RangePermissions {
    read: Intervals,
    write: Intervals,
    /// The sum of [`memory_when_merged`].
    pub(super) memory: u64,
}

/// The most memory that a permission takes in each user who has it.
pub(super) fn memory_when_merged(permission: &Permission) -> u64 {
    // The end of a single key is a copy of it. All other bytes are shared with the role.
    let range = &permission.range;
    let copied = if range.is_point() { range.key.len() + 1 } else { 0 };
    2 * (size_of::<Interval>() + copied) as u64
}

impl RangePermissions {
    pub(super) fn merge<'a>(permissions: impl Iterator<Item = &'a Permission> + Clone) -> Self {
        let memory = permissions.clone().map(memory_when_merged).sum();
        let read = permissions.clone().filter(|permission| permission.kind.reads());
        let write = permissions.filter(|permission| permission.kind.writes());
        Self { read: Intervals::merge(read), write: Intervals::merge(write), memory }
    }

    pub(super) fn may_read(&self, key: &[u8], range_end: &[u8]) -> bool {
        self.read.cover(key, range_end)
    }

    pub(super) fn may_write(&self, key: &[u8], range_end: &[u8]) -> bool {
        self.write.cover(key, range_end)
    }
}

/// A half-open interval; without an end it has no upper bound.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Interval {
    begin: Bytes,
    end: Option<Bytes>,
}

/// Sorted intervals that neither overlap nor touch.
#[derive(Debug, Default, PartialEq, Eq)]
struct Intervals(Vec<Interval>);

impl Intervals {
    fn merge<'a>(permissions: impl Iterator<Item = &'a Permission>) -> Self {
        let mut all: Vec<_> = permissions.map(|permission| interval(&permission.range)).collect();
        all.sort_by(|a, b| a.begin.cmp(&b.begin));
        let mut merged: Vec<Interval> = Vec::with_capacity(all.len());
        for next in all {
            match merged.last_mut() {
                Some(last) if last.end.as_ref().is_none_or(|end| next.begin <= *end) => {
                    last.end = match (last.end.take(), next.end) {
                        (Some(a), Some(b)) => Some(a.max(b)),
                        _ => None,
                    };
                }
                _ => merged.push(next),
            }
        }
        Self(merged)
    }

    /// True if one interval contains the whole range. For an empty range it is enough to contain
    /// its key.
    fn cover(&self, key: &[u8], range_end: &[u8]) -> bool {
        let after = self.0.partition_point(|interval| *interval.begin <= *key);
        let Some(interval) = after.checked_sub(1).map(|at| &self.0[at]) else { return false };
        let Some(end) = &interval.end else { return true };
        let is_open = *range_end == *b"\0";
        *key < **end && !is_open && *range_end <= **end
    }
}

fn interval(range: &KeyRange) -> Interval {
    let begin = range.key.clone();
    let end = if range.is_open() {
        None
    } else if range.is_point() {
        Some([&range.key, &b"\0"[..]].concat().into())
    } else {
        Some(range.range_end.clone())
    };
    Interval { begin, end }
}
