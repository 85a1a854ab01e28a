//! The journal and the archive in an object store: S3 and compatible stores, Azure Blob Storage and
//! Google Cloud Storage.
//!
//! [`Address`] parses the URL, `config` finds the endpoint and the credentials, `store` sends
//! single requests, and `bucket` adds the prefix, retries and counters. [`BucketJournal`] and
//! [`BucketObjects`] are built on `bucket`.
//!
//! The journal is the shared client of `journal::remote` over `items`. It is safe only if the store
//! lets one create of a key succeed, and a read sees every acknowledged write. `probe` tests that
//! at each start, and `refusal` takes care that no other error passes for "absent" or "taken".

mod bucket;
mod config;
mod error;
mod format;
mod items;
mod journal;
mod objects;
mod prefix;
mod probe;
mod refusal;
pub mod service;
mod stats;
mod store;

pub use address::bucket::Address;
pub use config::endpoint;
pub use journal::{BucketJournal, START_TIMEOUT};
pub use objects::BucketObjects;
pub use prefix::Prefix;
pub use stats::{Operation, Stats};
pub use store::{Blob, Condition};

#[cfg(test)]
#[path = "../../journal/tests/contract/objects.rs"]
mod objects_suite;
#[cfg(test)]
#[path = "../../journal/tests/contract/suite.rs"]
mod suite;
#[cfg(test)]
mod tests;
