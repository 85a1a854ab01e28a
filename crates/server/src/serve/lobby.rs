//! Holds the listeners of a member that is still starting, which can take as long as its database
//! is away.
//!
//! Probes are answered, so that a supervisor does not kill the member for its silence. Every other
//! connection waits without a response and is served once the member runs. A gRPC client therefore
//! sees a connection that is not ready yet, and uses its other endpoints. After an error it would
//! instead go on sending a share of its calls here.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use futures::future::ready;
use grpc::ReplyBody;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::AsyncReadExt;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::entrance::{Accepted, Entrance, Limits, Opened};
use super::handshake::Http2;
use super::socket::{Socket, Stream};
use super::{Listener, Traffic};
use crate::http::{Access, StartingPages, WaitsFor};

/// A start that takes less than this answers all requests itself. It is half of the kubelet's
/// default time-out.
const QUICK_START: Duration = Duration::from_millis(500);
/// The time limit for the rest of a probe's request, and for its response.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// The bytes that are read from a waiting connection. The rest stays in the socket.
const MAX_READ: usize = 16 << 10;

/// A listener with the connections that it has accepted already. A task yields `None` if its
/// connection has ended.
pub(super) struct Handover {
    pub(super) socket: Socket,
    pub(super) entrance: Entrance,
    pub(super) waiting: JoinSet<Option<Opened>>,
}

/// The listeners of one start. Its tasks run on the current runtime, so the start may block its own
/// thread.
pub(crate) struct Lobby {
    limits: Arc<Limits>,
    pages: StartingPages,
    access: Arc<Access>,
    opens_at: Instant,
    closed: watch::Sender<bool>,
    listeners: JoinSet<Handover>,
}

impl Lobby {
    pub(crate) fn new(access: Access) -> Self {
        Self {
            limits: Arc::default(),
            pages: StartingPages::new(),
            access: Arc::new(access),
            opens_at: Instant::now() + QUICK_START,
            closed: watch::Sender::new(false),
            listeners: JoinSet::new(),
        }
    }

    /// Sets the reason that probes give from now on.
    pub(crate) fn waits_for(&self, what: WaitsFor) {
        self.pages.set(what);
    }

    /// Takes a listener, and answers its probes if it has any.
    pub(crate) fn add(&mut self, listener: Listener) {
        let Listener { socket, traffic, encryption } = listener;
        let greeter = Greeter {
            entrance: Entrance { limits: Arc::clone(&self.limits), traffic, encryption },
            pages: self.pages.clone(),
            access: Arc::clone(&self.access),
            closed: self.closed.subscribe(),
        };
        self.listeners.spawn(greeter.accept(socket, self.opens_at));
    }

    /// Closes the sockets after a start has failed. Dropping the lobby closes them too, but a
    /// moment later.
    pub(crate) async fn abandon(mut self) {
        self.listeners.shutdown().await;
    }

    /// Answers no further probe. Connections wait until the member takes them over.
    pub(crate) fn stop_answering(&self) {
        self.closed.send_replace(true);
    }

    /// Stops accepting, and returns the listeners for a member that serves.
    pub(super) async fn close(self) -> Vec<Handover> {
        self.stop_answering();
        self.listeners.join_all().await
    }
}

/// Accepts the connections of one listener while the member starts.
#[derive(Clone)]
struct Greeter {
    entrance: Entrance,
    pages: StartingPages,
    access: Arc<Access>,
    closed: watch::Receiver<bool>,
}

impl Greeter {
    async fn accept(self, socket: Socket, opens_at: Instant) -> Handover {
        let has_probes =
            matches!(self.entrance.traffic, Traffic::All | Traffic::Http | Traffic::Metrics);
        let mut waiting = JoinSet::new();
        loop {
            let next = async {
                sleep_until(opens_at).await;
                self.entrance.next(&socket).await
            };
            tokio::select! {
                biased;
                () = self.closed() => break,
                // A task returns its connection only after the lobby has closed, which may be this
                // very moment.
                Some(ended) = waiting.join_next() => {
                    if let Ok(Some(opened)) = ended {
                        waiting.spawn(ready(Some(opened)));
                    }
                }
                accepted = next, if has_probes => {
                    waiting.spawn(self.clone().greet(accepted));
                }
            }
        }
        Handover { socket, entrance: self.entrance, waiting }
    }

    async fn closed(&self) {
        drop(self.closed.clone().wait_for(|closed| *closed).await);
    }

    /// Answers a probe. Any other connection is returned when the lobby closes, unless its client
    /// has left by then.
    async fn greet(self, accepted: Accepted) -> Option<Opened> {
        // Over TLS, curl and Prometheus would choose HTTP/2, in which a probe cannot be told from a
        // gRPC client without answering first.
        let mut opened = self.entrance.open(accepted, Http2::LastChoice).await?;

        let mut received = BytesMut::new();
        while !StartingPages::is_probe(&received) {
            tokio::select! {
                biased;
                () = self.closed() => {
                    opened.stream = opened.stream.replaying(received.freeze());
                    return Some(opened);
                }
                read = opened.stream.read_buf(&mut received), if received.len() < MAX_READ => {
                    if !matches!(read, Ok(1..)) {
                        return None;
                    }
                }
            }
        }

        self.answer(opened.stream.replaying(received.freeze())).await;
        None
    }

    /// The connection ends with the response, so that the next probe reaches the member once that
    /// serves.
    async fn answer(&self, stream: Stream) {
        let checks_host = !stream.is_secure() && self.entrance.traffic != Traffic::Metrics;
        let access = checks_host.then_some(&*self.access);
        let service = service_fn(|request| {
            ready(Ok::<_, !>(self.pages.respond(&request, access).map(ReplyBody::plain)))
        });

        let mut builder = http1::Builder::new();
        builder.keep_alive(false).half_close(true);
        drop(timeout(PROBE_TIMEOUT, builder.serve_connection(TokioIo::new(stream), service)).await);
    }
}
