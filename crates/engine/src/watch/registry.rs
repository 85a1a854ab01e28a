//! Tracks all streams and watchers and dispatches new revisions to the synced watchers. Runs under
//! the hub's lock, so it never waits, reads no value, and stops after a bounded amount of work.
//!
//! Events take three steps. The index collects the changes of one revision for each watched range.
//! `route_revision` makes a batch of each and puts it into the *outbox* of every stream that wants
//! it. `flush_outboxes` then moves each outbox to its queue, so that a stream is locked and woken
//! once for many revisions.

use std::collections::VecDeque;
use std::sync::Arc;

use budget::Charge;
use slab::Slab;
use state::{KeyRange, ModRevision, Revision, View};

use super::batch::Batch;
use super::index::{Index, IndexPosition};
use super::queue::Queue;
use super::watcher::{UnsyncedWatcher, WatchSpec, Watcher, WatcherHandle};
use crate::held_views::{HeldView, HeldViews};

/// The work after which the hub releases the lock and yields.
const REVISIONS_AT_ONCE: usize = 512;
const RESPONSES_AT_ONCE: usize = 16_384;
const RECORDS_AT_ONCE: usize = 4096;
/// The limit on views pinned before compactions.
const MAX_PINNED: usize = 8;
/// The memory of a watcher in the registry, an index and its stream, besides its keys.
const WATCHER_BYTES: usize = 400;

const fn memory_of_watcher(range: &KeyRange) -> usize {
    WATCHER_BYTES + range.key.len() + range.range_end.len()
}

#[derive(Debug)]
struct Registration {
    watcher: Watcher,
    range: KeyRange,
    /// `None` while the watcher is unsynced.
    position: Option<IndexPosition>,
}

/// A response on its way to a stream's queue.
#[derive(Debug)]
struct PendingResponse {
    handle: WatcherHandle,
    spec: WatchSpec,
    batch: Arc<Batch>,
}

#[derive(Debug)]
struct StreamEntry {
    queue: Arc<Queue>,
    outbox: Vec<PendingResponse>,
}

/// A revision with too many changes for one turn. The index has those before `next`.
struct Unfinished {
    view: Arc<View>,
    next: ModRevision,
}

/// The streams and watchers of one engine, and the index of the synced watchers.
pub(super) struct Registry {
    index: Index,
    watchers: Slab<Registration>,
    streams: Slab<StreamEntry>,
    /// Events up to this revision have been queued for all synced watchers.
    dispatched: Revision,
    unfinished: Option<Unfinished>,
    held_views: HeldViews,
    synced: usize,
    watcher_bytes: usize,
    /// For `watcher_bytes`, if the store has a budget.
    charge: Option<Charge>,
    /// Streams with a non-empty outbox.
    to_flush: Vec<usize>,
    /// Views from just before compactions, whose events are not all dispatched yet.
    pinned: VecDeque<Arc<View>>,
    /// Streams to wake when `dispatched` has moved.
    waiting: Vec<usize>,
    closed: bool,
}

impl Registry {
    pub(super) fn new(dispatched: Revision, held_views: HeldViews, charge: Option<Charge>) -> Self {
        Self {
            index: Index::default(),
            watchers: Slab::new(),
            streams: Slab::new(),
            dispatched,
            unfinished: None,
            held_views,
            synced: 0,
            watcher_bytes: 0,
            charge,
            to_flush: Vec::new(),
            pinned: VecDeque::new(),
            waiting: Vec::new(),
            closed: false,
        }
    }

    pub(super) fn dispatched(&self) -> Revision {
        self.dispatched
    }

    pub(super) fn streams(&self) -> usize {
        self.streams.len()
    }

    pub(super) fn watchers(&self) -> usize {
        self.watchers.len()
    }

    pub(super) fn slow_watchers(&self) -> usize {
        self.watchers.len() - self.synced
    }

    /// Registers a stream and returns its key.
    pub(super) fn add_stream(&mut self, queue: Arc<Queue>) -> usize {
        if self.closed {
            queue.close();
        }
        self.streams.insert(StreamEntry { queue, outbox: Vec::new() })
    }

    /// Removes a stream. Its watchers must already be removed.
    pub(super) fn remove_stream(&mut self, stream: usize) {
        self.waiting.retain(|waiting| *waiting != stream);
        self.streams.remove(stream);
    }

    /// Closes all streams, because the engine has stopped.
    pub(super) fn close(&mut self) {
        self.closed = true;
        for (_, stream) in &self.streams {
            stream.queue.close();
        }
    }

