//! Watches: live events from each published view, and catch-up from history.
//!
//! The hub reads the new revisions of a view once and queues, for each *synced* watcher, where its
//! events are. It reads no value and never waits for a client: the stream reads the events when it
//! sends them. A watcher that starts in the past, or whose stream's queue is full, is *unsynced*:
//! its stream searches history for it, at the client's pace, until it has caught up. The memory of
//! a stream is bounded. A watcher is never cancelled for being slow, only when its next revision is
//! compacted.
//!
//! # Why no event is lost or repeated
//!
//! At any time either the hub or the stream is responsible for a watcher, never both, and both put
//! its events into the same ordered queue. Each handover names the first revision that the watcher
//! still needs:
//!
//! * The hub gives a watcher up at the first revision that does not fit into the queue, and queues
//!   no later one (`Registry::flush_outboxes`).
//! * The stream gives it back under the registry's lock, and only if the hub has not begun to
//!   dispatch that revision (`Registry::try_sync`).
//!
//! Both make responses of whole revisions only. `docs/internals/watch.md` goes through an example.

use std::borrow::Cow;
use std::time::Duration;

use budget::MemoryBudget;
use state::{KeyRange, Revision};

mod batch;
mod events;
mod hub;
mod index;
mod intervals;
mod queue;
mod registry;
mod shared;
mod stream;
#[cfg(test)]
mod tests;
mod unsynced;
mod watcher;

pub use events::{Event, EventKind, EventRef, Events, EventsLost};
pub use hub::{Counts, Hub};
pub use stream::Stream;

/// The watch id of a response that concerns no watcher, or all watchers of a stream.
pub const NO_WATCH: i64 = -1;

/// The limits and the progress interval of watch streams.
#[derive(Clone, Debug)]
pub struct Options {
    /// The interval of progress notifications for idle watchers with `progress_notify`. Each stream
    /// adds up to 10 % of jitter.
    pub progress_interval: Duration,
    /// The size at which a response is fragmented if the watcher allows it, and the approximate
    /// amount of history read at once.
    pub max_response_bytes: usize,
    /// More watchers on one stream are refused.
    pub max_watchers_per_stream: usize,
    /// More watchers are refused when all together take this much memory.
    pub max_watcher_bytes: Option<usize>,
    /// Is charged for watchers, and for the responses that wait for slow clients.
    pub budget: Option<MemoryBudget>,
    /// The maximum number of live responses in a stream's queue.
    pub max_queued_responses: usize,
    /// The maximum size of the live events in a stream's queue.
    pub max_queued_bytes: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            progress_interval: Duration::from_secs(600),
            max_response_bytes: 2 << 20,
            max_watchers_per_stream: 1 << 20,
            max_watcher_bytes: None,
            budget: None,
            max_queued_responses: 1024,
            max_queued_bytes: 4 << 20,
        }
    }
}

/// See etcd's `WatchCreateRequest`.
#[derive(Clone, Debug, Default)]
pub struct Create {
    /// The keys to watch. An empty key means the smallest key.
    pub range: KeyRange,
    /// The first revision wanted; 0 is the next one.
    pub start_revision: Revision,
    /// The watcher's id on its stream; 0 assigns a free one.
    pub watch_id: i64,
    /// Include the previous key-value pair in events.
    pub prev_kv: bool,
    /// Send periodic progress notifications while there are no events.
    pub progress_notify: bool,
    /// Filter out puts.
    pub no_put: bool,
    /// Filter out deletes.
    pub no_delete: bool,
    /// Split large responses into fragments.
    pub fragment: bool,
}

/// See etcd's `WatchResponse`. A stream yields it with a reader of its events, if it has any.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Response<E = Option<Events>> {
    /// The watcher's id, or [`NO_WATCH`].
    pub watch_id: i64,
    /// The revision of the response header; 0 if it has none.
    pub revision: Revision,
    /// This is the response to a create request.
    pub created: bool,
    /// The watcher was cancelled.
    pub canceled: bool,
    /// If not 0, the watcher was cancelled by a compaction, and this is the oldest readable
    /// revision.
    pub compact_revision: Revision,
    /// The reason for the cancellation; may be empty.
    pub cancel_reason: Cow<'static, str>,
    /// In revision order.
    pub events: E,
}

impl Response {
    /// The same response with copies of its events; see [`Events::to_vec`].
    ///
    /// # Errors
    /// If the events can no longer be read.
    pub fn copied(self) -> Result<Response<Vec<Event>>, EventsLost> {
        let events = self.events.map(|events| events.to_vec()).transpose()?.unwrap_or_default();
        Ok(Response {
            watch_id: self.watch_id,
            revision: self.revision,
            created: self.created,
            canceled: self.canceled,
            compact_revision: self.compact_revision,
            cancel_reason: self.cancel_reason,
            events,
        })
    }
}
