//! Accepts connections on all listeners until shutdown, then drains the requests in progress.
//!
//! Sockets, services and the shutdown signal are arguments, so tests can run several servers in one
//! process.

mod accept;
mod connection;
mod door;
mod entrance;
mod gate;
mod handshake;
mod late;
mod lobby;
mod pages;
mod rejections;
mod socket;

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use accept::Acceptor;
use connection::Handlers;
use dashboard::Dashboard;
pub use door::Door;
pub(crate) use door::Doorway;
use entrance::Entrance;
pub use gate::{Caller, Connection, Gate};
pub use handshake::Terms;
pub(crate) use late::LateListener;
use lobby::Handover;
pub(crate) use lobby::Lobby;
use peers::PeerService;
use security::Credentials;
use services::Services;
pub use socket::{Socket, UnixSocket, VirtualConnection, VirtualListener};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::http::Access;

/// The time for lists, snapshots and other calls in progress to finish after a shutdown has begun.
/// It is what etcd gives them with default flags: 5 s and two election time-outs (`ReqTimeout`).
pub const DRAIN: Duration = Duration::from_secs(7);
/// The same for listeners that carry no client requests.
const SHORT_DRAIN: Duration = Duration::from_millis(500);

/// The services and settings for [`serve`].
pub struct Parts {
    /// The services of one member.
    pub services: Services,
    /// The peer service, if the journal is shared.
    pub peers: Option<PeerService>,
    /// The dashboard. Only a member with a server's settings has one.
    pub dashboard: Option<Arc<Dashboard>>,
    /// Limits of a connection.
    pub settings: grpc::Settings,
    /// Host and origin restrictions for HTTP requests.
    pub access: Access,
    /// Serve the JSON gateway.
    pub gateway: bool,
    /// Time for requests to finish after shutdown begins. Watches and other endless calls end at
    /// once.
    pub drain: Duration,
}

/// A socket with the protocols served on it.
pub struct Listener {
    /// The bound socket.
    pub socket: Socket,
    /// The requests that it accepts.
    pub traffic: Traffic,
    /// Its TLS mode.
    pub encryption: Encryption,
}

/// The listeners that a member does not have from its start.
#[derive(Default)]
pub(crate) struct Further {
    pub(crate) late: Vec<LateListener>,
    /// Those that are bound while it serves, and then stay.
    pub(crate) added: Option<mpsc::Receiver<Listener>>,
}

/// The requests that a listener accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Traffic {
    /// gRPC and HTTP.
    All,
    /// gRPC only.
    Grpc,
    /// HTTP only.
    Http,
    /// The metrics and health endpoints only.
    Metrics,
    /// The dashboard only.
    Dashboard,
    /// The peer protocol.
    Peers,
}

/// The TLS mode of a listener.
#[derive(Clone)]
pub enum Encryption {
    /// No TLS.
    Plaintext,
    /// TLS is required.
    Tls(Arc<Credentials>),
    /// TLS if the client starts a handshake. As in etcd, http and https may share an address.
    Either(Arc<Credentials>),
}

/// Serves all listeners until `shutdown` completes, then drains them.
///
/// # Errors
/// None at present: a failed accept is logged and retried.
pub async fn serve(
    parts: Parts,
    listeners: Vec<Listener>,
    shutdown: impl Future<Output = ()>,
) -> io::Result<()> {
    serve_after_lobby(parts, listeners, Further::default(), None, Doorway::default(), shutdown)
        .await
}

/// As [`serve`], and also takes over the listeners and the waiting connections of `lobby`, and
/// serves the connections that come through `doorway`.
pub(crate) async fn serve_after_lobby(
    parts: Parts,
    listeners: Vec<Listener>,
    Further { late, mut added }: Further,
    lobby: Option<Lobby>,
    doorway: Doorway,
    shutdown: impl Future<Output = ()>,
) -> io::Result<()> {
    let mut all = match lobby {
        Some(lobby) => lobby.close().await,
        None => Vec::new(),
    };
    let limits = all.first().map(|first| Arc::clone(&first.entrance.limits)).unwrap_or_default();
    let handover = |Listener { socket, traffic, encryption }| {
        let entrance = Entrance { limits: Arc::clone(&limits), traffic, encryption };
        Handover { socket, entrance, waiting: JoinSet::new() }
    };
    all.extend(listeners.into_iter().map(handover));

    let (stop, stopping) = watch::channel(false);
    let drain = parts.drain;
    let failure = parts.services.engine.failure();
    let mut periodic = JoinSet::new();
    periodic.spawn(failure.guard_task("the token sweeper", parts.services.clone().sweep_tokens()));
    if let Some(dashboard) = parts.dashboard.clone() {
        periodic.spawn(failure.guard_task("the dashboard's sampler", dashboard.sample()));
    }
    let handlers = Arc::new(Handlers::of(&parts, parts.services.audience()));
    let mut acceptors = JoinSet::new();
    let drain_of = |traffic| match traffic {
        Traffic::All | Traffic::Grpc | Traffic::Http => drain,
        Traffic::Metrics | Traffic::Dashboard | Traffic::Peers => drain.min(SHORT_DRAIN),
    };
    for listener in late {
        let drain = drain_of(listener.traffic);
        let run = listener.run(Arc::clone(&handlers), Arc::clone(&limits), stopping.clone(), drain);
        acceptors.spawn(failure.guard_task("a listener", run));
    }
    let mut accept = |listener: Handover| {
        let drain = drain_of(listener.entrance.traffic);
        let acceptor = Acceptor::run(Arc::clone(&handlers), listener, stopping.clone(), drain);
        acceptors.spawn(failure.guard_task("a listener", acceptor));
    };
    all.into_iter().for_each(&mut accept);
    doorway.open();

    let accept_added = async {
        while let Some(added) = &mut added
            && let Some(listener) = added.recv().await
        {
            accept(handover(listener));
        }
        std::future::pending().await
    };
    tokio::select! {
        biased;
        () = shutdown => {}
        () = accept_added => {}
    }
    drop(handlers);

    // GOAWAY goes first, so that the clients of interrupted calls do not repeat them on this
    // server.
    stop.send_replace(true);
    doorway.begin_drain();
    parts.services.begin_shutdown();
    doorway.close_within(drain).await;
    while acceptors.join_next().await.is_some() {}
    periodic.shutdown().await;
    parts.services.flush_audit_log().await;
    Ok(())
}
