//! The reading side: choose a timeline, load a checkpoint, replay segments.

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
pub use restore::{Restored, restore, restore_into};
pub use target::{Selection, Target};
pub use verify::{Report, verify};
