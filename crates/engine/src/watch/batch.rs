//! The changes that form one response. A batch says where they are in history and copies none, so
//! its size does not depend on theirs, and making one reads no value.

use std::sync::OnceLock;

use bytes::Bytes;
use state::{KvRef, ModRevision, Revision, View};

use super::watcher::WatchSpec;
use crate::held_views::HeldView;

/// The share of an event in a batch's size, besides its key and values.
const EVENT_BYTES: usize = 200;
/// Each watcher encodes a larger batch by itself, piece by piece.
const MAX_SHARED_BYTES: usize = 16 << 10;

/// Changes that follow each other in history. A range delete or the end of a lease is one run for
/// each watched range, because both delete in the order of the keys.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    pub(super) first: ModRevision,
    pub(super) count: usize,
}

/// The changes to one key range, in their order.
#[derive(Clone, Debug, Default)]
pub(super) struct Changes {
    pub(super) runs: Vec<Run>,
    puts: usize,
    deletes: usize,
    /// About the size of their response.
    size: usize,
    last: Revision,
    /// The number that a record must have to continue the last run.
    next_number: u64,
}

impl Changes {
    pub(super) const fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Adds a record. The caller numbers all records of history that it visits, so that neighbours
    /// have neighbouring numbers.
    pub(super) fn push(&mut self, record: &KvRef<'_>, number: u64, size: usize) {
        match self.runs.last_mut() {
            Some(run) if number == self.next_number => run.count += 1,
            _ => self.runs.push(Run { first: record.at(), count: 1 }),
        }
        self.next_number = number + 1;
        *self.counter(record) += 1;
        self.size += size;
        self.last = record.mod_revision;
    }

    const fn counter(&mut self, record: &KvRef<'_>) -> &mut usize {
        if record.tombstone { &mut self.deletes } else { &mut self.puts }
    }
}

/// The share of a record in [`Batch::size`].
pub(super) fn size_of_event(view: &View, record: &KvRef<'_>, with_previous: bool) -> usize {
    let previous = if with_previous { view.previous_of(record) } else { None };
    EVENT_BYTES + record.key.len() + record.value.len() + previous.map_or(0, |kv| kv.value.len())
}

/// The changes to one key range that form one response: one revision for synced watchers, several
/// during catch-up. Shared by all watchers of the range.
#[derive(Debug)]
pub(super) struct Batch {
    /// The revision of the response header.
    pub(super) revision: Revision,
    /// Has the changes.
    pub(super) view: HeldView,
    pub(super) changes: Changes,
    /// Present if several watchers get the changes.
    pub(super) encodings: Option<Box<Encodings>>,
}

/// The events of a batch as the first of its watchers has encoded them, for the others.
#[derive(Debug, Default)]
pub(super) struct Encodings {
    pub(super) with_prev_kv: OnceLock<Bytes>,
    pub(super) without_prev_kv: OnceLock<Bytes>,
}

impl Batch {
    /// A batch for this number of `watchers`.
    pub(super) fn new(
        revision: Revision,
        view: HeldView,
        changes: Changes,
        watchers: usize,
    ) -> Self {
        let is_shared = watchers > 1 && changes.size <= MAX_SHARED_BYTES;
        Self { revision, view, changes, encodings: is_shared.then(Box::default) }
    }

    pub(super) const fn len(&self) -> usize {
        self.changes.puts + self.changes.deletes
    }

    pub(super) const fn size(&self) -> usize {
        self.changes.size
    }

    /// The revision of its oldest change.
    pub(super) fn first(&self) -> Option<Revision> {
        self.changes.runs.first().map(|run| run.first.main)
    }

    /// The revision of its newest change.
    pub(super) const fn last(&self) -> Revision {
        self.changes.last
    }

    /// Returns a copy without the changes before `from`. Visits only those.
    pub(super) fn since(&self, view: &View, from: Revision) -> Self {
        let mut changes = Changes { runs: Vec::new(), ..self.changes };
        for run in &self.changes.runs {
            for (skipped, record) in view.events_starting_at(run.first).take(run.count).enumerate()
            {
                if record.mod_revision >= from {
                    changes.runs.push(Run { first: record.at(), count: run.count - skipped });
                    break;
                }
                *changes.counter(&record) -= 1;
            }
        }
        Self::new(self.revision, self.view.clone(), changes, 1)
    }

    /// The number of changes that pass the watcher's filters.
    pub(super) const fn len_for(&self, spec: &WatchSpec) -> usize {
        let puts = if spec.no_put { 0 } else { self.changes.puts };
        let deletes = if spec.no_delete { 0 } else { self.changes.deletes };
        puts + deletes
    }

    /// Returns true if any change passes the watcher's filters.
    pub(super) const fn matches(&self, spec: &WatchSpec) -> bool {
        self.len_for(spec) > 0
    }
}
