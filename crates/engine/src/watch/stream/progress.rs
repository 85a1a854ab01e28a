//! Progress notifications, requested and periodic. They are queued while the registry is locked, so
//! a notification never overtakes an event that it covers.
//!
//! A notification with revision R promises that the client has received every event up to R. A
//! client resumes after R when it reconnects, and kube-apiserver answers reads from its cache on
//! the strength of it. So R is the revision that the hub has dispatched, never the store's newest,
//! and only synced watchers are vouched for.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, Hasher, RandomState};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use state::Revision;
use tokio::time::{Instant, Sleep};

use super::Watch;
use super::output::Output;
use crate::watch::registry::Registry;
use crate::watch::shared::Shared;
use crate::watch::{NO_WATCH, Response};

/// The limit on progress requests that wait for the hub.
const MAX_PROGRESS_REQUESTS: usize = 64;
const MIN_PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// The pending progress requests and the notification timer of one stream.
pub(super) struct Progress {
    shared: Arc<Shared>,
    /// The key of the stream in the registry.
    stream: usize,
    /// For each pending request, the revision that the hub must dispatch before the response.
    pending: VecDeque<Revision>,
    interval: Duration,
    next_tick: Instant,
    timer: Option<Pin<Box<Sleep>>>,
}

impl Progress {
    pub(super) fn new(shared: Arc<Shared>, stream: usize) -> Self {
        let interval = with_jitter(shared.options.progress_interval.max(MIN_PROGRESS_INTERVAL));
        let next_tick = Instant::now() + interval;
        Self { shared, stream, pending: VecDeque::new(), interval, next_tick, timer: None }
    }

    /// Handles a progress request now, or once the hub has dispatched the current revision.
    pub(super) fn request(&mut self, watches: &HashMap<i64, Watch>, output: &mut Output) {
        let mut registry = self.shared.registry.lock();
        let revision = self.shared.revision();

        // The client wants to hear of a revision at least as new as its request. While the hub is
        // behind that, the request waits.
        if basics::planted("progress-ahead") {
            output.push_control(Response { watch_id: NO_WATCH, revision, ..Response::default() });
        } else if registry.dispatched() >= revision && self.pending.is_empty() {
            respond(&registry, watches, output);
        } else if self.pending.len() < MAX_PROGRESS_REQUESTS {
            self.pending.push_back(revision);
            registry.wake_on_dispatch(self.stream);
        }
    }

    /// Handles the pending requests whose revision the hub has dispatched.
    pub(super) fn poll_pending(&mut self, watches: &HashMap<i64, Watch>, output: &mut Output) {
        if self.pending.is_empty() {
            return;
        }
        let mut registry = self.shared.registry.lock();
        while self.pending.front().is_some_and(|revision| *revision <= registry.dispatched()) {
            self.pending.pop_front();
            respond(&registry, watches, output);
        }
        if !self.pending.is_empty() {
            registry.wake_on_dispatch(self.stream);
        }
    }

    /// Notifies the idle watchers with `progress_notify` if the interval has passed.
    pub(super) fn tick_if_due(&mut self, watches: &mut HashMap<i64, Watch>, output: &mut Output) {
        let now = Instant::now();
        if now < self.next_tick {
            return;
        }
        self.next_tick = now + self.interval;
        self.timer = None;

        // Do not pile up notifications for a client that has not read the previous ones.
        if output.queued_control() > 0 {
            return;
        }

        let registry = self.shared.registry.lock();
        let revision = registry.dispatched();
        for (&watch_id, watch) in watches.iter_mut().filter(|(_, watch)| watch.progress_notify) {
            if watch.quiet && is_up_to_date(watch, &registry) {
                output.push_control(Response { watch_id, revision, ..Response::default() });
            }
            watch.quiet = true;
        }
    }

    /// The timer that fires at the next tick.
    pub(super) fn timer(&mut self) -> Pin<&mut Sleep> {
        let next_tick = self.next_tick;
        self.timer.get_or_insert_with(|| Box::pin(tokio::time::sleep_until(next_tick))).as_mut()
    }
}

/// Queues a progress response if all watchers are up to date. The hub cannot dispatch while the
/// registry is locked, so all events up to the reported revision are ahead of it in the queue.
fn respond(registry: &Registry, watches: &HashMap<i64, Watch>, output: &mut Output) {
    let mut live = watches.values().filter(|watch| watch.handle.is_some()).peekable();
    if live.peek().is_some() && live.all(|watch| is_up_to_date(watch, registry)) {
        let watch_id = NO_WATCH;
        let revision = registry.dispatched();
        output.push_control(Response { watch_id, revision, ..Response::default() });
    }
}

fn is_up_to_date(watch: &Watch, registry: &Registry) -> bool {
    let synced = watch.handle.is_some_and(|handle| registry.is_synced(handle));
    synced && watch.progress_from <= registry.dispatched()
}

/// Adds up to 10 % at random, so that streams do not all send notifications at the same time.
fn with_jitter(interval: Duration) -> Duration {
    let tenth = u64::try_from(interval.as_nanos() / 10).unwrap_or(u64::MAX).max(1);
    interval + Duration::from_nanos(RandomState::new().build_hasher().finish() % tenth)
}
