//! The ordered queue of the responses of one stream. The hub and the stream share it, and hold its
//! lock only briefly.
//!
//! Events, cancellations and progress notifications all pass through it, so a client receives them
//! in the order in which they were queued. Only the hub's responses count against the limits: the
//! hub cannot wait for a client, whereas a stream simply adds nothing while it has enough queued.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use budget::Charge;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Response;
use super::batch::Batch;
use super::watcher::{UnsyncedWatcher, WatchSpec};

/// So many live responses count as part of their stream's own memory. Further ones are charged,
/// this many at a time.
const UNCHARGED: usize = 8;
/// The memory of a live response, which has only the places of its events.
const RESPONSE_BYTES: usize = 256;

/// Event counts over all streams.
#[derive(Debug, Default)]
pub(super) struct EventCounters {
    /// Events taken from streams.
    pub(super) sent: AtomicU64,
    /// Events that wait in queues.
    pub(super) pending: AtomicU64,
}

/// A queued response.
#[derive(Debug)]
pub(super) enum Item {
    /// Events dispatched by the hub.
    Live(WatchSpec, Arc<Batch>),
    /// Events read from history.
    History(WatchSpec, Arc<Batch>),
    /// A response without events: created, cancelled or progress.
    Control(Box<Response>),
}

impl Item {
    fn batch(&self) -> Option<&Batch> {
        match self {
            Self::Live(_, batch) | Self::History(_, batch) => Some(batch),
            Self::Control(_) => None,
        }
    }
}

/// The limits on the live responses in one queue.
#[derive(Clone, Copy, Debug)]
pub(super) struct QueueLimits {
    pub(super) responses: usize,
    pub(super) bytes: usize,
}

#[derive(Debug, Default)]
struct QueueState {
    items: VecDeque<Item>,
    live: usize,
    live_bytes: usize,
    /// Present if the store has a budget.
    charge: Option<Charge>,
    newly_unsynced: Vec<UnsyncedWatcher>,
    closed: bool,
}

#[derive(Debug)]
pub(super) struct Queue {
    state: Mutex<QueueState>,
    wake: Notify,
    limits: QueueLimits,
    counters: Arc<EventCounters>,
}

/// The result of [`Queue::take`].
#[derive(Debug)]

pub(super) struct Taken {
    pub(super) item: Option<Item>,
    /// Watchers that became unsynced since the last call.
    pub(super) newly_unsynced: Vec<UnsyncedWatcher>,
    pub(super) closed: bool,
}

impl Queue {
    pub(super) fn new(
        limits: QueueLimits,
        charge: Option<Charge>,
        counters: Arc<EventCounters>,
    ) -> Self {
        let state = Mutex::new(QueueState { charge, ..QueueState::default() });
        Self { state, wake: Notify::new(), limits, counters }
    }

    /// Runs `fill` under the lock and wakes the stream. `fill` pushes the batches that fit and
    /// hands the watchers of the others over to the stream.
    pub(super) fn deliver(&self, fill: impl FnOnce(&mut Delivery<'_>)) {
        let mut state = self.state.lock();
        let mut delivery = Delivery { state: &mut state, limits: self.limits, events: 0 };
        fill(&mut delivery);
        self.counters.pending.fetch_add(delivery.events, Ordering::Relaxed);
        drop(state);
        self.wake.notify_one();
    }

    /// Adds a response of the stream itself. No limit applies here: the stream bounds these.
    pub(super) fn push(&self, item: Item) {
        let events = item.batch().map_or(0, Batch::len);
        self.counters.pending.fetch_add(events as u64, Ordering::Relaxed);
        self.state.lock().items.push_back(item);
    }

    /// Takes the next response and the newly unsynced watchers.
    pub(super) fn take(&self) -> Taken {
        let mut state = self.state.lock();
        let item = state.items.pop_front();
        if let Some(Item::Live(_, batch)) = &item {
            state.live -= 1;
            state.live_bytes -= batch.size();
        }
        let QueueState { items, charge, .. } = &mut *state;
        if let Some(charge) = charge.as_mut().filter(|it| it.bytes() > 0 && items.is_empty()) {
            items.shrink_to(UNCHARGED);
            charge.force(0);
        }
        if let Some(batch) = item.as_ref().and_then(Item::batch) {
            self.counters.pending.fetch_sub(batch.len() as u64, Ordering::Relaxed);
        }
        Taken {
            item,
            newly_unsynced: std::mem::take(&mut state.newly_unsynced),
            closed: state.closed,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.state.lock().items.is_empty()
    }

    pub(super) fn take_unsynced(&self) -> Vec<UnsyncedWatcher> {
        std::mem::take(&mut self.state.lock().newly_unsynced)
    }

    pub(super) fn wake(&self) {
        self.wake.notify_one();
    }

    /// Tells the stream that the hub has stopped.
    pub(super) fn close(&self) {
        self.state.lock().closed = true;
        self.wake.notify_one();
    }

    /// Waits for a change. May wake spuriously.
    pub(super) async fn changed(&self) {
        self.wake.notified().await;
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        let items = &self.state.get_mut().items;
        let events: usize = items.iter().filter_map(Item::batch).map(Batch::len).sum();
        self.counters.pending.fetch_sub(events as u64, Ordering::Relaxed);
    }
}

/// A locked queue during [`Queue::deliver`].
pub(super) struct Delivery<'a> {
    state: &'a mut QueueState,
    limits: QueueLimits,
    events: u64,
}

impl Delivery<'_> {
    /// Returns true if the batch is within the limits. The first live batch always fits, so
    /// that a revision larger than the limit does not make a watcher unsynced that keeps up.
    pub(super) fn fits(&mut self, batch: &Batch) -> bool {
        let QueueState { live, live_bytes, charge, .. } = &mut *self.state;
        if *live == 0 {
            return true;
        }

        // A batch that several watchers share keeps the bytes that the quickest of them has made.
        let encoded = if batch.encodings.is_some() && *live >= UNCHARGED { *live_bytes } else { 0 };
        let charged = *live / UNCHARGED * UNCHARGED * RESPONSE_BYTES + encoded;
        *live < self.limits.responses
            && *live_bytes + batch.size() <= self.limits.bytes
            && charge.as_mut().is_none_or(|it| charged <= it.bytes() || it.resize(charged))
    }

    /// Adds a batch for which [`Self::fits`] returned true.
    pub(super) fn push(&mut self, spec: WatchSpec, batch: Arc<Batch>) {
        self.state.live += 1;
        self.state.live_bytes += batch.size();
        self.events += batch.len() as u64;
        self.state.items.push_back(Item::Live(spec, batch));
    }

    /// Hands a watcher over to its stream for catch-up.
    pub(super) fn push_unsynced(&mut self, unsynced: UnsyncedWatcher) {
        self.state.newly_unsynced.push(unsynced);
    }
}
