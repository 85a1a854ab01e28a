//! A server of an address.

use std::fmt;

/// A server that may be the primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// A host name, an IP address or the directory of a Unix socket.
    pub name: String,
    /// Its port, which also names the socket in a directory.
    pub port: u16,
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.name, self.port)
    }
}
