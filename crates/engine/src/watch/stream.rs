//! One client's watch stream: handles its requests, yields its responses and reads history for its
//! unsynced watchers. All responses pass through one ordered queue.
//!
//! A stream has no task of its own. Everything happens inside [`Stream::next`], so history is read
//! only as fast as the client takes responses.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use state::{KeyRange, Revision, View};

use self::output::Output;
use self::progress::Progress;
use super::queue::{Item, Queue};
use super::shared::Shared;
use super::unsynced::UnsyncedGroup;
use super::watcher::{UnsyncedWatcher, WatchSpec, WatcherHandle};
use super::{Create, NO_WATCH, Response};

mod output;
mod progress;

const EMPTY_RANGE: &str = "mvcc: watcher range is empty";
const DUPLICATE_ID: &str = "mvcc: duplicate watch ID provided on the WatchStream";
const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";
const TOO_MANY: &str = "meridian: too many watchers on this stream";
const NO_MEMORY: &str = "meridian: the watchers have used up their share of --memory-limit; \
    cancel some, or raise the limit";

/// Under continuous live traffic, history is read after this many responses.
const HISTORY_EVERY: usize = 32;
/// The number of watchers processed per acquisition of the hub's lock.
const WATCHERS_AT_ONCE: usize = 256;
/// The number of queued control responses at which [`Stream::has_room`] returns false.
const MAX_CONTROL_RESPONSES: usize = 256;

#[derive(Debug)]
struct Watch {
    /// `None` after cancellation by compaction. The id stays in use until the client cancels it, as
    /// in etcd.
    handle: Option<WatcherHandle>,
    progress_notify: bool,
    /// No event since the last tick.
    quiet: bool,
    /// No progress is reported below this revision.
    progress_from: Revision,
}

/// A watch stream. Dropping it removes its watchers.
pub struct Stream {
    shared: Arc<Shared>,
    key: usize,
    queue: Arc<Queue>,
    watches: HashMap<i64, Watch>,
    next_id: i64,
    unsynced: UnsyncedGroup,
    output: Output,
    progress: Progress,
    /// Responses taken from the queue since history was last read.
    since_history: usize,
    /// The queue was empty when it was last polled.
    idle: bool,
}

impl Stream {
    pub(super) fn new(shared: Arc<Shared>, key: usize, queue: Arc<Queue>) -> Self {
        Self {
            output: Output::new(queue.clone()),
            progress: Progress::new(shared.clone(), key),
            shared,
            key,
            queue,
            watches: HashMap::new(),
            next_id: 0,
            unsynced: UnsyncedGroup::default(),
            since_history: 0,
            idle: true,
        }
    }

    /// Creates a watcher or refuses the request. [`Self::next`] yields the response before any
    /// event of the watcher.
    pub fn create(&mut self, create: Create) {
        let range = own_range(&create.range);
        let start = create.start_revision;
        if start < Revision(0) || state::is_of_lost_long_timeline(start, self.shared.revision()) {
            return self.refuse(COMPACTED);
        }
        if !range.is_point() && !range.is_open() && range.key >= range.range_end {
            return self.refuse(EMPTY_RANGE);
        }
        if create.watch_id != 0 && self.watches.contains_key(&create.watch_id) {
            return self.refuse(DUPLICATE_ID);
        }

        if self.watches.len() >= self.shared.options.max_watchers_per_stream {
            return self.refuse(TOO_MANY);
        }
        let limit = self.shared.options.max_watcher_bytes;
        if !self.shared.registry.lock().make_room_for(&range, limit) {
            return self.refuse(NO_MEMORY);
        }

        let watch_id = if create.watch_id == 0 { self.free_id() } else { create.watch_id };
        self.add_watcher(watch_id, range, &create);
    }

    /// Refuses a create request. Also for checks that the caller makes, such as permissions.
    pub fn refuse(&mut self, reason: impl Into<Cow<'static, str>>) {
        let revision = self.shared.revision();
        self.output.push_control(Response {
            watch_id: NO_WATCH,
            revision,
            created: true,
            canceled: true,
            cancel_reason: reason.into(),
            ..Response::default()
        });
    }

    /// Cancels a watcher. No event of it follows the response. An unknown id is ignored.
    pub fn cancel(&mut self, watch_id: i64) {
        self.remove_watcher(watch_id, Cow::Borrowed(""));
    }

    /// Cancels a watcher with a reason. Unlike [`Self::cancel`], also discards its queued events.
    pub fn revoke(&mut self, watch_id: i64, reason: impl Into<Cow<'static, str>>) {
        if self.watches.contains_key(&watch_id) {
            self.output.mute(watch_id);
            self.remove_watcher(watch_id, reason.into());
        }
    }

