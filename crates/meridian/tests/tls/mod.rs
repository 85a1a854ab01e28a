//! Client TLS (credentials, handshakes, listeners), and peer connections with and without TLS.

mod attacks;
mod credentials;
mod credentials_changed;
mod credentials_kinds;
mod credentials_opened;
mod credentials_refused;
mod listeners;
mod peer_connections;
mod pings;
mod refused;
pub(crate) mod served;
pub(crate) mod support;
