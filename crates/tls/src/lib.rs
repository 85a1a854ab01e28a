//! Certificate verification. Chains follow the rules of Go's `crypto/x509` and `crypto/tls`,
//! because existing certificates were issued for etcd. Host names follow Go's rules, or libpq's for
//! PostgreSQL.
//!
//! AWS-LC verifies signatures. No library does the rest: rustls-webpki rejects version 1
//! certificates, AWS-LC rejects clients with only `anyExtendedKeyUsage`, and x509-parser skips name
//! constraints that it cannot parse.
//!
//! `tests/answers.rs` compares every rule with results recorded from Go.

mod algorithm;
mod certificate;
mod chain;
mod constraints;
mod der;
mod domain;
mod error;
mod extensions;
mod files;
mod handshake;
mod key;
mod libpq;
mod mailbox;
mod name;
mod names;
mod pem;
mod policy;
mod servers;
mod signature;
mod signing;
mod uri;

pub use certificate::{Certificate, MalformedCertificate, Seconds};
pub use chain::{Roots, first_to_expire};
pub use error::{Cause, VerifyError, format_time, verify_error};
pub use extensions::Purpose;
pub use files::{Certificates, PemError, authorities, certificates, private_key};
pub use handshake::{schemes, verify_tls12, verify_tls13};
pub use name::Name;
pub use names::AlternativeNames;
pub use pem::{Block, MalformedBlock, Pem};
pub use servers::{Names, ServerVerifier, seconds};
pub use signing::{PublicKey, signing_key};
