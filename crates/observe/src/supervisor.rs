//! Readiness notification for systemd's `Type=notify`. Without `NOTIFY_SOCKET` nothing is sent.
//! Failures are logged and never fatal.

use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

/// Limit on blocking when the supervisor's queue is full.
const SEND_TIMEOUT: Duration = Duration::from_secs(1);

/// The notification socket of the supervisor, if there is one.
pub struct Supervisor(Option<SocketAddr>);

impl Supervisor {
    /// Reads `NOTIFY_SOCKET`.
    #[must_use]
    pub fn from_env() -> Self {
        let Some(name) = std::env::var_os("NOTIFY_SOCKET") else { return Self(None) };
        let address = address(&name);
        if let Err(error) = &address {
            tracing::warn!(socket = ?name, %error, "ignoring an invalid NOTIFY_SOCKET");
        }
        Self(address.ok())
    }

    /// Reports that the member serves clients on `addresses`.
    pub fn ready(&self, addresses: &str) {
        self.notify(&format!("READY=1\nSTATUS=serving {addresses}"));
    }

    /// Reports that shutdown has begun.
    pub fn stopping(&self) {
        self.notify("STOPPING=1\nSTATUS=stopping");
    }

    fn notify(&self, message: &str) {
        let Some(address) = &self.0 else { return };
        match send(address, message.as_bytes()) {
            Ok(()) => tracing::debug!(message, "notified the supervisor"),
            Err(error) => tracing::warn!(message, %error, "cannot notify the supervisor"),
        }
    }
}

/// Parses a path, or an abstract socket name after `@`.
fn address(name: &OsStr) -> io::Result<SocketAddr> {
    match name.as_bytes() {
        [b'/', ..] => SocketAddr::from_pathname(name),
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name),
        _ => Err(io::Error::new(io::ErrorKind::InvalidInput, "it starts with neither / nor @")),
    }
}

fn send(address: &SocketAddr, message: &[u8]) -> io::Result<()> {
    let socket = UnixDatagram::unbound()?;
    socket.set_write_timeout(Some(SEND_TIMEOUT))?;
    socket.send_to_addr(message, address).map(drop)
}
