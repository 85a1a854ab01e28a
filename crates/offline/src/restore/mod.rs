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

use std::fmt;
use std::io;
use std::path::Path;

pub use database::{Database, Loaded, Transcribed};
pub use destination::{ARCHIVE, Destination, RESTORING};
pub use engine::checkpoint::Saved;
pub use member::{Member, Translate};
pub use own::{Directory, checkpoint, is_directory_of_ours};
pub use shared::{EmptyJournal, ReservedJournal};

/// Receives the number of bytes that are done, and the total.
pub type Progress<'a> = &'a mut dyn FnMut(u64, u64);

/// The reason for which a store cannot be used, with the location and the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreError(pub String);

impl StoreError {
    pub(crate) fn io(path: &Path, error: &io::Error) -> Self {
        Self(format!("cannot use {}: {error}", path.display()))
    }
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for StoreError {}

impl From<engine::OpenError> for StoreError {
    fn from(error: engine::OpenError) -> Self {
        Self(error.to_string())
    }
}
