//! Who is at the other end of a connection.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::client_certificate::ClientCertificate;

/// The other end of a connection.
#[derive(Clone, Debug, Default)]
pub struct Peer {
    /// `None` on a unix socket.
    pub address: Option<SocketAddr>,
    /// `None` without TLS, or if the listener requests no client certificate.
    pub certificate: Option<Arc<ClientCertificate>>,
}

impl Peer {
    /// The common name of the client certificate, which may be empty.
    #[must_use]
    pub fn common_name(&self) -> Option<&Arc<str>> {
        self.certificate.as_ref().map(|certificate| &certificate.common_name)
    }
}
