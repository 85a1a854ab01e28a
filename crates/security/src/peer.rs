//! Who is at the other end of a connection.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;

use tokio::sync::watch;

use crate::client_certificate::ClientCertificate;

/// The passwords that one connection may give before one is right.
const MAX_ATTEMPTS: u32 = 16;

/// The other end of a connection.
#[derive(Clone, Debug, Default)]
pub struct Peer {
    /// `None` on a unix socket.
    pub address: Option<SocketAddr>,
    /// `None` without TLS, or if the listener requests no client certificate.
    pub certificate: Option<Arc<ClientCertificate>>,
    /// Only for a connection to an account that has shown no certificate.
    pub login: Option<Arc<Login>>,
}

/// Whether the client of a connection has shown who it is.
#[derive(Debug, Default)]
pub struct Login {
    has_succeeded: watch::Sender<bool>,
    attempts: AtomicU32,
}

impl Login {
    /// Notes that the client has given a right password or a valid token.
    pub fn succeed(&self) {
        self.has_succeeded.send_replace(true);
    }

    /// Completes once it has.
    pub async fn success(&self) {
        drop(self.has_succeeded.subscribe().wait_for(|it| *it).await);
    }

    /// Counts a password that the client gives. False if it has given too many without success.
    pub fn may_try(&self) -> bool {
        self.attempts.fetch_add(1, Relaxed) < MAX_ATTEMPTS
    }
}

impl Peer {
    /// The login that this client has yet to complete.
    #[must_use]
    pub fn pending_login(&self) -> Option<&Login> {
        self.login.as_deref().filter(|login| !*login.has_succeeded.borrow())
    }

    /// The common name of the client certificate, which may be empty.
    #[must_use]
    pub fn common_name(&self) -> Option<&Arc<str>> {
        self.certificate.as_ref().map(|certificate| &certificate.common_name)
    }
}
