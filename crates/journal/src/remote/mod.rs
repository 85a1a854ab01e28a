//! The shared part of all remote journals. [`Client`] appends, reads, trims and stores objects; a
//! backend provides a few primitives:
//!
//! * [`Session`], for a database that can create a slot conditionally on its predecessor, as SQL
//!   can;
//! * [`items::Items`], for a service that can only create an item if its name is free, like
//!   document and object stores.
//!
//! A database can lose acknowledged entries through a failover to a lagging standby or a restore
//! from backup. [`Known`] detects that on every backend.

mod appending;
mod backend;
mod background;
mod chunks;
mod client;
mod connection;
mod failure;
pub mod items;
mod known;
mod log;
mod objects;
mod reading;
mod retry;
mod stats;

pub use backend::{
    Backend, BatchResult, Content, Created, Key, Limits, Note, Owner, ReadBatch, Record, Response,
    Role, Session, State, Stored,
};
pub use chunks::Pointer;
pub use client::{Client, Options, Remote};
pub use failure::Failure;
pub use known::{Found, Known, EntryId};
pub use retry::{Retry, SOON};
pub use stats::Stats;

/// The maximum size of a body. Chunks would allow more, but a body is sent and read as a whole.
pub const MAX_BODY: usize = 60 << 20;
