//! Reads another store into a [`State`](state::State) and writes it as a new data directory or
//! shared journal. The source is etcd's database and write-ahead log, or a checkpoint or data
//! directory of Meridian.
//!
//! Sources are checked while they are read. An error names the location of the damage.

mod database;
mod destination;
mod member;
mod own;
mod shared;
pub mod wal;

pub use database::{Database, Loaded, Transcribed};
pub use destination::Destination;
pub use member::{Member, Translate};
pub use own::{Directory, checkpoint};
pub use shared::{EmptyJournal, ReservedJournal};
pub use storage::checkpoint::Saved;

pub use crate::error::StoreError;

/// Receives the number of bytes that are done, and the total.
pub type Progress<'a> = &'a mut dyn FnMut(u64, u64);
