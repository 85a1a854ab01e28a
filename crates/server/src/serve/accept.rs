//! The accept loop of a listener. Takes each connection through its handshake to its service.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;

use super::handshake::{self, HandshakeLimit, Permit};
use super::pages::ListenerHttp;
use super::rejections::{Rejection, RejectionLog};
use super::socket::{RawStream, Socket, Stream};
use super::{Encryption, Traffic};
use crate::dashboard::{self, Dashboard};
use crate::grpc::{self, ConnectionError, Peer, PrefixedStream, serve_connection};
use crate::http::{Access, Pages};
use crate::peers::PeerService;
use crate::rpc::Services;
use crate::security::ClientCertificate;

/// Backoff after a failed accept, usually for lack of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

pub(super) struct Shared {
    pub(super) services: Services,
    pub(super) peers: Option<PeerService>,
    pub(super) dashboard: Option<Arc<Dashboard>>,
    pub(super) settings: grpc::Settings,
    pub(super) access: Arc<Access>,
    pub(super) gateway: bool,
    pub(super) stopping: watch::Receiver<bool>,
    pub(super) handshakes: Arc<HandshakeLimit>,
    pub(super) rejections: RejectionLog,
    /// One permit per connection. When none is free, new connections wait in the listen backlog.
    pub(super) connections: Arc<Semaphore>,
}

/// Accepts the connections of one listener.
pub(super) struct Acceptor {
    pub(super) shared: Arc<Shared>,
    pub(super) traffic: Traffic,
    pub(super) encryption: Encryption,
}

/// An accepted connection with its permits.
struct Accepted {
    raw: RawStream,
    address: Option<SocketAddr>,
    /// Present where a TLS handshake may follow.
    handshake: Option<Permit>,
    permit: OwnedSemaphorePermit,
}

impl Acceptor {
    /// Accepts until shutdown, then waits at most `drain` for connections to close.
    pub(super) async fn accept(self: Arc<Self>, socket: Socket, drain: Duration) {
        let mut connections = JoinSet::new();
        let mut stopping = self.shared.stopping.clone();
        loop {
            tokio::select! {
                accepted = self.next(&socket) => {
                    connections.spawn(Arc::clone(&self).connection(accepted));
                }
                Some(_) = connections.join_next() => {}
                _ = stopping.changed() => break,
            }
        }
        drop(socket);
        let ended = async { while connections.join_next().await.is_some() {} };
        // Dropping the set aborts the remaining connections.
        drop(tokio::time::timeout(drain, ended).await);
    }

