//! Watch clients. They start at current, past or future revisions and, like etcd's client, resume
//! at another member when a stream breaks.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tonic::Status;
use wire::etcdserverpb as pb;

use super::calls::{bounds, event};
use super::client::Client;
use super::workload::{Activity, Workload, to_time};
use crate::machine::stream::NodeNetwork;
use crate::oracle::history::{KeyRange, Revision, Watch, WatchResponse};
use crate::runtime::node::Node;
use crate::runtime::rng::Rng;

const TIMEOUT: Duration = Duration::from_secs(5);
/// The time after which a broken watch is replaced instead of resumed.
const MAX_DURATION: Duration = Duration::from_secs(60);
/// After `SILENT_POLLS` polls without a response the client requests progress, and after as many
/// more it reconnects.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const SILENT_POLLS: u32 = 15;
/// Progress requests per thousand watch creations, and per thousand responses.
const PROGRESS_ON_CREATE: u64 = 200;
const PROGRESS_ON_RESPONSE: u64 = 40;
/// After this many polls without events at the end of a run, all events must have arrived.
const FINAL_POLLS: u32 = 50;

type Replies = tonic::Streaming<pb::WatchResponse>;
type Requests = tokio::sync::mpsc::Sender<pb::WatchRequest>;

pub(crate) struct Watcher {
    workload: Workload,
    node: Node,
    rng: Rng,
    clients: BTreeMap<Node, Client>,
    /// The maximum delay after each response, in milliseconds.
    delay: u64,
    /// The HTTP/2 stream window.
    window: Option<u32>,
}

enum Ended {
    /// The stream failed, and the watch should be resumed.
    Broken,
    /// The watch was cancelled or the run is over.
    Over,
}

impl Watcher {
    pub(crate) fn new(workload: &Workload, node: Node, mut rng: Rng) -> Self {
        let (delay, window) = *rng.pick(&[(0, None), (0, None), (50, Some(2_000)), (900, None)]);
        Self { workload: workload.clone(), node, rng, clients: BTreeMap::new(), delay, window }
    }

    /// Watches until the run is over.
    pub(crate) async fn run(mut self) {
        self.workload.watching.fetch_add(1, Ordering::Relaxed);
        while self.workload.last().is_none() {
            if self.workload.activity() == Activity::Away {
                self.clients.clear();
            } else {
                let watch = self.random_watch();
                self.follow(watch).await;
            }
            tokio::time::sleep(Duration::from_millis(self.rng.between(1, 500))).await;
        }
        self.workload.watching.fetch_sub(1, Ordering::Relaxed);
    }

    fn random_watch(&mut self) -> Watch {
        let key = format!("k{:02}", self.rng.below(self.workload.config.keys)).into_bytes();
        let range = match self.rng.below(3) {
            0 => KeyRange { key, end: Vec::new() },
            _ => KeyRange { key: b"k".to_vec(), end: b"l".to_vec() },
        };
        let newest = *self.workload.newest.lock();
        let start = match self.rng.below(5) {
            0 => newest - self.rng.below(60) as i64,
            1 => newest + self.rng.below(4) as i64,
            // The oldest readable revision.
            2 => self.workload.compacted.load(Ordering::Relaxed),
            _ => 0,
        };
        Watch {
            client: u32::from(self.node.0),
            range,
            start: Revision(start.max(0)),
            prev_kv: self.rng.chance(300),
            no_put: self.rng.chance(80),
            no_delete: self.rng.chance(80),
            fragment: self.rng.chance(300),
            unlimited_queues: self.workload.config.unlimited_queues,
            ..Watch::default()
        }
    }

    /// Runs one watch, resuming it at random members.
    async fn follow(&mut self, mut watch: Watch) {
        let until = tokio::time::Instant::now() + MAX_DURATION;
        while self.workload.last().is_none() && tokio::time::Instant::now() < until {
            let member = {
                let endpoints = self.workload.endpoints.lock();
                self.rng.pick_or(&endpoints, Node(1))
            };
            (watch.id, watch.endpoint) = (self.workload.next_id(), u32::from(member.0));
            watch.begin = to_time(self.workload.now());
            watch.responses.clear();
            self.workload.record(
                self.node,
                format_args!(
                    "#{} watches at {member} from {} {:?}",
                    watch.id, watch.start.0, watch.range
                ),
            );
            let ended = self.watch_at(member, &mut watch).await;
            let Watch { id, ref responses, .. } = watch;
            let next = resume_revision(&watch);
            let received = !responses.is_empty();
            self.workload.record(self.node, format_args!("#{id} ended, resumes at {next:?}"));
            self.workload.history.lock().watches.push(watch.clone());
            match (ended, next) {
                (Ok(Ended::Over), _) => match compacted_at(&watch) {
                    Some(oldest) => (watch.start, watch.resumes) = (oldest, Some(id)),
                    None => return,
                },
                (_, Some(next)) => (watch.start, watch.resumes) = (next, Some(id)),
                (_, None) if received => return,
                (_, None) => {}
            }
            tokio::time::sleep(Duration::from_millis(self.rng.between(1, 300))).await;
        }
    }

