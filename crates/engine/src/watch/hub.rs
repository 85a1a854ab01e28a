//! The handle that opens watch streams, and the loop that dispatches new events to them.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use budget::Purpose;
use parking_lot::Mutex;
use state::{Revision, View};
use tokio::sync::watch::{Receiver, Sender};

use super::queue::{Queue, QueueLimits};
use super::registry::Registry;
use super::shared::Shared;
use super::{Options, Stream};
use crate::held_views::HeldViews;

/// A cheaply cloneable handle to the watches of one engine.
#[derive(Clone)]
pub struct Hub {
    shared: Arc<Shared>,
}

/// Watch statistics, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Open streams.
    pub streams: usize,
    /// Watchers on all streams.
    pub watchers: usize,
    /// Unsynced watchers.
    pub slow_watchers: usize,
    /// The total number of events taken from streams.
    pub events_sent: u64,
    /// Events waiting in queues.
    pub pending: u64,
}

impl Hub {
    /// Returns a hub and its dispatch loop, which the caller must spawn. The loop ends when the
    /// sender of views is dropped; each stream then ends after its queued responses.
    pub fn new(
        published: Receiver<Arc<View>>,
        held_views: HeldViews,
        options: Options,
    ) -> (Self, impl Future<Output = ()> + Send + 'static) {
        let dispatched = published.borrow().revision();
        let charge = options.budget.as_ref().map(|budget| budget.empty_charge(Purpose::Stream));
        let shared = Arc::new(Shared {
            registry: Mutex::new(Registry::new(dispatched, held_views.clone(), charge)),
            held_views,
            published: published.clone(),
            options,
            counters: Arc::default(),
        });
        (Self { shared: shared.clone() }, run(CloseOnDrop(shared), published))
    }

    /// Opens a stream with no watchers.
    #[must_use]
    pub fn stream(&self) -> Stream {
        let limits = QueueLimits {
            responses: self.shared.options.max_queued_responses,
            bytes: self.shared.options.max_queued_bytes,
        };
        let budget = self.shared.options.budget.as_ref();
        let charge = budget.map(|budget| budget.empty_charge(Purpose::Stream));
        let queue = Arc::new(Queue::new(limits, charge, self.shared.counters.clone()));
        let key = self.shared.registry.lock().add_stream(queue.clone());
        Stream::new(self.shared.clone(), key, queue)
    }

    /// Replaces the view in the hub's channel. Without watchers the dispatch loop is not woken,
    /// which saves every entry a switch to another thread. Never waits for that loop.
    pub(crate) fn publish(&self, channel: &Sender<Arc<View>>, view: View) {
        let view = Arc::new(view);

        // Replace the view without waking anybody. The old one is freed outside the channel's lock.
        let mut swapped = Arc::clone(&view);
        channel.send_if_modified(|current| {
            std::mem::swap(current, &mut swapped);
            false
        });

        // Without watchers, advancing only notes the revision, which is cheap enough to do here. A
        // watcher that is added after this check starts from the new view, which is why the view is
        // replaced first. If the lock is taken, the dispatch loop does the work.
        let idle = self.shared.registry.try_lock().filter(|registry| registry.watchers() == 0);
        if !idle.is_some_and(|mut registry| registry.advance(&view)) {
            channel.send_modify(|_| {});
        }
    }

    /// Call with the current view before applying a compaction. Events that are not dispatched yet
    /// are then read from `view`, so synced watchers receive them as in etcd, which sends events
    /// with the write. Without this call they would be cancelled as compacted. No event of `view`
    /// is sent before it is published.
    pub fn before_compaction(&self, view: Arc<View>) {
        self.shared.registry.lock().pin(view);
    }

    /// The revision up to which events have been dispatched.
    #[must_use]
    pub fn seen(&self) -> Revision {
        self.shared.registry.lock().dispatched()
    }

    /// Returns the current statistics.
    #[must_use]
    pub fn counts(&self) -> Counts {
        let registry = self.shared.registry.lock();
        Counts {
            streams: registry.streams(),
            watchers: registry.watchers(),
            slow_watchers: registry.slow_watchers(),
            events_sent: self.shared.counters.sent.load(Ordering::Relaxed),
            pending: self.shared.counters.pending.load(Ordering::Relaxed),
        }
    }
}

/// Closes all streams when the dispatch loop ends, is cancelled or panics.
struct CloseOnDrop(Arc<Shared>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.registry.lock().close();
    }
}

async fn run(hub: CloseOnDrop, mut published: Receiver<Arc<View>>) {
    loop {
        let view = published.borrow_and_update().clone();

        // The lock is released after each bounded step, so that streams can create watchers
        // meanwhile.
        while !hub.0.registry.lock().advance(&view) {
            tokio::task::yield_now().await;
        }

        // Holding the view while idle would keep its history in memory.
        drop(view);
        if published.changed().await.is_err() {
            return;
        }
    }
}
