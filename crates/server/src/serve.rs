//! Accepts connections on all listeners until shutdown, and then lets the calls under way finish.
//!
//! Sockets, services and the shutdown signal are arguments, so tests run several servers in one process.

mod accept;
mod handshake;
mod pages;
mod refusals;
mod socket;

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

use crate::grpc;
use crate::http::Access;
use crate::observe::process;
use crate::peers::PeerService;
use crate::rpc::Services;
use crate::security::Credentials;
use accept::{Acceptor, Shared};
pub use socket::{Arrival, Arrivals, ByteStream, Socket, UnixSocket};

/// Descriptors that connections leave to files, as in etcd.
const RESERVED_DESCRIPTORS: u64 = 150;
/// Connections there may be in any case, and where nothing is known of descriptors.
const FEWEST_CONNECTIONS: u64 = 16;
const MOST_CONNECTIONS: u64 = 1 << 20;

/// What is served, and how.
pub struct Parts {
    /// The services of one member.
    pub services: Services,
    /// Answers other members, if there may be any.
    pub peers: Option<PeerService>,
    /// Limits of a connection.
    pub settings: grpc::Settings,
    /// Who may ask for pages.
    pub access: Access,
    /// Whether there is the JSON gateway.
    pub gateway: bool,
    /// How long calls under way may go on once shutdown has begun; streams end with it.
    pub drain: Duration,
}

/// Where connections come from.
pub struct Listener {
    /// Bound already.
    pub socket: Socket,
    /// What is answered here.
    pub traffic: Traffic,
    /// Whether connections are encrypted.
    pub encryption: Encryption,
}

/// What a listener answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Traffic {
    /// gRPC, and pages.
    All,
    /// gRPC alone.
    Grpc,
    /// Pages alone.
    Http,
    /// The pages for metrics and health alone.
    Metrics,
    /// Other members.
    Peers,
}

/// Whether the connections of a listener are encrypted.
#[derive(Clone)]
pub enum Encryption {
    /// They are not.
    Plaintext,
    /// All with TLS.
    Tls(Arc<Credentials>),
    /// Those that begin with a TLS handshake. As in etcd, http and https may share an address.
    Either(Arc<Credentials>),
}

/// Serves every listener until `shutdown` is ready, then lets calls under way finish.
///
/// # Errors
/// None at present: an accept that fails is logged and tried again.
pub async fn serve(
    parts: Parts,
    listeners: Vec<Listener>,
    shutdown: impl Future<Output = ()>,
) -> io::Result<()> {
    let (stop, stopping) = watch::channel(false);
    let drain = parts.drain;
    let sweeper = tokio::spawn(parts.services.clone().sweep_tokens());
    let shared = Arc::new(Shared {
        services: parts.services,
        peers: parts.peers,
        settings: parts.settings,
        access: Arc::new(parts.access),
        gateway: parts.gateway,
        stopping,
        handshakes: Arc::default(),
        refusals: refusals::Refusals::default(),
        connections: Arc::new(Semaphore::new(most_connections())),
    });
    let mut acceptors = JoinSet::new();
    for listener in listeners {
        let Listener { socket, traffic, encryption } = listener;
        let acceptor = Arc::new(Acceptor { shared: Arc::clone(&shared), traffic, encryption });
        acceptors.spawn(acceptor.accept(socket, drain));
    }
    drop(shared);
    shutdown.await;
    stop.send_replace(true);
    while acceptors.join_next().await.is_some() {}
    sweeper.abort();
    Ok(())
}

fn most_connections() -> usize {
    let descriptors = process::descriptor_limit().unwrap_or(MOST_CONNECTIONS);
    let most = descriptors.saturating_sub(RESERVED_DESCRIPTORS);
    usize::try_from(most.clamp(FEWEST_CONNECTIONS, MOST_CONNECTIONS)).unwrap_or(usize::MAX)
}
