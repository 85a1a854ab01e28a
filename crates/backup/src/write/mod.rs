//! The writing side. `archiver` runs `copier` and `maintenance` while the member is the leader, and
//! `prover` tests what they have written.

mod archiver;
mod checkpoint;
mod context;
mod copier;
mod expiry;
mod hold;
mod lineage;
mod maintenance;
mod prover;
mod stats;

pub use archiver::Archiver;
pub use context::Options;
pub use hold::HeldJournal;
pub use lineage::lost_revision;
pub use prover::Prover;
pub use stats::Stats;
