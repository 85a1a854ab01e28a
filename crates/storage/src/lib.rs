//! Keeps a member's state on its disk: checkpoints, value files, and the space for both.
//!
//! The journal has every change, and this crate has what the changes have led to. It runs no loop
//! of its own. The engine's commit loop owns a [`Checkpointer`](checkpoint::Checkpointer), a
//! [`Mover`](values::Mover) and a [`Scrubber`](damage::Scrubber), which give their blocking work to
//! a [`Spawner`]. Commands that work on a store at rest use the same readers and writers.
//!
//! Every folder comes as a [`DiskPath`], so the caller decides which disk the files are on.
//!
//! # Where to begin reading
//!
//! | question | module |
//! |---|---|
//! | When is a checkpoint written, and why does a crash lose nothing? | `checkpoint` |
//! | Where do the values of a large store go? | `values` |
//! | What if a file is damaged? | `damage` |
//! | What if the disk is full? | `space` |
//! | How are the entries after a checkpoint read? | `entries` |

// Tests look at the files, and damage them, behind the back of the disk.
#![cfg_attr(test, allow(clippy::disallowed_methods, clippy::disallowed_types))]

mod archive;
pub mod checkpoint;
mod cursor;
pub mod damage;
mod disk_path;
mod duty;
pub mod entries;
mod error;
mod object_blocks;
mod options;
mod pack_object;
mod progress;
mod space;
mod spawner;
pub mod values;

pub use archive::Archive;
pub use disk_path::DiskPath;
pub use duty::Duty;
pub use error::{Fault, OpenError, REPLACE};
pub use options::Options;
pub use pack_object::REPORTED;
pub use progress::ProgressLog;
pub use space::limit_open_value_files;
pub use spawner::{Guarded, Spawner, Threads};
