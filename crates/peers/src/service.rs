//! The leader's end of peer connections: the service `meridian.peer.v1.Replicas`.

use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use engine::replication::{FollowerMessage, LeaderMessage};
use futures::{StreamExt, poll, stream};
use grpc::{Code, Context, Messages, MethodKind, Payload, Requests, Service, Settings, Status};
use observe::metrics::{Meter, MethodName, Metrics, Settings as MetricsSettings};
use observe::peers::{ActiveConnection, Peer, PeerMetrics};
use parking_lot::Mutex;
use state::MemberId;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use super::message::{self, Opening, UnknownMessage};
use super::queue::Queue;
use super::store::KnownStore;
use super::{Leader, MAX_MESSAGE_BYTES, MAX_QUEUED_BYTES, MAX_QUEUED_MESSAGES, Timing};

/// The one answer to every stranger. It names no id, and does not tell which of the caller's was
/// wrong.
const NOT_A_MEMBER: Status = Status::fixed(
    Code::FailedPrecondition,
    "the caller is not a member of this cluster: check the peer URLs, --initial-cluster-token and \
     --journal of both",
);
/// Refused callers retry many times a second.
const REFUSAL_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Accepts the peer connections of one cluster's followers and passes their messages to the engine.
#[derive(Clone)]
pub struct PeerService {
    cluster: u64,
    store: KnownStore,
    leader: Arc<dyn Leader>,
    /// Required by the gRPC layer, and not exported.
    metrics: Arc<Metrics>,
    counts: PeerMetrics,
    timing: Timing,
    /// When a refusal was last logged.
    refusal_logged: Arc<Mutex<Option<Instant>>>,
}

/// The one method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// `Follow`
    Follow,
}

const NAME: MethodName = MethodName {
    service: "meridian.peer.v1.Replicas",
    method: "Follow",
    kind: MethodKind::Bidirectional,
    timed: None,
};

impl PeerService {
    /// A service for the members of `cluster`.
    #[must_use]
    pub fn new(cluster: u64, leader: Arc<dyn Leader>) -> Self {
        let metrics = Arc::new(Metrics::new([NAME].into_iter(), MetricsSettings::default()));
        Self {
            cluster,
            store: KnownStore::default(),
            leader,
            metrics,
            counts: PeerMetrics::default(),
            timing: Timing::default(),
            refusal_logged: Arc::default(),
        }
    }

    /// Refuses the members of other stores than `store`.
    #[must_use]
    pub fn of_store(self, store: KnownStore) -> Self {
        Self { store, ..self }
    }

    /// Replaces the default times.
    #[must_use]
    pub fn timed(self, timing: Timing) -> Self {
        Self { timing, ..self }
    }

    /// Reports traffic to `counts`.
    #[must_use]
    pub fn counting(self, counts: PeerMetrics) -> Self {
        Self { counts, ..self }
    }

    /// The gRPC settings of the peer port.
    #[must_use]
    pub fn settings(&self) -> Settings {
        Settings {
            max_message: MAX_MESSAGE_BYTES,
            max_concurrent_streams: 16,
            keepalive_interval: Some(self.timing.ping_interval()),
            keepalive_timeout: self.timing.ping_timeout(),
            min_ping_interval: None,
            ..Settings::default()
        }
    }

    /// Serves one connection, starting with its hello.
    async fn serve(
        self,
        mut requests: Requests,
        to_follower: mpsc::Sender<LeaderMessage>,
        open: oneshot::Sender<()>,
        dropped: oneshot::Receiver<!>,
        follower: Arc<OnceLock<Arc<Peer>>>,
    ) -> Result<(), Status> {
        let limit = self.timing.open_timeout();
        let first = timeout(limit, requests.next()).await.map_err(|_| hello_timeout())?;
        let first = first.ok_or_else(hello_timeout)??;
        let Opening { cluster, store, hello, heartbeat } =
            message::decode_hello(first).map_err(malformed)?;

        // The follower is checked before the engine serves it, and before it gets counters:
        // otherwise a stranger could put ids that it makes up into `/metrics`.
        if cluster != self.cluster
            || self.store.differs_from(store)
            || !self.leader.admits(hello).await
        {
            self.log_refusal(cluster, hello.member);
            return Err(NOT_A_MEMBER);
        }

        // The follower judges the leader by its own flags, which may differ while they are being
        // changed.
        let heartbeat = heartbeat.min(self.timing.heartbeat);
        let (queue, from_follower) = Queue::new(MAX_QUEUED_MESSAGES, MAX_QUEUED_BYTES);
        let mut following =
            self.leader.serve_follower(hello, heartbeat, from_follower, to_follower);

        // An immediate refusal reaches the follower instead of the welcome.
        if let Poll::Ready(ended) = poll!(&mut following) {
            return ended.map_err(Status::from);
        }

        let peer = Arc::clone(follower.get_or_init(|| self.counts.of(hello.member.0)));
        if open.send(()).is_err() {
            return Ok(());
        }

        let active = ActiveConnection::with(peer);
        let broken = tokio::select! {
            ended = &mut following => return ended.map_err(Status::from),
            ended = receive(requests, queue, &active.0) => ended,
            _ = dropped => Ok(()),
        };

        // `receive` has been dropped, and with it the sending end of the follower's messages. The
        // engine sees that channel close, and gets a moment to finish in order.
        drop(timeout(limit, following).await);
        broken
    }