    /// Waits for a permit, then for the next connection.
    async fn next(&self, socket: &Socket) -> Accepted {
        loop {
            let permit = Arc::clone(&self.shared.connections).acquire_owned().await;
            let Ok(permit) = permit else { return std::future::pending().await };
            let may_have_tls = !matches!(self.encryption, Encryption::Plaintext);
            if may_have_tls {
                self.shared.handshakes.wait_for_capacity().await;
            }
            match socket.accept().await {
                Ok((raw, address)) => {
                    let handshake = may_have_tls.then(|| self.shared.handshakes.begin());
                    return Accepted { raw, address, handshake, permit };
                }
                Err(error) => {
                    if self
                        .shared
                        .rejections
                        .should_log(&error.to_string(), Instant::now())
                        .is_some()
                    {
                        tracing::warn!(%error, "cannot accept a connection, trying again");
                    }
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }

    async fn connection(self: Arc<Self>, accepted: Accepted) {
        let Accepted { raw, address, handshake, permit } = accepted;
        let mut stopping = self.shared.stopping.clone();
        let open = tokio::select! {
            open = self.open(raw, handshake) => open,
            _ = stopping.wait_for(|stop| *stop) => return,
        };
        let ended = match open {
            Ok((stream, certificate)) => {
                let shutdown = async move { drop(stopping.wait_for(|stop| *stop).await) };
                self.serve_stream(stream, Peer { address, certificate }, shutdown).await
            }
            Err(rejection) => Err(rejection),
        };
        if let Err(rejection) = ended {
            self.shared.rejections.log(self.traffic, address, &rejection);
        }
        drop(permit);
    }

    /// Performs the TLS handshake, if the listener has TLS.
    async fn open(
        &self,
        raw: RawStream,
        permit: Option<Permit>,
    ) -> Result<(Stream, Option<Arc<ClientCertificate>>), Rejection> {
        let protocols = handshake::Protocols {
            plaintext: matches!(self.encryption, Encryption::Either(_)),
            http2: self.traffic != Traffic::Dashboard,
        };
        match (&self.encryption, permit) {
            (Encryption::Tls(credentials) | Encryption::Either(credentials), Some(permit)) => {
                handshake::accept(raw, credentials, protocols, permit).await
            }
            _ => Ok((Stream::Plain(PrefixedStream::new(bytes::Bytes::new(), raw)), None)),
        }
    }

    async fn serve_stream(
        &self,
        stream: Stream,
        peer: Peer,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), Rejection> {
        if self.traffic == Traffic::Peers {
            return self.serve_peer(stream, peer, shutdown).await;
        }
        let services = self.shared.services.clone();
        let secure = matches!(stream, Stream::Tls(_));
        if let (Traffic::Dashboard, Some(api)) = (self.traffic, &self.shared.dashboard) {
            Box::pin(dashboard::serve_connection(&**api, stream, peer, secure, shutdown)).await;
            return Ok(());
        }
        let pages = Pages::new(services.clone())
            .guarded(Arc::clone(&self.shared.access), secure)
            .of_peer(peer.clone(), self.shared.gateway);
        let pages = ListenerHttp::new(self.traffic, pages);
        let mut settings = self.shared.settings;
        settings.grpc = matches!(self.traffic, Traffic::All | Traffic::Grpc);
        settings.http1 = self.traffic != Traffic::Grpc;
        // Without TLS, HTTP endpoints need HTTP/1: etcd tells them from gRPC by the HTTP version.
        settings.http2 = settings.grpc || secure;
        // On a TLS port shared with HTTP, etcd uses Go's HTTP/2 server, which does not limit pings.
        settings.min_ping_interval =
            settings.min_ping_interval.filter(|_| !secure || !settings.http1);
        let address = peer.address;
        let ended = serve_connection(stream, peer, services, pages, settings, shutdown).await;
        ended.or_else(|error| self.connection_failed(address, &error))
    }

    async fn serve_peer(
        &self,
        stream: Stream,
        peer: Peer,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), Rejection> {
        let Some(service) = self.shared.peers.clone() else { return Ok(()) };
        let pages = Pages::new(self.shared.services.clone()).of_peer(peer.clone(), false);
        let pages = ListenerHttp::new(self.traffic, pages);
        let address = peer.address;
        let settings = service.settings();
        let ended = serve_connection(stream, peer, service, pages, settings, shutdown).await;
        ended.or_else(|error| self.connection_failed(address, &error))
    }

    fn connection_failed(
        &self,
        address: Option<SocketAddr>,
        error: &ConnectionError,
    ) -> Result<(), Rejection> {
        match self.warning(error) {
            Some(rejection) => Err(rejection),
            None => {
                tracing::debug!(?address, error = %error, "connection failed");
                Ok(())
            }
        }
    }

    /// The warning for an error that points to a misconfiguration; `None` for other errors.
    fn warning(&self, error: &ConnectionError) -> Option<Rejection> {
        match error {
            ConnectionError::Tls if self.traffic == Traffic::Peers => Some(Rejection::new(
                "TLS on a plaintext port",
                "advertise the member as http:// (see --initial-advertise-peer-urls), or \
                 listen on https:// (see --listen-peer-urls)",
            )),
            ConnectionError::Tls => Some(Rejection::new(
                "TLS on a plaintext port",
                "use http:// for this endpoint, or make the server listen on \
                 https:// (see --listen-client-urls)",
            )),
            ConnectionError::Version if self.traffic == Traffic::Grpc => Some(Rejection::new(
                "HTTP/1 on a gRPC-only port",
                "HTTP is served at --listen-client-http-urls",
            )),
            ConnectionError::Version => Some(Rejection::new(
                "HTTP/2 on a plaintext HTTP-only port",
                "gRPC is served at --listen-client-urls",
            )),
            ConnectionError::Timeout | ConnectionError::Other(_) => None,
        }
    }
}