    /// Sets memory aside for one more watcher. False if all would then take more than `limit`, or
    /// than the budget has.
    pub(super) fn make_room_for(&mut self, range: &KeyRange, limit: Option<usize>) -> bool {
        let bytes = self.watcher_bytes + memory_of_watcher(range);
        limit.is_none_or(|limit| bytes <= limit)
            && self.charge.as_mut().is_none_or(|charge| charge.resize(bytes))
    }

    /// Registers an unsynced watcher that starts at revision `from`.
    pub(super) fn add_watcher(
        &mut self,
        stream: usize,
        spec: WatchSpec,
        range: KeyRange,
        from: Revision,
    ) -> Watcher {
        let handle = WatcherHandle(self.watchers.vacant_key());
        let watcher = Watcher { handle, stream, spec, from };
        self.watcher_bytes += memory_of_watcher(&range);
        self.watchers.insert(Registration { watcher, range, position: None });
        watcher
    }

    /// Makes a watcher synced that has all events before `from`. Returns false if the hub has
    /// already begun to dispatch `from`, which the watcher must then read from history.
    #[must_use]
    pub(super) fn try_sync(&mut self, handle: WatcherHandle, from: Revision) -> bool {
        // A revision that is only begun counts too: the watcher would get the rest of it and miss
        // its first changes.
        let begun = self.unfinished.as_ref().map_or(self.dispatched, |revision| revision.next.main);
        if from <= begun {
            return false;
        }

        let entry = &mut self.watchers[handle.0];
        assert!(entry.position.is_none(), "the watcher is already synced");
        entry.watcher.from = from;
        entry.position = Some(self.index.insert(&entry.range, entry.watcher));
        self.synced += 1;
        true
    }

    pub(super) fn remove_watcher(&mut self, handle: WatcherHandle) {
        self.detach(handle);
        self.watcher_bytes -= memory_of_watcher(&self.watchers.remove(handle.0).range);
        if let Some(charge) = &mut self.charge {
            charge.force(self.watcher_bytes);
        }
    }

    pub(super) fn range(&self, handle: WatcherHandle) -> &KeyRange {
        &self.watchers[handle.0].range
    }

    pub(super) fn is_synced(&self, handle: WatcherHandle) -> bool {
        self.watchers[handle.0].position.is_some()
    }

    /// Wakes the stream when `dispatched` has moved.
    pub(super) fn wake_on_dispatch(&mut self, stream: usize) {
        if !self.waiting.contains(&stream) {
            self.waiting.push(stream);
        }
    }

    /// Keeps a view to dispatch events that a compaction is about to remove. At the limit the
    /// oldest view is dropped, and watchers that needed it are cancelled as compacted.
    pub(super) fn pin(&mut self, view: Arc<View>) {
        if view.revision() > self.dispatched && !basics::planted("watch-compaction-unpinned") {
            if self.pinned.len() == MAX_PINNED {
                self.pinned.pop_front();
            }
            self.pinned.push_back(view);
        }
    }

    /// Dispatches a bounded number of new changes. Returns true if none are left.
    pub(super) fn advance(&mut self, published: &Arc<View>) -> bool {
        // A later view may be compacted, so a revision is finished in the view in which it was
        // begun.
        if let Some(view) = self.unfinished.as_ref().map(|revision| Arc::clone(&revision.view)) {
            self.advance_to(&view);
            return false;
        }

        // A pinned view that is ahead of the published one must not become visible yet.
        let due = |pinned: &&Arc<View>| pinned.revision() <= published.revision();
        if let Some(pinned) = self.pinned.front().filter(due).cloned() {
            if self.advance_to(&pinned) {
                self.pinned.pop_front();
            }
            return false;
        }
        self.advance_to(published)
    }

    /// Dispatches a bounded number of the changes of `view`. Returns true if none are left.
    fn advance_to(&mut self, view: &Arc<View>) -> bool {
        if view.revision() > self.dispatched {
            if self.index.is_empty() {
                // No watcher is synced. The unsynced ones read these revisions from history.
                self.dispatched = view.revision();
                self.unfinished = None;
            } else {
                self.unsync_compacted(view);

                // The outboxes are flushed before the lock is released. A progress notification
                // relies on that: whoever sees `dispatched` finds all events up to it in the
                // queues.
                self.dispatched = self.fill_outboxes(view);
                self.flush_outboxes();
            }
        }

        let done = self.dispatched >= view.revision();
        if done {
            for stream in self.waiting.drain(..) {
                self.streams[stream].queue.wake();
            }
        }
        done
    }

