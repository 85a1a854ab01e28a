//! The description of a watcher that the hub and its streams exchange.

use state::{KeyRange, Revision};

/// Identifies a watcher in the registry for its whole life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct WatcherHandle(pub(super) usize);

/// The id and options of a watcher that shape its responses.
#[derive(Clone, Copy, Debug)]
pub(super) struct WatchSpec {
    pub(super) watch_id: i64,
    pub(super) prev_kv: bool,
    pub(super) no_put: bool,
    pub(super) no_delete: bool,
    pub(super) fragment: bool,
    pub(super) progress_notify: bool,
}

/// A watcher as an index stores it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Watcher {
    pub(super) handle: WatcherHandle,
    /// The key of its stream in the registry.
    pub(super) stream: usize,
    pub(super) spec: WatchSpec,
    /// The first revision that it still needs. While it is synced this is not advanced, and only
    /// says where its live events begin.
    pub(super) from: Revision,
}

/// A watcher that must read history, starting at its `from`.
#[derive(Debug)]
pub(super) struct UnsyncedWatcher {
    pub(super) watcher: Watcher,
    pub(super) range: KeyRange,
}
