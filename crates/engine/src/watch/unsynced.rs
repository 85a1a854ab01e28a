//! Catch-up for the unsynced watchers of one stream. One scan of history serves every watcher at or
//! after its start revision. Each scan is bounded in records, revisions, bytes and deliveries.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use state::{KeyRange, Revision, View};

use super::change::Batch;
use super::index::{Index, IndexPosition};
use super::watcher::{UnsyncedWatcher, WatchSpec, Watcher, WatcherHandle};

/// The limit on revisions with matching events per scan, and so per response. Same as in etcd.
const REVISIONS_AT_ONCE: usize = 1000;
const RECORDS_AT_ONCE: usize = 8192;
const MATCHES_AT_ONCE: usize = 16_384;

#[derive(Debug)]
struct Entry {
    watcher: Watcher,
    range: KeyRange,
    position: IndexPosition,
}

/// The unsynced watchers of a stream, indexed by key range and by next revision.
#[derive(Debug, Default)]
pub(super) struct UnsyncedGroup {
    index: Index,
    entries: HashMap<WatcherHandle, Entry>,
    order: BTreeSet<(Revision, WatcherHandle)>,
    nearest: bool,
    scanned: u64,
}

/// The result of one bounded scan.
#[derive(Debug, Default)]
pub(super) struct Round {
    /// At most one batch per watcher.
    pub(super) batches: Vec<(WatchSpec, Arc<Batch>)>,
    /// Watchers that were removed because their next revision is compacted.
    pub(super) compacted: Vec<Watcher>,
}

#[derive(Default)]
struct ScanCost {
    revisions: usize,
    records: usize,
    matches: usize,
    bytes: usize,
}

impl ScanCost {
    fn reached_limit(&self, bytes: usize) -> bool {
        self.revisions >= REVISIONS_AT_ONCE
            || self.records >= RECORDS_AT_ONCE
            || self.matches >= MATCHES_AT_ONCE
            || self.bytes >= bytes
    }
}

impl UnsyncedGroup {
    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The total number of records scanned.
    #[cfg(test)]
    pub(super) fn scanned(&self) -> u64 {
        self.scanned
    }

    pub(super) fn insert(&mut self, unsynced: UnsyncedWatcher) {
        let UnsyncedWatcher { watcher, range } = unsynced;
        let position = self.index.insert(&range, watcher);
        self.order.insert((watcher.from, watcher.handle));
        self.entries.insert(watcher.handle, Entry { watcher, range, position });
    }

    pub(super) fn remove(&mut self, handle: WatcherHandle) -> Option<UnsyncedWatcher> {
        let Entry { watcher, range, position } = self.entries.remove(&handle)?;
        self.order.remove(&(watcher.from, handle));
        if let Some(moved) = self.index.remove(position) {
            self.entries.get_mut(&moved).expect("an indexed watcher has an entry").position =
                position;
        }
        Some(UnsyncedWatcher { watcher, range })
    }

    /// Returns the watchers that have received all events up to `revision`.
    pub(super) fn caught_up(&self, revision: Revision) -> Vec<WatcherHandle> {
        self.order.range((revision.next(), WatcherHandle(0))..).map(|(_, handle)| *handle).collect()
    }

    /// Scans one bounded part of history and advances the watchers that it covers.
    pub(super) fn round(&mut self, view: &View, bytes: usize) -> Round {
        let mut round = Round { compacted: self.take_compacted(view), ..Round::default() };
        let Some(from) = self.choose_start(view) else {
            return round;
        };
        let end = self.scan(view, from, bytes);
        let batches = &mut round.batches;
        self.index.drain_batches(view.revision(), |batch, watchers| {
            for watcher in watchers {
                // A watcher that needs revisions before the start of this scan would see a gap.
                if watcher.from < from || batch.last().is_none_or(|last| last < watcher.from) {
                    continue;
                }
                let whole = batch.first().is_some_and(|first| first >= watcher.from);
                let batch = if whole { batch.clone() } else { Arc::new(batch.since(watcher.from)) };
                if batch.matches(&watcher.spec) {
                    batches.push((watcher.spec, batch));
                }
            }
        });
        self.advance(from, end.next());
        round
    }

    fn take_compacted(&mut self, view: &View) -> Vec<Watcher> {
        let compacted = self.order.range(..(view.compact_revision(), WatcherHandle(0)));
        let compacted: Vec<WatcherHandle> = compacted.map(|(_, handle)| *handle).collect();
        compacted.into_iter().filter_map(|handle| Some(self.remove(handle)?.watcher)).collect()
    }

    /// Picks the start of the next scan. Alternates between the watcher furthest behind, whose scan
    /// picks up all others, and the nearest one, which then need not wait for it.
    fn choose_start(&mut self, view: &View) -> Option<Revision> {
        self.nearest = !self.nearest;
        let mut due = self.order.range(..(view.revision().next(), WatcherHandle(0)));
        let chosen = if self.nearest { due.next_back() } else { due.next() };
        chosen.map(|(from, _)| *from)
    }

    /// Collects events starting at `from`. Returns the last revision that was read completely.
    fn scan(&mut self, view: &View, from: Revision, bytes: usize) -> Revision {
        let mut cost = ScanCost::default();
        let mut current = Revision(from.0 - 1);
        let mut matched = false;
        let events = view.events(from).expect("compacted watchers were removed before the scan");
        for record in events {
            if record.mod_revision != current {
                if cost.reached_limit(bytes) {
                    return current;
                }
                current = record.mod_revision;
                matched = false;
            }
            let collected = self.index.collect(view, &record);
            self.scanned += 1;
            cost.records += 1;
            cost.matches += collected.matches;
            cost.bytes += collected.size;
            if collected.matches > 0 && !matched {
                matched = true;
                cost.revisions += 1;
            }
        }
        view.revision()
    }

    /// Advances the watchers in `from..next` to `next`.
    fn advance(&mut self, from: Revision, next: Revision) {
        let read = self.order.range((from, WatcherHandle(0))..(next, WatcherHandle(0)));
        let read: Vec<(Revision, WatcherHandle)> = read.copied().collect();
        for key in read {
            self.order.remove(&key);
            self.order.insert((next, key.1));
            let entry = self.entries.get_mut(&key.1).expect("an ordered watcher has an entry");
            entry.watcher.from = next;
            self.index.advance(entry.position, next);
        }
    }
}
