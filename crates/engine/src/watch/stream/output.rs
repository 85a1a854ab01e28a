//! The stream's end of its queue: adds its own responses and turns queued items into responses.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::watch::batch::Batch;
use crate::watch::queue::{Item, Queue};
use crate::watch::shared::Shared;
use crate::watch::watcher::WatchSpec;
use crate::watch::{Events, NO_WATCH, Response};

/// Counts the responses that a stream has queued itself, so that the stream can bound them.
pub(super) struct Output {
    queue: Arc<Queue>,
    /// Revoked watchers whose cancel response is still queued.
    muted: Vec<i64>,
    queued_control: usize,
    queued_history: usize,
}

impl Output {
    pub(super) fn new(queue: Arc<Queue>) -> Self {
        Self { queue, muted: Vec::new(), queued_control: 0, queued_history: 0 }
    }

    pub(super) fn queued_control(&self) -> usize {
        self.queued_control
    }

    pub(super) fn queued_history(&self) -> usize {
        self.queued_history
    }

    pub(super) fn push_control(&mut self, response: Response) {
        self.queued_control += 1;
        self.queue.push(Item::Control(Box::new(response)));
    }

    pub(super) fn push_history(&mut self, spec: WatchSpec, batch: Arc<Batch>) {
        self.queued_history += 1;
        self.queue.push(Item::History(spec, batch));
    }

    /// Discards the events of a watcher up to its cancel response, and the progress notifications
    /// that would tell its client that it has seen them.
    pub(super) fn mute(&mut self, watch_id: i64) {
        self.muted.push(watch_id);
    }

    /// True if `response` reports progress to a muted watcher. One without an id goes to all.
    fn is_muted_progress(&self, response: &Response) -> bool {
        let is_progress = !response.created && !response.canceled;
        is_progress && self.muted.iter().any(|id| [*id, NO_WATCH].contains(&response.watch_id))
    }

    /// Turns an item taken from the queue into a response, and calls
    /// `on_events` if it has events. Returns `None` for what a muted watcher must not get.
    pub(super) fn render(
        &mut self,
        item: Item,
        shared: &Shared,
        on_events: impl FnOnce(&WatchSpec),
    ) -> Option<Response> {
        let (spec, batch) = match item {
            Item::Control(response) => {
                self.queued_control -= 1;
                if response.canceled {
                    // From here on, the id belongs to a new watcher.
                    self.muted.retain(|muted| *muted != response.watch_id);
                }
                return (!self.is_muted_progress(&response)).then_some(*response);
            }
            Item::History(spec, batch) => {
                self.queued_history -= 1;
                (spec, batch)
            }
            Item::Live(spec, batch) => (spec, batch),
        };
        if self.muted.contains(&spec.watch_id) {
            return None;
        }
        on_events(&spec);

        let revision = batch.revision;
        let events = Events::new(batch, spec, shared.options.max_response_bytes);
        shared.counters.sent.fetch_add(events.count() as u64, Ordering::Relaxed);
        let events = Some(events);
        Some(Response { watch_id: spec.watch_id, revision, events, ..Response::default() })
    }
}
