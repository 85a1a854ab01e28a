//! The writing side. `archiver` runs `copier` and `maintenance` while the member is the leader, and
//! `prover` tests what they have written. Nothing is written before `applicant` has
//! found that this process may.
//!
//! # Why the archive is complete
//!
//! The *head* is the last entry that was copied. Writes never wait for it; the journal does.
//!
//! 1. A timeline begins with a checkpoint, and each segment begins right after the head and names
//!    it. So there is no gap (`copier`).
//! 2. The head moves only after its object is stored, and the archive was found to be the right one
//!    before and after that (`context`).
//! 3. The journal is never trimmed past the head (`hold`). However long the archive is away, the
//!    entries that were never copied are still there.
//! 4. No progress is stored anywhere else. A new leader lists the archive, and continues a timeline
//!    only if its journal has the very entry that the timeline ends with. Otherwise it begins a new
//!    one (`lineage`).
//!
//! Objects can still be lost or damaged later. `maintenance` finds what its listings show and
//! `prover` the rest by restoring, and both answer with a new checkpoint. The journal does not
//! help then: it is trimmed behind the head as before, because its entries could not fill the gap.
//! Until that checkpoint is stored, the archive cannot be restored beyond the gap.
//!
//! # Rest
//!
//! All these tasks look at the engine once in an interval. While the engine of an idle account
//! rests, each finishes its work and then waits for the engine without a timer. Its host watches
//! the archive meanwhile, as for an account that is not loaded, and wakes the engine when something
//! is due (`due`). Nobody does that for any other store, so its tasks never rest.

mod applicant;
mod archiver;
mod binding;
mod checkpoint;
mod clearance;
mod context;
mod copier;
mod due;
mod expirer;
mod expiry;
mod hold;
mod jobs;
mod lineage;
mod maintenance;
mod packs;
mod prover;
mod replacement;
mod running_time;
mod stats;
mod turns;

pub use archiver::Archiver;
pub use binding::{Binding, Missing};
pub use clearance::{Clearance, Refusal};
pub use context::Options;
pub use due::{until_expiry, until_test};
pub use hold::HeldJournal;
pub use jobs::JobProgress;
pub use prover::Prover;
pub use running_time::RunningTime;
pub use stats::Stats;
pub use turns::Turns;
