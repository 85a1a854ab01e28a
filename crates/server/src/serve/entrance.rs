//! Lets connections in: the limits that all listeners of a member share, and the TLS handshake.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use grpc::{Peer, PrefixedStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::handshake::{self, HandshakeLimit, Http2, Permit};
use super::rejections::RejectionLog;
use super::socket::{RawStream, Socket, Stream};
use super::{Encryption, Traffic};
use crate::descriptors::connection_limit;

/// Backoff after a failed accept, usually for lack of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// The limits of a member's connections, from its start to its end.
pub(super) struct Limits {
    handshakes: Arc<HandshakeLimit>,
    pub(super) rejections: RejectionLog,
    /// One permit per connection. When none is free, new connections wait in the listen backlog.
    connections: Arc<Semaphore>,
}

impl Default for Limits {
    fn default() -> Self {
        Self::new(connection_limit())
    }
}

impl Limits {
    pub(super) fn new(connections: usize) -> Self {
        Self {
            handshakes: Arc::default(),
            rejections: RejectionLog::default(),
            connections: Arc::new(Semaphore::new(connections)),
        }
    }

    /// Waits for a permit, then for the next connection. Cancel safe.
    pub(super) async fn next(&self, socket: &Socket, first: FirstStep) -> Accepted {
        let Self { handshakes, rejections, connections } = self;
        let may_have_tls = first == FirstStep::Handshake;
        loop {
            let permit = Arc::clone(connections).acquire_owned().await;
            let Ok(permit) = permit else { return std::future::pending().await };
            if may_have_tls {
                handshakes.wait_for_capacity().await;
            }

            match socket.accept().await {
                Ok((raw, address)) => {
                    let handshake = may_have_tls.then(|| handshakes.begin());
                    return Accepted { raw, address, handshake, permit };
                }
                Err(error) => {
                    if rejections.should_log(&error.to_string(), Instant::now()).is_some() {
                        tracing::warn!(%error, "cannot accept a connection, trying again");
                    }
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }
}

/// What may come first on a listener's connections.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FirstStep {
    Handshake,
    Request,
}

/// How the connections of one listener come in.
#[derive(Clone)]
pub(super) struct Entrance {
    pub(super) limits: Arc<Limits>,
    pub(super) traffic: Traffic,
    pub(super) encryption: Encryption,
}

/// An accepted connection with its permits.
pub(super) struct Accepted {
    pub(super) raw: RawStream,
    pub(super) address: Option<SocketAddr>,
    /// Present where a TLS handshake may follow.
    pub(super) handshake: Option<Permit>,
    pub(super) permit: OwnedSemaphorePermit,
}

/// A connection after its handshake, of which no request has been answered.
pub(super) struct Opened {
    pub(super) stream: Stream,
    pub(super) peer: Peer,
    pub(super) permit: OwnedSemaphorePermit,
}

impl Entrance {
    /// Waits for a permit, then for the next connection. Cancel safe.
    pub(super) async fn next(&self, socket: &Socket) -> Accepted {
        let first = match self.encryption {
            Encryption::Plaintext => FirstStep::Request,
            Encryption::Tls(_) | Encryption::Either(_) => FirstStep::Handshake,
        };
        self.limits.next(socket, first).await
    }

    /// Performs the TLS handshake, if the listener has TLS. A failure is logged.
    pub(super) async fn open(&self, accepted: Accepted, http2: Http2) -> Option<Opened> {
        let Accepted { raw, address, handshake, permit } = accepted;
        let plaintext = matches!(self.encryption, Encryption::Either(_));
        let protocols = handshake::Protocols { plaintext, http2 };
        let opened = match (&self.encryption, handshake) {
            (Encryption::Tls(credentials) | Encryption::Either(credentials), Some(handshake)) => {
                handshake::accept(raw, &**credentials, protocols, handshake).await
            }
            _ => Ok((Stream::Plain(PrefixedStream::new(bytes::Bytes::new(), raw)), None)),
        };

        match opened {
            Ok((stream, certificate)) => {
                Some(Opened { stream, peer: Peer { address, certificate, login: None }, permit })
            }
            Err(rejection) => {
                self.limits.rejections.log(self.traffic, address, &rejection);
                None
            }
        }
    }
}
