//! The stream's end of its queue: adds its own responses and turns queued items into responses.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::fragment;
use crate::watch::Response;
use crate::watch::change::Batch;
use crate::watch::queue::{Item, Queue};
use crate::watch::shared::Shared;
use crate::watch::watcher::WatchSpec;

/// Counts the responses that a stream has queued itself, so that the stream can bound them, and
/// holds the remaining fragments of the response being sent.
pub(super) struct Output {
    queue: Arc<Queue>,
    /// No other response may be sent before these.
    fragments: VecDeque<Response>,
    /// Revoked watchers whose cancel response is still queued.
    muted: Vec<i64>,
    queued_control: usize,
    queued_history: usize,
}

impl Output {
    pub(super) fn new(queue: Arc<Queue>) -> Self {
        let (fragments, muted) = (VecDeque::new(), Vec::new());
        Self { queue, fragments, muted, queued_control: 0, queued_history: 0 }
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

    /// Discards the events of a watcher up to its cancel response.
    pub(super) fn mute(&mut self, watch_id: i64) {
        self.muted.push(watch_id);
        self.fragments.retain(|fragment| fragment.watch_id != watch_id);
    }

    pub(super) fn next_fragment(&mut self) -> Option<Response> {
        self.fragments.pop_front()
    }

    /// Turns an item taken from the queue into a response or its first fragment, and calls
    /// `on_events` if it has events. Returns `None` for the events of a muted watcher.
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
                return Some(*response);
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
        Some(self.render_events(&spec, &batch, shared))
    }

    fn render_events(&mut self, spec: &WatchSpec, batch: &Batch, shared: &Shared) -> Response {
        let events = batch.events_for(spec);
        shared.counters.sent.fetch_add(events.len() as u64, Ordering::Relaxed);
        let (watch_id, revision) = (spec.watch_id, batch.revision);
        let whole = Response { watch_id, revision, events, ..Response::default() };
        if !spec.fragment {
            return whole;
        }
        self.fragments = fragment::split(whole, shared.options.max_response_bytes);
        self.fragments.pop_front().expect("a response has a first fragment")
    }
}
