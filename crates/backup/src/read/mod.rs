//! The reading side: choose a timeline, load a checkpoint, replay segments.
//!
//! `target` and `moment` plan from the names alone: which timeline, from which checkpoint, up to
//! which segment. `replay` then finds the exact place, since it sees the clock of each entry and
//! the revision after each command. `restore` joins the two.
//!
//! A restore that silently gives another state than was asked for is worse than one that fails. So
//! a gap or a damaged segment is an error, a choice between two histories is left to the operator,
//! and whatever makes a time uncertain comes back as a [`Doubt`].

mod copy;
mod doubt;
mod moment;
mod replay;
mod restore;
mod target;
mod verify;

pub use copy::ArchiveCopy;
pub use doubt::Doubt;
pub use replay::Progress;
pub(crate) use replay::{Goal, Replay};
pub use restore::{Restored, history_since, newest_intact, restore, restore_into};
pub use target::{Selection, Target};
pub use verify::{Report, verify};
