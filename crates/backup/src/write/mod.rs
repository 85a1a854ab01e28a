//! The writing side. `archiver` runs `copier` and `maintenance` while the member is the leader.

mod archiver;
mod checkpoint;
mod context;
mod copier;
mod hold;
mod maintenance;
mod retention;
mod stats;

pub use archiver::Archiver;
pub use context::Options;
pub use hold::HeldJournal;
pub use retention::Retention;
pub use stats::Stats;
