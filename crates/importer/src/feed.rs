//! The changes of the source, read from a watch as fast as they come.
//!
//! A watcher that falls behind is costly for etcd, which then reads its history again and again,
//! and a compaction ends it. So a task keeps reading while the importer copies or compares.

use std::sync::Arc;
use std::time::Duration;

use remote::{Client, Failure, Responses};
use state::{ImportedRecord, ModRevision, Revision};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::timeout;
use wire::etcdserverpb::watch_request::RequestUnion;
use wire::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use wire::mvccpb::event::EventType;

use super::driver::Link;
use super::halt::Halt;
use super::keys::Span;
use super::source::record_of_put;

/// The changes that may wait in memory. Beyond this, they wait in the source.
const BUFFER_BYTES: usize = 512 << 20;
const RECORD_BYTES: usize = 256;
const CREATE_TIMEOUT: Duration = Duration::from_secs(30);

/// All changes of one or more revisions. Never empty.
pub(super) struct Changes {
    pub(super) records: Vec<ImportedRecord>,
    _room: OwnedSemaphorePermit,
}

/// A watch on the source. It ends when this is dropped.
pub(super) struct Feed {
    changes: mpsc::UnboundedReceiver<Result<Changes, Halt>>,
    _reader: JoinSet<()>,
}

impl Feed {
    /// Watches the revisions after `after`.
    pub(super) fn open(
        client: &Client<'_>,
        link: &Link<'_>,
        span: &Span,
        after: Revision,
    ) -> Result<Self, Halt> {
        let create = WatchCreateRequest {
            key: span.key.clone(),
            range_end: span.end.clone(),
            start_revision: after.next().0,
            fragment: true,
            ..WatchCreateRequest::default()
        };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let opening = async {
            let method = "etcdserverpb.Watch/Watch";
            let opened = client.open_stream(&link.url, &link.channel, method, &request);
            timeout(CREATE_TIMEOUT, opened).await.unwrap_or(Err(Failure::Late(CREATE_TIMEOUT)))
        };
        let responses = link.driver.wait(opening)?.map_err(|failure| link.failed(&failure))?;

        let (sender, changes) = mpsc::unbounded_channel();
        let url = link.url.to_string();
        let mut reader = JoinSet::new();
        let reading = async move {
            let halt = read(responses, &url, &sender).await;
            drop(sender.send(Err(halt)));
        };
        reader.spawn_on(reading, link.driver.runtime.handle());
        Ok(Self { changes, _reader: reader })
    }

    /// Waits for the next changes. Cancelling it loses none.
    pub(super) async fn next(&mut self) -> Result<Changes, Halt> {
        let ended = || Err(Halt::Outage("the watch has ended".to_owned()));
        self.changes.recv().await.unwrap_or_else(ended)
    }

    /// The next changes, if they have arrived.
    pub(super) fn arrived(&mut self) -> Result<Option<Changes>, Halt> {
        self.changes.try_recv().ok().transpose()
    }

    /// The number of responses that wait.
    pub(super) fn waiting(&self) -> usize {
        self.changes.len()
    }
}

/// Passes the changes on, and returns why there are no more.
async fn read(
    mut responses: Responses,
    url: &str,
    changes: &mpsc::UnboundedSender<Result<Changes, Halt>>,
) -> Halt {
    let room = Arc::new(Semaphore::new(BUFFER_BYTES));
    let mut records = Vec::new();
    loop {
        let response: WatchResponse = match responses.next().await {
            Ok(Some(response)) => response,
            Ok(None) => return Halt::Outage(format!("{url} has ended the watch")),
            Err(failure) => return Halt::of_call(&url, &failure),
        };
        if response.compact_revision > 0 {
            return Halt::Behind;
        }
        if response.canceled {
            return Halt::of_cancelled_watch(&url, &response.cancel_reason);
        }

        // A response ends with a whole revision, unless it is a fragment.
        let is_fragment = response.fragment;
        add_records(&mut records, response);
        if is_fragment || records.is_empty() {
            continue;
        }

        let bytes: usize = records.iter().map(|record| RECORD_BYTES + record.bytes()).sum();
        let needed = Arc::clone(&room).acquire_many_owned(bytes.min(BUFFER_BYTES) as u32).await;
        let _room = needed.expect("the semaphore is never closed");
        drop(changes.send(Ok(Changes { records: std::mem::take(&mut records), _room })));
    }
}

/// Events come in the order of their sub revisions, which they do not name.
fn add_records(records: &mut Vec<ImportedRecord>, response: WatchResponse) {
    for event in response.events {
        let is_delete = event.r#type() == EventType::Delete;
        let Some(kv) = event.kv else { continue };
        let main = Revision(kv.mod_revision);
        let before = records.last().map(|last| last.at).filter(|last| last.main == main);
        let sub = before.map_or(0, |before| before.sub + 1);

        records.push(if is_delete {
            ImportedRecord { at: ModRevision { main, sub }, key: kv.key, version: None }
        } else {
            record_of_put(kv, sub)
        });
    }
}
