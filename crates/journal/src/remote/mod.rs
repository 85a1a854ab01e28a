//! The shared part of all remote journals. [`Client`] appends, reads, trims and stores objects; a
//! backend provides a few primitives:
//!
//! * [`Session`], for a database that can create a slot conditionally on its predecessor, as SQL
//!   can;
//! * [`items::Items`], for a service that can only create an item if its name is free, like
//!   document and object stores.
//!
//! A client has three sessions, so that a large upload or a slow read never delays an append:
//!
//! | session | used by | for |
//! |---|---|---|
//! | append | the task in `appending.rs` | creating slots, in order |
//! | read | the task in `reading.rs` | entries, the tail, and the check for lost entries |
//! | background | `background.rs` | `chunks.rs`, `objects.rs` and trims |
//!
//! Three things can go wrong with a database at the other end of a network. Each has its argument
//! at the top of one file:
//!
//! * A request gets no response, and may take effect at any later time: `appending.rs`.
//! * The database loses entries that it had acknowledged, through a failover to a lagging standby
//!   or a restore from a backup: `known.rs`.
//! * A delayed request creates a slot again after it was trimmed and deleted: `items/removal.rs`.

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
mod outage;
mod reading;
mod retry;
mod shared_ping;
mod stats;

pub use backend::{
    Backend, BatchResult, Content, Created, Expected, Key, KnownSlot, Limits, Note, Occupant,
    Owner, ReadBatch, ReadRange, Record, RecordKind, Response, Role, Session, State, Stored,
};
pub use chunks::Pointer;
pub use client::{Client, Options, Remote};
pub use failure::Failure;
pub use known::{EntryId, Known, LastTwo, Observed};
pub use outage::Outage;
pub use retry::{AdaptiveTimeout, Retry, SOON, TimeoutRange};
pub use shared_ping::SharedPing;
pub use stats::Stats;

/// The maximum size of a body. Chunks would allow more, but a body is sent and read as a whole.
pub const MAX_BODY: usize = 60 << 20;
