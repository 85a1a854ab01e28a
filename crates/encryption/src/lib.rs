//! Encryption at rest. `docs/deploy/security.md` is the manual; `docs/internals/format.md` has the
//! bytes.
//!
//! A [`Provider`] (a key from the configuration file, or a KMS) wraps a random *data key*. Entries,
//! checkpoints, value files and archive objects are encrypted with AES-256-GCM under keys derived
//! from it, and each carries the wrapped data key, its *envelope*. So each can be read with the
//! provider alone, and the provider is called once per data key, never for a request. Only entries
//! share an envelope, if it is large (`anchor.rs`).
//!
//! [`Encryption`] is the handle for all of that. `provider`, `data_key` and `keyring` have the
//! keys; `entry`, `blocks`, `values` and `write_key` the four formats; `wrapper` encrypts a
//! journal, and `history` ties its entries to one another. [`rotation`] changes the key of a
//! running cluster, and tells when the old one may be destroyed.

mod anchor;
mod blocking;
mod blocks;
mod data_key;
mod entry;
mod error;
mod handle;
mod history;
mod keyring;
mod provider;
pub mod rotation;
mod settling;
mod values;
mod wrapper;
mod write_key;

pub use anchor::{ANCHOR_REACH, first_needed};
pub use blocking::{ThreadError, unblock};
pub use blocks::{BlockCipher, key_of_header};
pub use error::Error;
pub use handle::{CheckpointSealer, Encryption};
pub use provider::{FileKey, IDENTITY, Kms, KmsError, Provider, Wrapped};
pub use rotation::ArchiveKeys;
pub use values::{ValueCipher, ValueOpener, ValueSealer};
pub use write_key::WriteKey;

#[cfg(test)]
mod tests;
