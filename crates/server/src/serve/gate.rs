//! Listeners that belong to no member. A host takes its connections from them, and only then
//! knows which member each one is for.
//!
//! They have the limits, the socket options and the log lines of a member's own listeners.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use grpc::{ByteStream, Peer, PrefixedStream};
use security::Credentials;
use tokio::sync::OwnedSemaphorePermit;

use super::Traffic;
use super::entrance::{Accepted, FirstStep, Limits};
use super::handshake::{self, Http2, Protocols, Terms};
use super::rejections::Rejection;
use super::socket::{Socket, Stream};

/// One listener. Dropping it closes the socket, and leaves its connections open.
pub struct Gate {
    socket: Socket,
    traffic: Traffic,
    limits: Arc<Limits>,
}

/// A connection before its handshake.
pub struct Caller {
    accepted: Accepted,
    traffic: Traffic,
    limits: Arc<Limits>,
}

/// A connection after its handshake.
pub struct Connection {
    /// The decrypted bytes.
    pub stream: Box<dyn ByteStream>,
    /// Its address and certificate.
    pub peer: Peer,
    /// Counts it against the limit until this is dropped.
    pub permit: OwnedSemaphorePermit,
}

impl Gate {
    /// Makes a gate of each socket. Together they have at most `connections` open at a time.
    #[must_use]
    pub fn of_each(sockets: Vec<Socket>, traffic: Traffic, connections: usize) -> Vec<Self> {
        let limits = Arc::new(Limits::new(connections));
        let gate = |socket| Self { socket, traffic, limits: Arc::clone(&limits) };
        sockets.into_iter().map(gate).collect()
    }

    /// A gate with a limit of its own.
    #[must_use]
    pub fn new(socket: Socket, traffic: Traffic, connections: usize) -> Self {
        Self { socket, traffic, limits: Arc::new(Limits::new(connections)) }
    }

    /// Like [`Self::accept`], for a listener without TLS.
    pub async fn accept_plain(&self) -> Caller {
        let accepted = self.limits.next(&self.socket, FirstStep::Request).await;
        Caller { accepted, traffic: self.traffic, limits: Arc::clone(&self.limits) }
    }

    /// Waits until the limits allow another connection, and then for that. Cancel safe.
    pub async fn accept(&self) -> Caller {
        let accepted = self.limits.next(&self.socket, FirstStep::Handshake).await;
        Caller { accepted, traffic: self.traffic, limits: Arc::clone(&self.limits) }
    }
}

impl Caller {
    /// Performs the TLS handshake, and then asks `admit`, whose error is the reason for the log. A
    /// failure of either closes the connection and is logged.
    pub async fn open<T>(
        self,
        terms: &dyn Terms,
        admit: impl FnOnce() -> Result<T, String>,
    ) -> Option<(Connection, T)> {
        let Accepted { raw, address, handshake, permit } = self.accepted;
        let protocols = Protocols { plaintext: false, http2: Http2::FirstChoice };
        let opened = handshake::accept(raw, terms, protocols, handshake?).await;

        let admitted = opened.and_then(|(stream, certificate)| {
            let admission = admit().map_err(|why| rejection("refused after the handshake", why))?;
            let peer = Peer { address, certificate, login: None };
            Ok((Connection { stream: Box::new(stream), peer, permit }, admission))
        });
        admitted.inspect_err(|why| self.limits.rejections.log(self.traffic, address, why)).ok()
    }

    /// Opens the connection for HTTP/1.1: with a TLS handshake if there are `credentials`, and as
    /// it is after [`Gate::accept_plain`]. A failure closes the connection and is logged.
    pub async fn open_http(self, credentials: Option<&Credentials>) -> Option<Connection> {
        let Accepted { raw, address, handshake, permit } = self.accepted;
        let protocols = Protocols { plaintext: false, http2: Http2::Never };
        let opened = match credentials {
            Some(credentials) => handshake::accept(raw, credentials, protocols, handshake?).await,
            None => Ok((Stream::Plain(PrefixedStream::new(Bytes::new(), raw)), None)),
        };

        let logged =
            opened.inspect_err(|why| self.limits.rejections.log(self.traffic, address, why));
        let (stream, certificate) = logged.ok()?;
        Some(Connection {
            stream: Box::new(stream),
            peer: Peer { address, certificate, login: None },
            permit,
        })
    }

    /// Closes the connection without a handshake, and logs `reason`.
    pub fn turn_away(self, reason: String) {
        let rejection = rejection("refused before the handshake", reason);
        self.limits.rejections.log(self.traffic, self.accepted.address, &rejection);
    }
}

fn rejection(error: &'static str, reason: String) -> Rejection {
    Rejection { reason: Cow::Owned(reason), ..Rejection::new(error, "") }
}
