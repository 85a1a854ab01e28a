//! The follower's end of a peer connection.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use config::Url;
use engine::replication::{
    ConnectError, FollowerMessage, Hello, LeaderMessage, PeerConnection, Peers,
};
use futures::future::BoxFuture;
use grpc::ByteStream;
use http_body::{Body, Frame};
use observe::peers::{ActiveConnection, Peer, PeerMetrics};
use state::MemberId;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use wire::grpc::client::{Channel, Error, Responses, Tuning};

use super::dial::Dialer;
use super::message::{self, Opening, UnknownMessage};
use super::queue::Queue;
use super::store::KnownStore;
use super::{
    FAREWELL_TIMEOUT, FOLLOW, MAX_MESSAGE_BYTES, MAX_QUEUED_BYTES, MAX_QUEUED_MESSAGES, Timing,
};

/// The HTTP/2 receive window.
const WINDOW: u32 = 8 << 20;
/// Messages that are ready at the same time share a frame, up to this size.
const COALESCE_BYTES: usize = 64 << 10;
/// The other end gets this many times the time of the dial on top, which makes up for its distance.
const DIALS_PER_WELCOME: u32 = 3;

/// Opens peer connections for the engine.
#[derive(Clone, Debug)]
pub struct PeerClient {
    cluster: u64,
    store: KnownStore,
    dialer: Dialer,
    counts: PeerMetrics,
    timing: Timing,
    /// Runs the connections, because the caller's runtime may lack an I/O driver.
    runtime: Handle,
}

impl PeerClient {
    /// A client for the members of `cluster`. `runtime` must drive I/O and time.
    #[must_use]
    pub fn new(cluster: u64, dialer: Dialer, runtime: Handle) -> Self {
        Self {
            cluster,
            store: KnownStore::default(),
            dialer,
            counts: PeerMetrics::default(),
            timing: Timing::default(),
            runtime,
        }
    }

    /// Names `store` to the leader.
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
}

impl Peers for PeerClient {
    fn connect(
        &self,
        member: MemberId,
        peer_urls: Vec<String>,
        hello: Hello,
    ) -> BoxFuture<'static, Result<PeerConnection, ConnectError>> {
        let Self { cluster, store, dialer, counts, timing, runtime } = self.clone();
        let peer = counts.of(member.0);
        let first = message::encode_hello(Opening {
            cluster,
            store: store.get(),
            hello,
            heartbeat: timing.heartbeat,
        });

        // A spawned task outlives its handle. If the engine gives up on this member, the attempt
        // must end too, and not go on to open a connection that nobody uses.
        let opening = runtime.spawn(open_any(dialer, peer_urls, first, Arc::clone(&peer), timing));
        let mut opening = AbortOnDrop(opening);
        Box::pin(async move {
            let opened = (&mut opening.0).await;
            let opened = opened.unwrap_or_else(|error| Err(failure(error)));
            opened.map_err(|error| {
                peer.failed();
                ConnectError { cause: format!("member {member}: {error}"), ..error }
            })
        })
    }
}