    fn log_refusal(&self, cluster: u64, member: MemberId) {
        let mut logged = self.refusal_logged.lock();
        if logged.is_some_and(|at| at.elapsed() < REFUSAL_LOG_INTERVAL) {
            return;
        }
        *logged = Some(Instant::now());
        drop(logged);

        let reason = if cluster == self.cluster {
            "the caller is not a member, or was removed, or uses another journal, such as a copy \
             of this one"
                .to_owned()
        } else {
            format!(
                "this is a member of cluster {:x}, and the caller belongs to cluster {cluster:x}: \
                 check the peer URLs and --initial-cluster-token of both",
                self.cluster
            )
        };
        tracing::warn!(
            reason,
            "remote-peer-id" = %member,
            "refused a peer connection"
        );
    }
}

/// Decodes the follower's messages until the connection ends.
async fn receive(
    mut requests: Requests,
    mut queue: Queue<FollowerMessage>,
    peer: &Peer,
) -> Result<(), Status> {
    while let Some(message) = requests.next().await {
        let message = message?;
        let size = message.len();
        peer.received(size);
        let decoded = message::decode_follower_message(message).map_err(|why| {
            tracing::error!(reason = why.to_string(), "closing a follower's connection");
            malformed(why)
        })?;
        if !queue.send(decoded, size).await {
            // The engine is finishing; its result ends the call.
            std::future::pending::<()>().await;
        }
    }
    Ok(())
}

fn hello_timeout() -> Status {
    Status::fixed(Code::DeadlineExceeded, "the peer connection had no first message in time")
}

fn malformed(why: UnknownMessage) -> Status {
    Status::new(Code::InvalidArgument, why.to_string())
}

impl Service for PeerService {
    type Method = Method;

    fn route(&self, path: &str) -> Result<(Method, MethodKind), Status> {
        if path == super::FOLLOW {
            return Ok((Method::Follow, MethodKind::Bidirectional));
        }
        let text = format!("{path:?} is not served on the peer port; clients use the client URLs");
        Err(Status::new(Code::Unimplemented, text))
    }

    fn meter(&self, _: Method) -> Meter {
        Meter::start(&self.metrics, 0)
    }

    async fn unary(&self, _: Method, _: Context, _: Bytes) -> Result<Payload, Status> {
        Err(not_a_stream())
    }

    async fn server_stream(&self, _: Method, _: Context, _: Bytes) -> Result<Messages, Status> {
        Err(not_a_stream())
    }

    fn bidirectional(&self, _: Method, _: Context, requests: Requests) -> Result<Messages, Status> {
        let (sender, to_follower) = mpsc::channel(MAX_QUEUED_MESSAGES);
        let (open, opened) = oneshot::channel();
        let (keep_open, dropped) = oneshot::channel();
        let follower = Arc::default();

        // The follower is served by a task of its own. The response stream is polled only while the
        // follower reads, and is dropped without warning; the engine must still get the follower's
        // messages, and finish in order.
        let serving = self.clone().serve(requests, sender, open, dropped, Arc::clone(&follower));
        let task = Some(tokio::spawn(tracing::Instrument::in_current_span(serving)));
        let connection =
            Responses { task, opened: Some(opened), to_follower, follower, _keep_open: keep_open };
        Ok(Box::pin(stream::unfold(connection, |mut connection| async move {
            let next = connection.next().await?;
            Some((next, connection))
        })))
    }
}

fn not_a_stream() -> Status {
    Status::fixed(Code::Internal, "internal error: Follow is a bidirectional stream")
}

/// The response stream of one connection. Dropping it ends the connection.
struct Responses {
    task: Option<JoinHandle<Result<(), Status>>>,
    opened: Option<oneshot::Receiver<()>>,
    to_follower: mpsc::Receiver<LeaderMessage>,
    /// The follower's counters, known after its hello.
    follower: Arc<OnceLock<Arc<Peer>>>,
    _keep_open: oneshot::Sender<!>,
}

impl Responses {
    async fn next(&mut self) -> Option<Result<Bytes, Status>> {
        // The welcome goes first, though the engine may have queued messages already: a follower
        // closes a connection that begins with anything else.
        if let Some(opened) = &mut self.opened {
            let is_open = opened.await.is_ok();
            self.opened = None;
            if is_open {
                return Some(Ok(message::welcome()));
            }
            return self.end().await;
        }

        match self.to_follower.recv().await {
            Some(next) => {
                let message = message::encode_leader_message(next);
                if let Some(follower) = self.follower.get() {
                    follower.sent(message.len());
                }
                Some(Ok(message))
            }
            None => self.end().await,
        }
    }

    async fn end(&mut self) -> Option<Result<Bytes, Status>> {
        let ended = match self.task.as_mut()?.await {
            Ok(ended) => ended,
            Err(_) => Err(Status::fixed(
                Code::Internal,
                "internal error: the peer connection's task failed",
            )),
        };
        self.task = None;
        ended.err().map(Err)
    }
}
