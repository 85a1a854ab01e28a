//! Finds the watchers of a key. Watchers of the same range form a group; single keys are in a map
//! and ranges in an interval tree. The hub indexes all synced watchers, and each stream its
//! unsynced ones.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use slab::Slab;
use state::{KeyRange, KvRef, Revision, View};

use super::batch::{Batch, Changes, size_of_event};
use super::intervals::IntervalTree;
use super::watcher::{Watcher, WatcherHandle};
use crate::held_views::HeldView;

/// The position of a watcher in an index. Can change when another watcher leaves its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct IndexPosition {
    group: u32,
    offset: u32,
}

#[derive(Debug)]
struct Group {
    range: KeyRange,
    watchers: Vec<Watcher>,
    /// The number of watchers with `prev_kv`.
    want_previous: usize,
    /// Changes collected since the last [`Index::drain_batches`].
    pending: Changes,
}

/// Watchers by key range.
#[derive(Debug, Default)]
pub(super) struct Index {
    points: HashMap<Bytes, u32>,
    ranges: IntervalTree,
    groups: Slab<Group>,
    /// Groups with pending changes. One may have been removed since.
    touched: Vec<u32>,
    /// The number of records that have been collected.
    collected: u64,
    /// Scratch space for the groups that match the current record.
    hits: Vec<u32>,
}

/// The cost of collecting one record.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Collected {
    /// Its share in the size of a response.
    pub(super) size: usize,
    /// Watchers whose range contains the key.
    pub(super) matches: usize,
}

impl Index {
    pub(super) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    pub(super) fn insert(&mut self, range: &KeyRange, watcher: Watcher) -> IndexPosition {
        let group = self.group_of(range);
        let entry = &mut self.groups[group as usize];
        entry.want_previous += usize::from(watcher.spec.prev_kv);
        entry.watchers.push(watcher);
        let offset = u32::try_from(entry.watchers.len() - 1).expect("fewer than 2^32 watchers");
        IndexPosition { group, offset }
    }

    /// Removes a watcher. Returns the watcher that moved into its position, if any; the caller must
    /// update that one's stored position.
    pub(super) fn remove(&mut self, position: IndexPosition) -> Option<WatcherHandle> {
        let group = &mut self.groups[position.group as usize];
        let removed = group.watchers.swap_remove(position.offset as usize);
        group.want_previous -= usize::from(removed.spec.prev_kv);
        let moved = group.watchers.get(position.offset as usize).map(|watcher| watcher.handle);

        if group.watchers.is_empty() {
            let group = self.groups.remove(position.group as usize);
            if group.range.is_point() {
                self.points.remove(&group.range.key);
            } else {
                self.ranges.remove(&group.range);
            }
        }
        moved
    }

    /// Records that a watcher has received all events before `from`.
    pub(super) fn advance(&mut self, position: IndexPosition, from: Revision) {
        self.groups[position.group as usize].watchers[position.offset as usize].from = from;
    }

    pub(super) fn watchers(&self) -> impl Iterator<Item = &Watcher> {
        self.groups.iter().flat_map(|(_, group)| &group.watchers)
    }

    /// Adds a record to the groups that watch its key. Between two drains the caller must pass all
    /// records of a stretch of history, in their order.
    pub(super) fn collect(&mut self, view: &View, record: &KvRef<'_>) -> Collected {
        // Records that nobody watches count too, so that a gap in the numbers ends a run.
        self.collected += 1;
        self.hits.clear();
        if let Some(group) = self.points.get(record.key) {
            self.hits.push(*group);
        }
        let hits = &mut self.hits;
        self.ranges.containing(record.key, &mut |group| hits.push(group));
        if self.hits.is_empty() {
            return Collected::default();
        }

        let groups = &self.groups;
        let with_previous = self.hits.iter().any(|hit| groups[*hit as usize].want_previous > 0);
        let mut collected =
            Collected { size: size_of_event(view, record, with_previous), matches: 0 };
        for hit in &self.hits {
            let group = &mut self.groups[*hit as usize];
            if group.pending.is_empty() {
                self.touched.push(*hit);
            }
            group.pending.push(record, self.collected, collected.size);
            collected.matches += group.watchers.len();
        }
        collected
    }

    pub(super) const fn has_pending(&self) -> bool {
        !self.touched.is_empty()
    }

    /// Calls `deliver` once per group with its pending changes, which are in `view`, and its
    /// watchers.
    pub(super) fn drain_batches(
        &mut self,
        revision: Revision,
        view: &HeldView,
        mut deliver: impl FnMut(Arc<Batch>, &[Watcher]),
    ) {
        for touched in self.touched.drain(..) {
            let Some(group) = self.groups.get_mut(touched as usize) else { continue };
            let changes = std::mem::take(&mut group.pending);
            if !changes.is_empty() {
                let batch = Batch::new(revision, view.clone(), changes, group.watchers.len());
                deliver(Arc::new(batch), &group.watchers);
            }
        }
    }

    fn group_of(&mut self, range: &KeyRange) -> u32 {
        let known = if range.is_point() {
            self.points.get(&range.key).copied()
        } else {
            self.ranges.find(range)
        };
        if let Some(group) = known {
            return group;
        }

        let group = Group {
            range: range.clone(),
            watchers: Vec::new(),
            want_previous: 0,
            pending: Changes::default(),
        };
        let number = u32::try_from(self.groups.insert(group)).expect("fewer than 2^32 ranges");
        if range.is_point() {
            self.points.insert(range.key.clone(), number);
        } else {
            self.ranges.insert(range.clone(), number);
        }
        number
    }
}
