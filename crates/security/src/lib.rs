//! Authentication: finds out who a client or a peer is. What a user may do is decided by the state
//! machine.
//!
//! For TLS, begin with [`Credentials`]. It holds the present contents of the files that a
//! [`config::Tls`] names, and makes the rustls configuration of each new connection. For etcd's
//! users, [`Passwords`] verifies a password, and [`Tokens`] issues and verifies the token that the
//! client then sends with every request.

mod addresses;
mod client_certificate;
mod client_config;
mod configuration;
mod credentials;
mod error;
mod files;
mod material;
mod password_check;
mod passwords;
#[cfg(test)]
mod passwords_tests;
mod peer;
mod queue;
mod reason;
mod revoked;
mod self_signed;
mod sources;
pub mod tokens;
mod validity;
mod verifier;

pub use addresses::{AddressMismatch, check as check_address};
pub use client_certificate::ClientCertificate;
pub use client_config::{ClientTls, SettingNames};
pub use configuration::{protocol_versions, provider};
pub use credentials::Credentials;
pub use error::{CredentialsError, FileError};
pub use passwords::{Password, Passwords};
pub use peer::{Login, Peer};
pub use reason::HandshakeSources;
pub use tokens::Tokens;
pub use validity::{FileDates, Outgoing, Validity};
pub use verifier::with_reason;
