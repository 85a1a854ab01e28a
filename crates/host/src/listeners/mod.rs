//! A host's sockets and TLS: the listeners for clients, and both ends of the links to other hosts.
//!
//! `clients` ends a client's TLS. During the handshake it asks `roster` which account the
//! certificate opens, and afterwards gives the stream to the host. `standing` says whether the
//! roster is recent enough. `links` needs no roster, because the service's CA signs only for hosts.
//! Both get their own certificates from `certificate`, and compute on the threads of `handshakes`.

mod catch_up;
mod certificate;
mod clients;
mod handshakes;
mod links;
mod peer_port;
mod roster;
mod standing;

pub(crate) use clients::ClientListener;
pub(crate) use links::Links;
pub(crate) use peer_port::PeerPort;
pub use roster::Roster;
