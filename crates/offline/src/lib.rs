//! A store at rest: its data directory, its check and salvage, and the sources and
//! targets of a restore or a conversion.
//!
//! Nothing here runs a commit loop. It reads checkpoints and entries with the engine's own code, so
//! that it sees exactly the state that a member would start with.

pub mod check;
pub mod conversion;
pub mod data_dir;
mod error;
pub mod restore;
pub mod salvage;
pub mod timeline;
