//! The reading side: choose a timeline, load a checkpoint, replay segments.

mod copy;
mod replay;
mod restore;
mod target;
mod verify;

pub use copy::ArchiveCopy;
pub use replay::Progress;
pub use restore::{Restored, restore};
pub use target::{Selection, Target};
pub use verify::{Report, verify};
