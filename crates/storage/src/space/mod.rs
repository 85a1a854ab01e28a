//! Keeps a member able to free disk space when the disk is full, and within its file descriptors.
//!
//! Freeing space takes space first: an entry for the delete, a rewritten value file, a checkpoint
//! without the deleted data. A member that had none left could never get out of a full disk. So it
//! holds some back, refuses the writes that add data once the disk is full, and spends the reserve
//! only on steps that give back more than they take.
//!
//! The journal crate's [`Reserve`](journal::file::Reserve) holds the space. `plan` decides how
//! much, and in which order space is freed; `keeper` maintains it beside the commit loop; `file`
//! writes into it and `removal` gives back to it. `descriptors` bounds the open value files.
//! `companion` keeps the optional files beside checkpoints and value files.

pub(crate) mod companion;
mod descriptors;
mod file;
mod keeper;
pub(crate) mod plan;
mod removal;

pub(crate) use descriptors::Descriptor;
pub use descriptors::limit_open_value_files;
pub(crate) use file::ReservedFile;
pub(crate) use keeper::Keeper;
pub(crate) use removal::{Retired, remove};
