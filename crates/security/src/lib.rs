//! Authentication: TLS certificates, passwords, and the tokens that clients get for them.
//!
//! A [`config::Tls`](config::Tls) has the settings; [`Credentials`] holds the present
//! contents of its files and makes the rustls configuration of new connections. Authorization is
//! part of the state machine.

mod addresses;
mod client_certificate;
mod client_config;
mod configuration;
mod credentials;
mod files;
mod material;
mod passwords;
#[cfg(test)]
mod passwords_tests;
mod queue;
mod reason;
mod revoked;
mod self_signed;
mod sources;
pub mod tokens;
mod validity;
mod verifier;

pub use addresses::check as check_address;
pub use client_certificate::ClientCertificate;
pub use client_config::{ClientTls, from_environment as client_config_from_env};
pub use credentials::{Credentials, CredentialsError};
pub use passwords::{Password, Passwords};
pub use tokens::Tokens;
pub use validity::Validity;
pub use verifier::with_reason;
