//! The accept loop of a listener. Takes each connection through its handshake to its service.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use grpc::{ConnectionError, Peer};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::Traffic;
use super::connection::{Handlers, Transport};
use super::entrance::{Accepted, Entrance, Opened};
use super::handshake::Http2;
use super::lobby::Handover;
use super::rejections::Rejection;
use super::socket::Stream;

/// Accepts the connections of one listener.
pub(super) struct Acceptor {
    handlers: Arc<Handlers>,
    entrance: Entrance,
    stopping: watch::Receiver<bool>,
}

impl Acceptor {
    /// Accepts until shutdown, then waits at most `drain` for connections to close.
    pub(super) async fn run(
        handlers: Arc<Handlers>,
        listener: Handover,
        mut stopping: watch::Receiver<bool>,
        drain: Duration,
    ) {
        let Handover { socket, entrance, mut waiting } = listener;
        let acceptor = Arc::new(Self { handlers, entrance, stopping: stopping.clone() });

        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = acceptor.entrance.next(&socket) => {
                    connections.spawn(Arc::clone(&acceptor).open_and_serve(accepted));
                }
                Some(waited) = waiting.join_next() => {
                    if let Ok(Some(opened)) = waited {
                        connections.spawn(Arc::clone(&acceptor).serve(opened));
                    }
                }
                Some(_) = connections.join_next() => {}
                _ = stopping.changed() => break,
            }
        }
        drop((socket, waiting));

        let ended = async { while connections.join_next().await.is_some() {} };
        // Dropping the set aborts the remaining connections.
        drop(tokio::time::timeout(drain, ended).await);
    }

    async fn open_and_serve(self: Arc<Self>, accepted: Accepted) {
        let http2 = match self.entrance.traffic {
            Traffic::Dashboard => Http2::Never,
            _ => Http2::FirstChoice,
        };
        let opened = tokio::select! {
            opened = self.entrance.open(accepted, http2) => opened,
            () = self.stopping() => None,
        };
        if let Some(opened) = opened {
            self.serve(opened).await;
        }
    }

    async fn serve(self: Arc<Self>, opened: Opened) {
        let Opened { stream, peer, permit } = opened;
        let address = peer.address;
        if let Err(rejection) = self.serve_stream(stream, peer).await {
            self.entrance.limits.rejections.log(self.entrance.traffic, address, &rejection);
        }
        drop(permit);
    }

    async fn stopping(&self) {
        drop(self.stopping.clone().wait_for(|stop| *stop).await);
    }

    async fn serve_stream(&self, stream: Stream, peer: Peer) -> Result<(), Rejection> {
        let address = peer.address;
        let transport = if stream.is_secure() { Transport::Tls } else { Transport::Plaintext };
        let traffic = self.entrance.traffic;
        let stopping = Box::pin(self.stopping());
        let ended = self.handlers.serve(traffic, transport, Box::new(stream), peer, stopping).await;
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
            ConnectionError::Tls if self.entrance.traffic == Traffic::Peers => {
                Some(Rejection::new(
                    "TLS on a plaintext port",
                    "advertise the member as http:// (see --initial-advertise-peer-urls), or \
                 listen on https:// (see --listen-peer-urls)",
                ))
            }
            ConnectionError::Tls => Some(Rejection::new(
                "TLS on a plaintext port",
                "use http:// for this endpoint, or make the server listen on \
                 https:// (see --listen-client-urls)",
            )),
            ConnectionError::Version if self.entrance.traffic == Traffic::Grpc => {
                Some(Rejection::new(
                    "HTTP/1 on a gRPC-only port",
                    "HTTP is served at --listen-client-http-urls",
                ))
            }
            ConnectionError::Version => Some(Rejection::new(
                "HTTP/2 on a plaintext HTTP-only port",
                "gRPC is served at --listen-client-urls",
            )),
            ConnectionError::Timeout | ConnectionError::Other(_) => None,
        }
    }
}