    /// Fills the outboxes and returns the last revision covered.
    fn fill_outboxes(&mut self, view: &Arc<View>) -> Revision {
        let from = self.dispatched.next().max(view.compact_revision());
        let first = match self.unfinished.take() {
            Some(revision) => revision.next,
            None => ModRevision { main: from, sub: 0 },
        };

        // A change needs the revision before it for its previous version, unless that is compacted.
        let before = Revision(first.main.0 - 1).max(view.compact_revision());

        // All batches of this turn share one held view, and without a batch none is needed.
        let mut held = None;
        let mut route = |registry: &mut Self, revision| {
            if !registry.index.has_pending() {
                return 0;
            }
            let hold = || registry.held_views.hold(Arc::clone(view), before);
            let held = held.get_or_insert_with(hold);
            registry.route_revision(revision, held)
        };

        let mut current = first.main;
        let mut revisions = 0;
        let mut responses = 0;
        for (records, record) in view.events_starting_at(first).enumerate() {
            // Only a record of the next revision shows that `current` is complete. Routing it
            // earlier would split a transaction over two responses.
            if record.mod_revision != current {
                responses += route(self, current);
                revisions += 1;
                if revisions >= REVISIONS_AT_ONCE || responses >= RESPONSES_AT_ONCE {
                    return current;
                }
                assert!(record.mod_revision > current, "history is in revision order");
                current = record.mod_revision;
            }

            // What has been collected of this revision stays in the index until the next turn
            // completes it.
            if records == RECORDS_AT_ONCE {
                self.unfinished = Some(Unfinished { view: Arc::clone(view), next: record.at() });
                return Revision(current.0 - 1);
            }
            self.index.collect(view, &record);
        }

        route(self, current);
        view.revision()
    }

    /// Moves the events of one revision to the outboxes. Returns the number of responses.
    fn route_revision(&mut self, revision: Revision, view: &HeldView) -> usize {
        let mut responses = 0;
        let streams = &mut self.streams;
        let to_flush = &mut self.to_flush;
        self.index.drain_batches(revision, view, |batch, watchers| {
            for watcher in watchers {
                // A synced watcher may start in the future, or have read history beyond the hub.
                if watcher.from > revision || !batch.matches(&watcher.spec) {
                    continue;
                }
                let outbox = &mut streams[watcher.stream].outbox;
                if outbox.is_empty() {
                    to_flush.push(watcher.stream);
                }
                outbox.push(PendingResponse {
                    handle: watcher.handle,
                    spec: watcher.spec,
                    batch: batch.clone(),
                });
                responses += 1;
            }
        });
        responses
    }

    /// Moves the outboxes to the queues. A watcher whose batch does not fit becomes unsynced at
    /// that revision.
    fn flush_outboxes(&mut self) {
        for stream in std::mem::take(&mut self.to_flush) {
            let mut outbox = std::mem::take(&mut self.streams[stream].outbox);
            let queue = self.streams[stream].queue.clone();
            queue.deliver(|delivery| {
                for response in outbox.drain(..) {
                    // An earlier batch of this watcher did not fit. A later, smaller one might, but
                    // would overtake it. The stream reads both from history.
                    if !self.is_synced(response.handle) {
                        continue;
                    }
                    if delivery.fits(&response.batch) {
                        delivery.push(response.spec, response.batch);
                    } else if !basics::planted("watch-drops-when-full") {
                        delivery
                            .push_unsynced(self.unsync(response.handle, response.batch.revision));
                    }
                }
            });
            self.streams[stream].outbox = outbox;
        }
    }

    /// Handles a compaction that overtook the hub. Undispatched events may be gone, so the affected
    /// watchers become unsynced and their streams cancel them.
    fn unsync_compacted(&mut self, view: &View) {
        let next = self.dispatched.next();
        if next >= view.compact_revision() {
            return;
        }

        let watchers = self.index.watchers();
        let compacted = watchers.filter(|watcher| watcher.from < view.compact_revision());
        let compacted: Vec<Watcher> = compacted.copied().collect();
        for watcher in compacted {
            // `from` is not kept up while a watcher is synced, but it has all before `next`.
            let unsynced = self.unsync(watcher.handle, watcher.from.max(next));
            self.streams[watcher.stream].queue.deliver(|delivery| delivery.push_unsynced(unsynced));
        }
    }

    /// Takes a watcher out of the index. Its stream must go on at `from`.
    fn unsync(&mut self, handle: WatcherHandle, from: Revision) -> UnsyncedWatcher {
        self.detach(handle);
        let entry = &mut self.watchers[handle.0];
        entry.watcher.from = from;
        UnsyncedWatcher { watcher: entry.watcher, range: entry.range.clone() }
    }

    /// Takes a watcher out of the index, if it is there.
    fn detach(&mut self, handle: WatcherHandle) {
        let Some(position) = self.watchers[handle.0].position.take() else {
            return;
        };
        self.synced -= 1;
        if let Some(moved) = self.index.remove(position) {
            self.watchers[moved.0].position = Some(position);
        }
    }
}
