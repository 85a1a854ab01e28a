//! The test fixture: a real MVCC store, a hub, and a plain log of all writes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use state::{KeyRange, LeaseId, Mvcc, Revision, View};
use tokio::sync::watch;

use crate::held_views::HeldViews;
use crate::watch::{Create, Event, Hub, Options, Stream};

/// A response with copies of its events.
pub(super) type Response = crate::watch::Response<Vec<Event>>;

/// The next response; `None` once the engine has stopped. Cancel-safe.
pub(super) async fn next(stream: &mut Stream) -> Option<Response> {
    stream.next().await.map(|response| response.copied().expect("a view"))
}

/// One change as the tests expect to see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Written {
    pub(super) revision: Revision,
    pub(super) key: Vec<u8>,
    /// None: deleted.
    pub(super) value: Option<Vec<u8>>,
    pub(super) previous: Option<Vec<u8>>,
}

pub(super) struct Store {
    mvcc: Mvcc,
    sender: watch::Sender<Arc<View>>,
    pub(super) hub: Hub,
    pub(super) log: Vec<Written>,
}

impl Store {
    /// Creates an empty store and spawns the hub's loop.
    pub(super) fn start(options: Options) -> Self {
        let mvcc = Mvcc::new();
        let (sender, receiver) = watch::channel(Arc::new(mvcc.view()));
        let (hub, run) = Hub::new(receiver, HeldViews::default(), options);
        tokio::spawn(run);
        Self { mvcc, sender, hub, log: Vec::new() }
    }

    pub(super) fn revision(&self) -> Revision {
        self.mvcc.revision()
    }

    pub(super) fn compact_revision(&self) -> Revision {
        self.mvcc.compact_revision()
    }

    /// Writes one revision without publishing it. Skips deletes of missing keys.
    pub(super) fn write(&mut self, changes: &[(&[u8], Option<&[u8]>)]) {
        let revision = self.mvcc.revision().next();
        for (key, value) in changes {
            let previous = self.mvcc.get(key).map(|kv| kv.value.read().to_vec());
            match value {
                Some(value) => drop(self.mvcc.put(key, value, LeaseId::NONE)),
                None if !self.mvcc.delete(key) => continue,
                None => {}
            }
            let key = key.to_vec();
            let value = value.map(<[u8]>::to_vec);
            self.log.push(Written { revision, key, value, previous });
        }
        self.mvcc.commit();
    }

    pub(super) fn view(&self) -> Arc<View> {
        Arc::new(self.mvcc.view())
    }

    pub(super) fn publish(&self) {
        self.hub.publish(&self.sender, self.mvcc.view());
    }

    /// Puts and publishes.
    pub(super) fn put(&mut self, key: &str, value: &str) -> Revision {
        self.write(&[(key.as_bytes(), Some(value.as_bytes()))]);
        self.publish();
        self.revision()
    }

    /// Deletes and publishes.
    pub(super) fn delete(&mut self, key: &str) -> Revision {
        self.write(&[(key.as_bytes(), None)]);
        self.publish();
        self.revision()
    }

    /// Runs a compaction to completion and publishes.
    pub(super) fn compact(&mut self, revision: Revision) {
        self.hub.before_compaction(Arc::new(self.mvcc.view()));
        self.compact_unannounced(revision);
    }

    /// Like `compact`, without calling `Hub::before_compaction`.
    pub(super) fn compact_unannounced(&mut self, revision: Revision) {
        self.mvcc.compact(revision).expect("a revision that can be compacted");
        while self.mvcc.maintain(1000) {}
        self.publish();
    }

    /// Waits until the hub has dispatched all published revisions.
    pub(super) async fn wait_for_dispatch(&self) {
        while self.hub.seen() < self.sender.borrow().revision() {
            tokio::task::yield_now().await;
        }
    }
}

pub(super) fn range(key: &str, end: &str) -> KeyRange {
    KeyRange {
        key: Bytes::copy_from_slice(key.as_bytes()),
        range_end: Bytes::copy_from_slice(end.as_bytes()),
    }
}

/// A request to watch one key or a range.
pub(super) fn on(key: &str, end: &str) -> Create {
    Create { range: range(key, end), ..Create::default() }
}

/// Returns the next response; panics on timeout.
pub(super) async fn recv(stream: &mut Stream) -> Response {
    let next = tokio::time::timeout(Duration::from_secs(60), next(stream));
    next.await.expect("a response in time").expect("a running engine")
}

/// Asserts that no response arrives.
pub(super) async fn assert_quiet(stream: &mut Stream) {
    let next = tokio::time::timeout(Duration::from_millis(50), stream.next()).await;
    assert!(next.is_err(), "unexpected: {next:?}");
}

/// Creates a watcher, checks the response and returns its id.
pub(super) async fn created(stream: &mut Stream, create: Create) -> i64 {
    stream.create(create);
    let response = recv(stream).await;
    assert!(response.created && !response.canceled && response.events.is_empty());
    response.watch_id
}

/// Keys and values (None: deleted) of a response's events.
pub(super) fn events_of(response: &Response) -> Vec<(String, Option<String>)> {
    let text = |bytes: &Bytes| String::from_utf8(bytes.to_vec()).expect("text");
    let events = response.events.iter();
    events
        .map(|event| {
            let put = event.kind == crate::watch::EventKind::Put;
            (text(&event.kv.key), put.then(|| text(&event.kv.value)))
        })
        .collect()
}
