//! Continuous backup to an archive, and point-in-time restore from it.
//!
//! An archive holds *timelines*. A timeline is one history of a cluster: checkpoints, and
//! *segments* with the journal's entries between and after them. A restore, repair or rollback
//! starts the next timeline. Objects are immutable and their names describe them, so a listing is
//! the whole [`Catalog`] and there is no index to keep consistent. Only the packs that a checkpoint
//! shares with earlier ones have to be looked up in it (`contents`).
//!
//! `write` runs on the leader; `read` is behind `meridian restore` and `meridian backup`.
//!
//! These things make an archive worth relying on, and each is argued where it is kept:
//!
//! * It is **complete**: the journal is not trimmed past it, and it skips no entry (`write`).
//! * It is **this store's**, and a timeline never mixes two histories ([`owner`],
//!   `write::lineage`). A copy of the store does not write to it (`write::applicant`), and where
//!   history has forked, no side wins by itself ([`Succession`]).
//! * **Retention** never deletes what a retained moment needs, whatever the clocks show
//!   (`write::expiry`).
//! * A **restore** gives the state that was asked for, or says why it may not have (`read`).

mod catalog;
mod challenge;
mod contents;
mod envelope;
mod error;
mod heritage;
mod keys;
mod name;
mod note;
pub mod owner;
mod partial;
mod read;
mod segment;
mod store;
mod succession;
#[cfg(test)]
mod tests;
pub mod timestamp;
mod write;

pub use basics::Retention;
pub use catalog::{Catalog, Checkpoint, Jump, Segment, Timeline};
pub use challenge::{abandon, is_written};
pub use error::Error;
pub use heritage::{Ends, Heritage};
pub use keys::KeyInventory;
pub use name::{Link, Point, TimelineId};
pub use note::{Origin, PartialRollback, Proof};
pub use partial::PartialFlags;
pub use read::{
    ArchiveCopy, Doubt, Progress, Report, Restored, Selection, Target, history_since,
    newest_intact, restore, restore_into, verify,
};
pub use store::Store;
pub use succession::Succession;
pub use write::{
    Archiver, Binding, Clearance, HeldJournal, JobProgress, Missing, Options, Prover, Refusal,
    RunningTime, Stats, Turns, until_expiry, until_test,
};
