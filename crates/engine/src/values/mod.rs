//! Keeps the values of a large store on disk.
//!
//! Keys and the newest values are in memory. `plan` decides which segments go to a new value file,
//! `mover` has `writer` write it beside the commit loop, and `file` reads it. A value file counts
//! once a checkpoint names it, and is removed after the first checkpoint that no longer does; until
//! then the journal has everything.

mod damage;
mod ends;
mod file;
mod folder;
mod format;
mod machine;
mod mover;
mod options;
mod plan;
mod shares;
mod writer;

pub use damage::DamageReport;
pub use damage::{DAMAGED, FailedReads};
pub(crate) use file::Named;
pub use folder::ValueFolder;
pub use format::{encryption_header, id_of, path_of};
pub use machine::container_memory_limit;
pub(crate) use mover::{MoveResult, Mover};
pub use options::ValueOptions;
pub(crate) use plan::keys_fill_limit;
pub use plan::{Pressure, ValueStatus};
pub use shares::MemoryShares;
