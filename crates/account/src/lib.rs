//! What a service knows of its accounts and hosts, and where each account belongs.
//!
//! An operator declares a [`Document`]. The catalogue keeps it in an [`Account`], beside what the
//! service adds: an id, keys and a phase. [`Contents`] is the whole catalogue at one revision, and
//! [`placement`] computes from it which hosts run an account, and [`capacity`] whether they have
//! the room. Nothing here does I/O.

pub mod allotment;
pub mod authority;
pub mod capacity;
mod contents;
mod document;
mod edits;
mod host;
mod id;
mod issued;
mod name;
pub mod place;
pub mod placement;
mod record;
mod seniority;
mod serial;
mod service;
pub mod service_record;
pub mod trust;
mod usage;

pub use contents::{Change, Contents, Exclusions};
pub use document::{Clients, Document, Retention, Throughput};
pub use host::{Host, HostFault, Presence};
pub use id::AccountId;
pub use name::{Name, NameError};
pub use record::{Account, AccountKey, IssuedCertificate, KeyPair, KnownClient, Phase, Secret};
pub use seniority::{Declaration, Seniority};
pub use serial::Serial;
pub use service::{Rotation, Service};
pub use usage::{Claim, Footprint, HostLoad, Size};