    /// Cancels the watcher of a response that was taken and cannot be sent. Its later events are
    /// discarded even if its client has cancelled it already, because they would follow a gap.
    pub fn abandon(&mut self, watch_id: i64, reason: impl Into<Cow<'static, str>>) {
        self.output.mute(watch_id);
        self.remove_watcher(watch_id, reason.into());
    }

    /// Requests a progress notification. It is sent, in order with the events, only if all
    /// watchers are synced.
    pub fn progress(&mut self) {
        self.progress.request(&self.watches, &mut self.output);
    }

    /// Returns the key range of each watcher by id, except those cancelled by compaction.
    #[must_use]
    pub fn ranges(&self) -> Vec<(i64, KeyRange)> {
        let watches = self.watches.iter();
        let mut handles: Vec<_> =
            watches.filter_map(|(id, watch)| watch.handle.map(|handle| (*id, handle))).collect();
        handles.sort_unstable_by_key(|(id, _)| *id);
        let mut ranges = Vec::with_capacity(handles.len());
        for chunk in handles.chunks(WATCHERS_AT_ONCE) {
            let registry = self.shared.registry.lock();
            ranges.extend(chunk.iter().map(|(id, handle)| (*id, registry.range(*handle).clone())));
        }
        ranges
    }

    fn remove_watcher(&mut self, watch_id: i64, cancel_reason: Cow<'static, str>) {
        let Some(watch) = self.watches.remove(&watch_id) else {
            return;
        };
        if let Some(handle) = watch.handle {
            // The hub queues nothing for the watcher after this, so the response below follows its
            // last event.
            self.shared.registry.lock().remove_watcher(handle);

            // The hub may just have handed this watcher over. Handles and ids are used again, so a
            // handover that stayed in the queue could be taken for that of a later watcher.
            self.add_unsynced(self.queue.take_unsynced());
            self.unsynced.remove(handle);
        }

        let revision = self.shared.revision();
        self.output.push_control(Response {
            watch_id,
            revision,
            canceled: true,
            cancel_reason,
            ..Response::default()
        });
    }

