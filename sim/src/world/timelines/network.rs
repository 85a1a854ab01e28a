//! Who serves, and the connections between members. Messages pass through channels, without gRPC.

use std::sync::Arc;
use std::time::Duration;

use backup::Archiver;
use engine::Engine;
use engine::replication::{ConnectError, Hello, PeerConnection, Peers};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use state::MemberId;
use storage::checkpoint::base::Bases;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};

use super::context::Context;
use crate::world::geography::Region;
use crate::world::tap;

const HEARTBEAT: Duration = Duration::from_millis(100);
/// Between the two regions of a run that has them.
const ROUND_TRIP: Duration = Duration::from_millis(70);
/// The messages that may wait in one direction of a peer connection.
const PEER_BUFFER: usize = 1_024;

/// The link of one process to its peers and its buckets. Clients reach it even while the line is
/// cut.
#[derive(Clone)]
pub(super) struct Line {
    is_up: watch::Sender<bool>,
    /// `None` is near to everything.
    region: Option<Region>,
}

impl Line {
    pub(super) fn new(region: Option<Region>) -> Self {
        Self { is_up: watch::Sender::new(true), region }
    }

    /// The time that a message takes to `region`; `None` if either end is in none.
    pub(super) fn delay_to(&self, region: Option<Region>) -> Option<Duration> {
        Some(if self.region? == region? { Duration::ZERO } else { ROUND_TRIP / 2 })
    }

    pub(super) fn is_up(&self) -> bool {
        *self.is_up.borrow()
    }

    pub(super) fn cut(&self) {
        self.is_up.send_replace(false);
    }

    pub(super) fn mend(&self) {
        self.is_up.send_replace(true);
    }

    async fn down(&self) {
        drop(self.is_up.subscribe().wait_for(|is_up| !is_up).await);
    }
}

/// One start of a member, while it serves.
pub(super) struct Endpoint {
    /// The member's name and site, for findings.
    pub(super) label: String,
    pub(super) site: u64,
    pub(super) peer_url: String,
    pub(super) line: Line,
    pub(super) engine: Engine,
    pub(super) archiver: Option<Arc<Archiver>>,
    pub(super) bases: Bases,
    /// Closes when the member stops serving.
    pub(super) open: watch::Receiver<()>,
}

impl Endpoint {
    pub(super) fn is_open(&self) -> bool {
        self.open.has_changed().is_ok()
    }

    pub(super) async fn closed(&self) {
        // Nothing is ever sent.
        self.open.clone().changed().await.unwrap_or_default();
    }

    pub(super) fn is_leader(&self) -> bool {
        let status = self.engine.status();
        status.leader == status.member
    }
}

/// The members that serve, in the order of their starts.
#[derive(Default)]
pub(super) struct Network(Mutex<Vec<Arc<Endpoint>>>);

impl Network {
    pub(super) fn listen(&self, endpoint: &Arc<Endpoint>) {
        self.0.lock().push(Arc::clone(endpoint));
    }

    pub(super) fn all(&self) -> Vec<Arc<Endpoint>> {
        let mut endpoints = self.0.lock();
        endpoints.retain(|endpoint| endpoint.is_open());
        endpoints.clone()
    }

    pub(super) fn of_site(&self, site: u64) -> Vec<Arc<Endpoint>> {
        let mut endpoints = self.all();
        endpoints.retain(|endpoint| endpoint.site == site);
        endpoints
    }
}

/// Opens the peer connections of one process.
#[derive(Clone)]
pub(super) struct Dialer {
    pub(super) context: Arc<Context>,
    pub(super) site: u64,
    pub(super) line: Line,
}

impl Dialer {
    async fn dial(self, urls: Vec<String>, hello: Hello) -> Result<PeerConnection, ConnectError> {
        sleep(self.context.millis(1, 3)).await;
        // Of two processes with one address, the newer one has it.
        let endpoints = self.context.network.of_site(self.site);
        let found = endpoints.into_iter().rfind(|endpoint| urls.contains(&endpoint.peer_url));
        let leader = found.filter(|leader| leader.line.is_up() && self.line.is_up());
        let leader = leader.ok_or("connection refused")?;

        let delay = self.line.delay_to(leader.line.region);
        if let Some(delay) = delay {
            sleep(2 * delay).await;
        }
        if !leader.engine.cluster().admits(hello).await {
            return Err(refusal("not a member"));
        }

        let context = self.context;
        let (to_leader, from_follower) = pipe(delay, |_| {});
        let (to_follower, from_leader) =
            pipe(delay, move |message| tap::count(&mut context.counts(), &hello, message));
        let line = self.line;
        let mut serving = Box::pin(async move {
            let cluster = leader.engine.cluster();
            tokio::select! {
                biased;
                () = line.down() => {}
                () = leader.line.down() => {}
                () = leader.closed() => {}
                _ = cluster.serve_follower(hello, HEARTBEAT, from_follower, to_follower) => {}
            }
        });

        // A member that serves no such caller says so at the first poll.
        if futures::poll!(&mut serving).is_ready() {
            return Err(refusal("neither the leader nor a relay"));
        }
        tokio::spawn(serving);
        Ok(PeerConnection { to_leader, from_leader })
    }
}

fn refusal(cause: &str) -> ConnectError {
    ConnectError { cause: cause.to_owned(), is_refusal: true }
}

/// One direction of a connection. In a run with regions, it delays each message and shows it to
/// `observe`.
fn pipe<T: Send + 'static>(
    delay: Option<Duration>,
    observe: impl Fn(&T) + Send + 'static,
) -> (mpsc::Sender<T>, mpsc::Receiver<T>) {
    let Some(delay) = delay else { return mpsc::channel(PEER_BUFFER) };
    let (input, mut sent) = mpsc::channel(PEER_BUFFER);
    let (wire, mut under_way) = mpsc::channel(PEER_BUFFER);
    let (output, received) = mpsc::channel(1);

    tokio::spawn(async move {
        while let Some(message) = sent.recv().await {
            observe(&message);
            if wire.send((Instant::now() + delay, message)).await.is_err() {
                return;
            }
        }
    });
    tokio::spawn(async move {
        while let Some((due, message)) = under_way.recv().await {
            sleep_until(due).await;
            if output.send(message).await.is_err() {
                return;
            }
        }
    });
    (input, received)
}

impl Peers for Dialer {
    fn connect(
        &self,
        _: MemberId,
        urls: Vec<String>,
        hello: Hello,
    ) -> BoxFuture<'static, Result<PeerConnection, ConnectError>> {
        self.clone().dial(urls, hello).boxed()
    }
}