    async fn watch_at(&mut self, member: Node, watch: &mut Watch) -> Result<Ended, Status> {
        let network = NodeNetwork { net: self.workload.net.clone(), node: self.node };
        let client = || Client::with_window(&network, member, self.window);
        let client = self.clients.entry(member).or_insert_with(client);
        let (requests, mut replies) = {
            let open_stream = client.open_stream("/etcdserverpb.Watch/Watch", TIMEOUT);
            // Like etcd, the server answers the call with its first response, so send the request
            // at once.
            tokio::pin!(open_stream);
            open_stream.await?
        };
        send(&requests, create(watch)).await?;
        if self.rng.chance(PROGRESS_ON_CREATE) {
            send(&requests, progress_request()).await?;
        }
        self.receive(&requests, &mut replies, watch).await
    }

    async fn receive(
        &mut self,
        requests: &Requests,
        replies: &mut Replies,
        watch: &mut Watch,
    ) -> Result<Ended, Status> {
        let mut silent = 0;
        let mut quiet = 0;
        loop {
            if self.workload.activity() == Activity::Away {
                return Ok(Ended::Over);
            }
            if let Some(last) = self.workload.last()
                && quiet > FINAL_POLLS
            {
                watch.settled = watch.responses.first().map(|_| last);
                return Ok(Ended::Over);
            }
            let Ok(reply) = tokio::time::timeout(POLL_INTERVAL, replies.message()).await else {
                silent += 1;
                quiet += u32::from(self.workload.last().is_some());
                if silent == SILENT_POLLS {
                    send(requests, progress_request()).await?;
                } else if silent > 2 * SILENT_POLLS {
                    return Ok(Ended::Broken);
                }
                continue;
            };
            let Some(reply) = reply? else { return Ok(Ended::Broken) };
            silent = 0;
            let response = self.take(&reply);
            let over = response.canceled;
            quiet = if response.events.is_empty() { quiet } else { 0 };
            watch.responses.push(response);
            if over {
                return Ok(Ended::Over);
            }
            if self.delay > 0 && self.workload.last().is_none() {
                let delay = Duration::from_millis(self.rng.below(self.delay));
                tokio::time::sleep(delay).await;
            }
            if self.rng.chance(PROGRESS_ON_RESPONSE) {
                send(requests, progress_request()).await?;
            }
        }
    }

    fn take(&mut self, reply: &pb::WatchResponse) -> WatchResponse {
        let response = WatchResponse {
            time: to_time(self.workload.now()),
            revision: Revision(reply.header.as_ref().map_or(0, |header| header.revision)),
            created: reply.created,
            canceled: reply.canceled,
            compact_revision: Revision(reply.compact_revision),
            fragment: reply.fragment,
            events: reply.events.iter().map(event).collect(),
        };
        self.workload.seen(response.revision);
        self.workload.record(self.node, format_args!("receives {response}"));
        response
    }
}

/// Returns the revision at which a broken watch resumes, if it received a response.
fn resume_revision(watch: &Watch) -> Option<Revision> {
    let first = watch.responses.first()?;
    // Fragments count only once the last one has arrived.
    let whole = watch.responses.iter().rposition(|response| !response.fragment)?;
    let delivered = watch.responses[..=whole].iter().flat_map(|response| &response.events);
    let delivered = delivered.map(|event| event.kv.mod_revision).max();
    let after = |revision: Revision| Revision(revision.0 + 1);
    let begun = if watch.start.0 > 0 { watch.start } else { after(first.revision) };
    Some(delivered.map_or(begun, after))
}

/// Returns the revision at which a watch cancelled by compaction can resume.
fn compacted_at(watch: &Watch) -> Option<Revision> {
    let last = watch.responses.last()?;
    Some(last.compact_revision).filter(|oldest| oldest.0 > 0)
}

fn progress_request() -> pb::watch_request::RequestUnion {
    pb::watch_request::RequestUnion::ProgressRequest(pb::WatchProgressRequest {})
}

fn create(watch: &Watch) -> pb::watch_request::RequestUnion {
    let (key, range_end) = bounds(&watch.range);
    let mut filters = Vec::new();
    if watch.no_put {
        filters.push(pb::watch_create_request::FilterType::Noput.into());
    }
    if watch.no_delete {
        filters.push(pb::watch_create_request::FilterType::Nodelete.into());
    }
    pb::watch_request::RequestUnion::CreateRequest(pb::WatchCreateRequest {
        key,
        range_end,
        start_revision: watch.start.0,
        progress_notify: true,
        filters,
        prev_kv: watch.prev_kv,
        watch_id: 0,
        fragment: watch.fragment,
    })
}

async fn send(to: &Requests, union: pb::watch_request::RequestUnion) -> Result<(), Status> {
    let request = pb::WatchRequest { request_union: Some(union) };
    to.send(request).await.map_err(|_| Status::unavailable("the stream ended"))
}