    /// Returns false if the caller must take responses before it submits another request. Every
    /// request can queue a response, and this is their only bound.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.output.queued_control() < MAX_CONTROL_RESPONSES
    }

    /// Returns true if [`Self::next`] is likely to complete at once.
    #[must_use]
    pub fn has_queued(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Returns the next response, or `None` once the engine has stopped. Cancel-safe.
    pub async fn next(&mut self) -> Option<Response> {
        loop {
            self.progress.poll_pending(&self.watches, &mut self.output);
            // Reading the clock costs as much as the rest of an iteration, so skip it when busy.
            if self.idle || self.since_history.is_multiple_of(HISTORY_EVERY) {
                self.progress.tick_if_due(&mut self.watches, &mut self.output);
            }
            if self.history_is_due() {
                self.read_history(&self.shared.view());
            }

            let taken = self.queue.take();
            self.idle = taken.item.is_none();
            self.add_unsynced(taken.newly_unsynced);
            match taken.item {
                Some(item) => {
                    if let Some(response) = self.render(item) {
                        return Some(response);
                    }
                }
                None if taken.closed => return None,
                None if self.unsynced.is_empty() => self.wait_for_work().await,

                // The last round of history has queued nothing, and more is to be read.
                None => tokio::task::yield_now().await,
            }
        }
    }

    /// The total number of history records scanned for this stream.
    #[cfg(test)]
    pub(super) fn history_read(&self) -> u64 {
        self.unsynced.scanned()
    }

    fn add_watcher(&mut self, watch_id: i64, range: KeyRange, create: &Create) {
        let spec = WatchSpec {
            watch_id,
            prev_kv: create.prev_kv,
            no_put: create.no_put,
            no_delete: create.no_delete,
            fragment: create.fragment,
            progress_notify: create.progress_notify,
        };

        let shared = self.shared.clone();
        let mut registry = shared.registry.lock();
        // Read under the lock, so that the hub cannot pass this revision before the watcher is
        // synced.
        let current = shared.revision();
        let start = create.start_revision;
        let is_new = start == Revision(0) || start > current;
        let from = if is_new { start.max(current.next()) } else { start };
        let from =
            if basics::planted("watch-resumes-late") && !is_new { from.next() } else { from };

        let watcher = registry.add_watcher(self.key, spec, range.clone(), from);
        if is_new {
            let synced = registry.try_sync(watcher.handle, from);
            assert!(synced, "the hub is ahead of the published revision");
        } else {
            self.unsynced.insert(UnsyncedWatcher { watcher, range });
        }
        drop(registry);

        let watch = Watch {
            handle: Some(watcher.handle),
            progress_notify: create.progress_notify,
            quiet: true,
            progress_from: start.max(current),
        };
        self.watches.insert(watch_id, watch);
        self.output.push_control(Response {
            watch_id,
            revision: current,
            created: true,
            ..Response::default()
        });
    }

    fn free_id(&mut self) -> i64 {
        while self.watches.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        self.next_id - 1
    }

    fn add_unsynced(&mut self, newly_unsynced: Vec<UnsyncedWatcher>) {
        for unsynced in newly_unsynced {
            // The watcher may have been cancelled since the hub handed it over.
            let watch = self.watches.get(&unsynced.watcher.spec.watch_id);
            if watch.is_some_and(|watch| watch.handle == Some(unsynced.watcher.handle)) {
                self.unsynced.insert(unsynced);
            }
        }
    }

    /// Waits for the queue to change or the progress timer to fire.
    async fn wait_for_work(&mut self) {
        let timer = self.progress.timer();
        tokio::select! {
            () = self.queue.changed() => {}
            () = timer => {}
        }
    }

    fn render(&mut self, item: Item) -> Option<Response> {
        self.since_history += 1;
        self.output.render(item, &self.shared, |spec| {
            if spec.progress_notify
                && let Some(watch) = self.watches.get_mut(&spec.watch_id)
            {
                watch.quiet = false;
            }
        })
    }

    fn history_is_due(&self) -> bool {
        let in_turn = self.idle || self.since_history >= HISTORY_EVERY;
        // At most one round is queued at a time, which bounds the memory of catch-up.
        !self.unsynced.is_empty() && self.output.queued_history() == 0 && in_turn
    }

    pub(super) fn read_history(&mut self, view: &Arc<View>) {
        let bytes = self.shared.options.max_response_bytes;
        let round = self.unsynced.round(view, &self.shared.held_views, bytes);
        self.since_history = 0;

        for watcher in round.compacted {
            self.shared.registry.lock().remove_watcher(watcher.handle);
            if let Some(watch) = self.watches.get_mut(&watcher.spec.watch_id) {
                watch.handle = None;
            }
            self.output.push_control(Response {
                watch_id: watcher.spec.watch_id,
                canceled: true,
                compact_revision: view.compact_revision(),
                ..Response::default()
            });
        }

        // These are queued before the watchers go back to the hub, so that no live event overtakes
        // them.
        for (spec, batch) in round.batches {
            self.output.push_history(spec, batch);
        }
        self.resync(view.revision());
    }

    /// Returns watchers that have caught up to `revision` to the hub, unless it has moved past
    /// that.
    fn resync(&mut self, revision: Revision) {
        let shared = self.shared.clone();
        for watchers in self.unsynced.caught_up(revision).chunks(WATCHERS_AT_ONCE) {
            let mut registry = shared.registry.lock();
            for watcher in watchers {
                let from = watcher.from;
                let from =
                    if basics::planted("watch-skips-at-handover") { from.next() } else { from };

                // The hub has moved on. The remaining watchers try again after the next round.
                if !registry.try_sync(watcher.handle, from) {
                    return;
                }
                self.unsynced.remove(watcher.handle).expect("a caught-up watcher was unsynced");

                // The watcher may have read history beyond the hub. A notification with the hub's
                // revision would then be older than events that the client already has.
                let watch = self.watches.get_mut(&watcher.spec.watch_id);
                let watch = watch.expect("an unsynced watcher belongs to the stream");
                watch.progress_from = watch.progress_from.max(Revision(watcher.from.0 - 1));
            }
        }
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let handles: Vec<WatcherHandle> =
            self.watches.values().filter_map(|watch| watch.handle).collect();
        for handles in handles.chunks(WATCHERS_AT_ONCE) {
            let mut registry = self.shared.registry.lock();
            handles.iter().for_each(|handle| registry.remove_watcher(*handle));
        }
        self.shared.registry.lock().remove_stream(self.key);
    }
}

/// Copies the range, which may be a slice of a larger buffer, and replaces an empty key with the
/// smallest key.
fn own_range(range: &KeyRange) -> KeyRange {
    let key = if range.key.is_empty() { b"\0" } else { &range.key[..] };
    KeyRange {
        key: Bytes::copy_from_slice(key),
        range_end: Bytes::copy_from_slice(&range.range_end),
    }
}
