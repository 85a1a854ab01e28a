//! Who serves, and the connections between members. Messages pass through channels, without gRPC.

use std::sync::Arc;
use std::time::Duration;

use backup::Archiver;
use engine::Engine;
use engine::replication::{ConnectError, Hello, PeerConnection, Peers, Role};
use engine::timeline::Bases;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use state::MemberId;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use super::context::Context;

const HEARTBEAT: Duration = Duration::from_millis(100);
/// The messages that may wait in one direction of a peer connection.
const PEER_BUFFER: usize = 1_024;

/// The link of one process to its peers and its buckets. Clients reach it even while the line is
/// cut.
#[derive(Clone)]
pub(super) struct Line(watch::Sender<bool>);

impl Line {
    pub(super) fn new() -> Self {
        Self(watch::Sender::new(true))
    }

    pub(super) fn is_up(&self) -> bool {
        *self.0.borrow()
    }

    pub(super) fn cut(&self) {
        self.0.send_replace(false);
    }

    pub(super) fn mend(&self) {
        self.0.send_replace(true);
    }

    async fn down(&self) {
        drop(self.0.subscribe().wait_for(|is_up| !is_up).await);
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

        if !leader.engine.cluster().admits(hello).await {
            return Err("not a member".into());
        }
        if leader.engine.cluster().role() != Role::Leader {
            return Err("not the leader".into());
        }

        let (to_leader, from_follower) = mpsc::channel(PEER_BUFFER);
        let (to_follower, from_leader) = mpsc::channel(PEER_BUFFER);
        tokio::spawn(async move {
            let cluster = leader.engine.cluster();
            tokio::select! {
                biased;
                () = self.line.down() => {}
                () = leader.line.down() => {}
                () = leader.closed() => {}
                _ = cluster.serve_follower(hello, HEARTBEAT, from_follower, to_follower) => {}
            }
        });
        Ok(PeerConnection { to_leader, from_leader })
    }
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