struct AbortOnDrop<T>(JoinHandle<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A failure in which no member has answered.
fn failure(cause: impl fmt::Display) -> ConnectError {
    ConnectError { cause: cause.to_string(), is_refusal: false }
}

fn failure_of_call(error: Error) -> ConnectError {
    match error {
        Error::NotGrpc(http) => {
            failure(format_args!("it answers {http}: is it the peer URL of a member?"))
        }
        Error::Failed(_) => ConnectError { is_refusal: true, ..failure(error) },
        error => failure(error),
    }
}

/// Tries one URL after the other.
async fn open_any(
    dialer: Dialer,
    urls: Vec<String>,
    hello: Bytes,
    peer: Arc<Peer>,
    timing: Timing,
) -> Result<PeerConnection, ConnectError> {
    let mut causes = Vec::new();
    let mut is_refusal = false;
    for url in urls {
        match open(&dialer, &url, hello.clone(), &peer, timing).await {
            Ok(connection) => return Ok(connection),
            Err(error) => {
                causes.push(format!("{url}: {error}"));
                is_refusal |= error.is_refusal;
            }
        }
    }
    if causes.is_empty() {
        return Err(failure("it has no peer URL"));
    }
    Err(ConnectError { cause: causes.join("; "), is_refusal })
}

async fn open(
    dialer: &Dialer,
    url: &str,
    hello: Bytes,
    peer: &Arc<Peer>,
    timing: Timing,
) -> Result<PeerConnection, ConnectError> {
    let url = Url::parse(url).map_err(failure)?;
    let limit = timing.open_timeout() + dialer.travel_time(&url);
    let no_answer = |_| failure(format_args!("no answer within {limit:?}"));

    let began = tokio::time::Instant::now();
    let stream = timeout(limit, dialer.dial(&url)).await.map_err(no_answer)?.map_err(failure)?;
    let limit = limit + DIALS_PER_WELCOME * began.elapsed();
    timeout(limit, follow(stream, &url, hello, peer, timing)).await.map_err(no_answer)?
}

/// Makes the call on a new stream, and waits for the welcome.
async fn follow(
    stream: Box<dyn ByteStream>,
    url: &Url,
    hello: Bytes,
    peer: &Arc<Peer>,
    timing: Timing,
) -> Result<PeerConnection, ConnectError> {
    let authority = if url.scheme().is_unix() { "localhost" } else { url.authority() };
    let tuning = Tuning {
        window: WINDOW,
        ping_interval: timing.ping_interval(),
        ping_timeout: timing.ping_timeout(),
    };
    let channel = Channel::open_tuned(stream, format!("http://{authority}"), tuning).await;
    let mut channel = channel.map_err(failure)?;

    let (to_leader, to_send) = mpsc::channel(MAX_QUEUED_MESSAGES);
    let (keep_open, closed) = oneshot::channel();
    let began = Instant::now();
    let requests = RequestBody {
        hello: Some(hello),
        to_leader: to_send,
        next: None,
        closed,
        peer: Arc::clone(peer),
    };
    let responses = channel.call(FOLLOW, &[], requests, MAX_MESSAGE_BYTES).await;
    let responses = responses.map_err(failure)?;
    let mut incoming = MessageReader::of(responses, peer, timing.idle_timeout())?;

    // The headers do not depend on the hello. Only the welcome says that the other end
    // leads and has admitted this member, so the engine gets no connection before it.
    match incoming.next().await? {
        Some(first) if message::is_welcome(first.clone()) => {}
        Some(_) => return Err(failure(UnknownMessage("the first response"))),
        None => return Err(failure("the connection closed before its first message")),
    }
    peer.answered(began.elapsed());

    let active = ActiveConnection::with(Arc::clone(peer));
    let (queue, from_leader) = Queue::new(MAX_QUEUED_MESSAGES, MAX_QUEUED_BYTES);
    tokio::spawn(async move {
        let why = receive(incoming, queue).await;
        tracing::debug!(reason = why, "the peer connection has ended");
        // Both directions end together: without `keep_open` the request fails. Otherwise commands
        // could still be forwarded on a connection that brings no answers.
        drop((channel, keep_open, active));
    });
    Ok(PeerConnection { to_leader, from_leader })
}

/// Decodes the leader's messages until the connection ends, and returns the cause.
async fn receive(mut incoming: MessageReader, mut queue: Queue<LeaderMessage>) -> String {
    loop {
        let next = tokio::select! {
            next = incoming.next() => next,
            () = queue.closed() => break,
        };
        let message = match next {
            Ok(Some(message)) => message,
            Ok(None) => return "closed by the leader".to_owned(),
            Err(why) => return why.cause,
        };

        let size = message.len();
        let message = match message::decode_leader_message(message) {
            Ok(message) => message,
            Err(unknown) => {
                let why = unknown.to_string();
                tracing::error!(reason = why, "closing the connection to the leader");
                return why;
            }
        };

        // While the queue is full nothing is read, and flow control slows the leader down.
        if !queue.send(message, size).await {
            break;
        }
    }

    // Closing now would discard what this member has sent last, such as the news that it stops. The
    // leader ends its side when it has read all of that.
    let ended = async { while let Ok(Some(_)) = incoming.next().await {} };
    drop(timeout(FAREWELL_TIMEOUT, ended).await);
    "closed by this member".to_owned()
}

/// Reads the leader's messages, with an idle time-out, and counts their bytes.
struct MessageReader {
    responses: Responses,
    idle_timeout: Duration,
    peer: Arc<Peer>,
}

impl MessageReader {
    fn of(
        responses: Responses,
        peer: &Arc<Peer>,
        idle_timeout: Duration,
    ) -> Result<Self, ConnectError> {
        responses.check_headers().map_err(failure_of_call)?;
        Ok(Self { responses, idle_timeout, peer: Arc::clone(peer) })
    }

    /// The next message; none at the end.
    async fn next(&mut self) -> Result<Option<Bytes>, ConnectError> {
        loop {
            if let Some(message) = self.responses.buffered().map_err(failure)? {
                return Ok(Some(message));
            }

            // The time-out is for any bytes, not for a whole message. Otherwise an entry that is
            // too large to cross a slow link in that time would close the connection.
            let received = timeout(self.idle_timeout, self.responses.receive()).await;
            match received.map_err(|_| "idle time-out")? {
                Ok(Some(bytes)) => self.peer.received(bytes),
                // An end without a status is an end all the same.
                Ok(None) | Err(Error::NotGrpc(_)) => return Ok(None),
                Err(error) => return Err(failure_of_call(error)),
            }
        }
    }
}

/// The follower's messages. The body ends when their sender is dropped, and fails when the other
/// direction ends.
struct RequestBody {
    hello: Option<Bytes>,
    to_leader: mpsc::Receiver<FollowerMessage>,
    next: Option<Bytes>,
    /// Ready once the other direction is over.
    closed: oneshot::Receiver<!>,
    peer: Arc<Peer>,
}

impl RequestBody {
    /// The next message, framed.
    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        if let Some(next) = self.next.take() {
            return Poll::Ready(Some(next));
        }
        self.to_leader.poll_recv(cx).map(|next| next.map(message::encode_follower_message))
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = Closed;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        if Pin::new(&mut self.closed).poll(cx).is_ready() {
            return Poll::Ready(Some(Err(Closed)));
        }

        if let Some(hello) = self.hello.take() {
            self.peer.sent(hello.len());
            return Poll::Ready(Some(Ok(Frame::data(hello))));
        }
        let first = match self.poll_next(cx) {
            Poll::Ready(Some(first)) => first,
            Poll::Ready(None) => return Poll::Ready(None),
            Poll::Pending => return Poll::Pending,
        };

        // Only messages that are ready now are added, so none is delayed. A second one that does
        // not fit is kept in `next`, which is sent before anything newer, and the first goes out
        // without a copy.
        let mut coalesced = BytesMut::new();
        while first.len() + coalesced.len() < COALESCE_BYTES {
            let Poll::Ready(Some(next)) = self.poll_next(cx) else { break };
            if coalesced.is_empty() {
                if first.len() + next.len() > COALESCE_BYTES {
                    self.next = Some(next);
                    break;
                }
                coalesced.extend_from_slice(&first);
            }
            coalesced.extend_from_slice(&next);
            if coalesced.len() >= COALESCE_BYTES {
                break;
            }
        }

        let data = if coalesced.is_empty() { first } else { coalesced.freeze() };
        self.peer.sent(data.len());
        Poll::Ready(Some(Ok(Frame::data(data))))
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the peer connection is closed")]
struct Closed;
