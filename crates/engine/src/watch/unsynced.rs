//! Catch-up for the unsynced watchers of one stream. One scan of history serves every watcher at or
//! after its start revision. Each scan is bounded in records, revisions, bytes and deliveries, but
//! always ends with a whole revision, for which it may take several rounds.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use state::{KeyRange, ModRevision, Revision, View};

use super::batch::Batch;
use super::index::{Index, IndexPosition};
use super::watcher::{UnsyncedWatcher, WatchSpec, Watcher, WatcherHandle};
use crate::held_views::{HeldView, HeldViews};

/// The limit on revisions with matching events per scan, and so per response. Same as in etcd.
const REVISIONS_AT_ONCE: usize = 1000;
const RECORDS_AT_ONCE: usize = 8192;
const MATCHES_AT_ONCE: usize = 16_384;
/// The records after which a scan pauses, so that the other calls of the connection get their turn.
const RECORDS_PER_ROUND: usize = 2048;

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
    /// The watchers by the first revision that they still need.
    order: BTreeSet<(Revision, WatcherHandle)>,
    /// True if the last scan began at the watcher that was least behind.
    nearest: bool,
    /// The number of records that all scans have visited.
    scanned: u64,
    /// Present between the rounds of one scan.
    scan: Option<Scan>,
    /// The watchers that came during that scan. In the index they would get a part of its changes.
    waiting: BTreeMap<WatcherHandle, UnsyncedWatcher>,
}

/// A scan in progress. The index has its changes before `next`.
#[derive(Debug)]
struct Scan {
    view: HeldView,
    from: Revision,
    next: ModRevision,
    /// The revision of the last record, and whether it has a watched change.
    current: Revision,
    matched: bool,
    cost: ScanCost,
}

/// The result of one round.
#[derive(Debug, Default)]
pub(super) struct Round {
    /// At most one batch per watcher.
    pub(super) batches: Vec<(WatchSpec, Arc<Batch>)>,
    /// Watchers that were removed because their next revision is compacted.
    pub(super) compacted: Vec<Watcher>,
}

#[derive(Debug, Default)]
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
        self.entries.is_empty() && self.scan.is_none()
    }

    /// The total number of records scanned.
    #[cfg(test)]
    pub(super) fn scanned(&self) -> u64 {
        self.scanned
    }

    pub(super) fn insert(&mut self, unsynced: UnsyncedWatcher) {
        if self.scan.is_some() {
            self.waiting.insert(unsynced.watcher.handle, unsynced);
            return;
        }

        let UnsyncedWatcher { watcher, range } = unsynced;
        let position = self.index.insert(&range, watcher);
        self.order.insert((watcher.from, watcher.handle));
        self.entries.insert(watcher.handle, Entry { watcher, range, position });
    }

    pub(super) fn remove(&mut self, handle: WatcherHandle) -> Option<UnsyncedWatcher> {
        if let Some(waiting) = self.waiting.remove(&handle) {
            return Some(waiting);
        }
        let Entry { watcher, range, position } = self.entries.remove(&handle)?;
        self.order.remove(&(watcher.from, handle));
        if let Some(moved) = self.index.remove(position) {
            self.entries.get_mut(&moved).expect("an indexed watcher has an entry").position =
                position;
        }
        Some(UnsyncedWatcher { watcher, range })
    }

    /// Returns the watchers that have received all events up to `revision`, or more: a scan may end
    /// on a newer view than it has begun on.
    pub(super) fn caught_up(&self, revision: Revision) -> Vec<Watcher> {
        let caught_up = self.order.range((revision.next(), WatcherHandle(0))..);
        caught_up.map(|(_, handle)| self.entries[handle].watcher).collect()
    }

    /// Goes on with a scan or begins one. At its end, advances the watchers that it covers.
    pub(super) fn round(&mut self, newest: &Arc<View>, views: &HeldViews, bytes: usize) -> Round {
        let mut round = Round::default();
        let scan = self.scan.take().or_else(|| {
            round.compacted = self.take_compacted(newest);
            let from = self.choose_start(newest)?;

            // A change needs the revision before it for its previous version, unless that is
            // compacted.
            let current = Revision(from.0 - 1);
            let view = views.hold(Arc::clone(newest), current.max(newest.compact_revision()));
            let next = ModRevision { main: from, sub: 0 };
            Some(Scan { view, from, next, current, matched: false, cost: ScanCost::default() })
        });
        let Some(mut scan) = scan else { return round };

        if let Some(view) = scan.view.get() {
            let Some(end) = self.continue_scan(&mut scan, &view, bytes) else {
                self.scan = Some(scan);
                return round;
            };
            round.batches = self.batches(&scan, &view);
            self.advance(scan.from, end.next());
        } else {
            // Its changes were compacted. The next round finds out whom that concerns.
            self.index.drain_batches(scan.from, &scan.view, |_, _| {});
        }

        for waiting in std::mem::take(&mut self.waiting).into_values() {
            self.insert(waiting);
        }
        round
    }

    /// The responses that a finished scan has found.
    fn batches(&mut self, scan: &Scan, view: &View) -> Vec<(WatchSpec, Arc<Batch>)> {
        let mut batches = Vec::new();
        self.index.drain_batches(view.revision(), &scan.view, |batch, watchers| {
            for watcher in watchers {
                // A watcher that needs revisions before the start of this scan would see a gap.
                if watcher.from < scan.from || batch.last() < watcher.from {
                    continue;
                }

                // The batch is shared by all watchers of the range. One that is further on gets
                // only its end, or it would see events twice.
                let whole = batch.first().is_some_and(|first| first >= watcher.from);
                let batch =
                    if whole { batch.clone() } else { Arc::new(batch.since(view, watcher.from)) };
                if batch.matches(&watcher.spec) {
                    batches.push((watcher.spec, batch));
                }
            }
        });
        batches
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

    /// Collects the events of one round. At the end of the scan, returns the last revision that it
    /// has read.
    fn continue_scan(&mut self, scan: &mut Scan, view: &View, bytes: usize) -> Option<Revision> {
        for (records, record) in view.events_starting_at(scan.next).enumerate() {
            if records == RECORDS_PER_ROUND {
                scan.next = record.at();
                return None;
            }

            // The limits apply only between revisions, because a response has whole ones.
            if record.mod_revision != scan.current {
                if scan.cost.reached_limit(bytes) {
                    return Some(scan.current);
                }
                scan.current = record.mod_revision;
                scan.matched = false;
            }

            let collected = self.index.collect(view, &record);
            self.scanned += 1;
            scan.cost.records += 1;
            scan.cost.matches += collected.matches;
            scan.cost.bytes += collected.size;
            if collected.matches > 0 && !scan.matched {
                scan.matched = true;
                scan.cost.revisions += 1;
            }
        }
        Some(view.revision())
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
