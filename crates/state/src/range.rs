//! Key ranges, and the parameters of a range request.

use bytes::Bytes;

use crate::ids::Revision;

/// A key or a range of keys in etcd's notation. An empty `range_end` means the single key, `"\0"`
/// means all keys from `key` on, anything else is an exclusive end. If the end is not above the
/// key, the range is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyRange {
    /// The first key; `"\0"` with the `range_end` `"\0"` means every key.
    pub key: Bytes,
    /// The end.
    pub range_end: Bytes,
}

impl KeyRange {
    /// A single key.
    #[must_use]
    pub const fn point(key: Bytes) -> Self {
        Self { key, range_end: Bytes::new() }
    }

    /// Every key.
    #[must_use]
    pub const fn everything() -> Self {
        Self { key: Bytes::from_static(b"\0"), range_end: Bytes::from_static(b"\0") }
    }

    /// True if this is a single key.
    #[must_use]
    pub fn is_point(&self) -> bool {
        self.range_end.is_empty()
    }

    /// True if the range has no upper bound.
    #[must_use]
    pub fn is_open(&self) -> bool {
        *self.range_end == *b"\0"
    }

    /// A copy with its own memory, which does not keep a larger buffer alive.
    pub(crate) fn detached(&self) -> Self {
        let copy = |bytes: &Bytes| Bytes::copy_from_slice(bytes);
        Self { key: copy(&self.key), range_end: copy(&self.range_end) }
    }

    /// The same keys as `ranges`, none of which is a single key, in ranges that are sorted and do
    /// not overlap.
    #[must_use]
    pub fn union(mut ranges: Vec<Self>) -> Vec<Self> {
        ranges.retain(|range| range.is_open() || range.key < range.range_end);
        ranges.sort_unstable();
        ranges.dedup_by(|next, merged| {
            let overlaps = merged.contains(&next.key);
            if overlaps
                && !merged.is_open()
                && (next.is_open() || next.range_end > merged.range_end)
            {
                merged.range_end = next.range_end.clone();
            }
            overlaps
        });
        ranges
    }

    /// True if the range contains `key`.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        if self.is_point() {
            return *key == *self.key;
        }
        *self.key <= *key && (self.is_open() || *key < *self.range_end)
    }
}

/// etcd's `RangeRequest`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeQuery {
    /// The keys.
    pub range: KeyRange,
    /// The revision to read at; 0 is the newest. Kept as requested, because etcd treats negative
    /// numbers differently inside a transaction.
    pub revision: Revision,
    /// The greatest number of keys to return; 0 or less means no limit.
    pub limit: i64,
    /// The order of the keys.
    pub sort: Sort,
    /// Return keys without their values.
    pub keys_only: bool,
    /// Return only the number of keys.
    pub count_only: bool,
    /// Leave out keys with a lower mod revision; 0 is no bound.
    pub min_mod_revision: Revision,
    /// Leave out keys with a higher mod revision; 0 is no bound.
    pub max_mod_revision: Revision,
    /// Leave out keys with a lower create revision; 0 is no bound.
    pub min_create_revision: Revision,
    /// Leave out keys with a higher create revision; 0 is no bound.
    pub max_create_revision: Revision,
}

impl RangeQuery {
    /// True if keys are left out because of their revisions.
    #[must_use]
    pub const fn has_filters(&self) -> bool {
        self.min_mod_revision.0 != 0
            || self.max_mod_revision.0 != 0
            || self.min_create_revision.0 != 0
            || self.max_create_revision.0 != 0
    }

    /// The greatest number of keys to return.
    pub(crate) fn most_keys(&self) -> usize {
        usize::try_from(self.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX)
    }
}

/// The order of a range's keys. As in etcd, `SortOrder::None` with a target other than the key
/// sorts ascending, but only after the limit was applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sort {
    /// The direction.
    pub order: SortOrder,
    /// The field to sort by.
    pub target: SortTarget,
}

/// The direction of a sort.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SortOrder {
    /// Not sorted.
    #[default]
    None,
    /// Smallest first.
    Ascend,
    /// Greatest first.
    Descend,
}

/// The field to sort by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SortTarget {
    /// The key.
    #[default]
    Key,
    /// The version.
    Version,
    /// The create revision.
    Create,
    /// The mod revision.
    Mod,
    /// The value.
    Value,
}
