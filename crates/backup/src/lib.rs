//! Continuous backup to an archive, and point-in-time restore from it.
//!
//! An archive holds *timelines*. A timeline is one history of a cluster: checkpoints, and *segments* with the journal's
//! entries between and after them. A restore or repair starts the next timeline. Objects are immutable and their names
//! describe them, so a listing is the whole [`Catalog`] and there is no index to keep consistent.
//!
//! `write` runs on the leader; `read` is behind `meridian restore` and `meridian backup`.

mod catalog;
mod envelope;
mod error;
mod keys;
mod name;
pub mod owner;
mod read;
mod segment;
mod store;
#[cfg(test)]
mod tests;
pub mod timestamp;
mod write;

pub use catalog::{Catalog, Checkpoint, Segment, Timeline};
pub use error::Error;
pub use keys::KeyInventory;
pub use name::{Link, Point, TimelineId};
pub use read::{ArchiveCopy, Progress, Report, Restored, Selection, Target, restore, verify};
pub use store::Store;
pub use write::{Archiver, HeldJournal, Options, Retention, Stats};
