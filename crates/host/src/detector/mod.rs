//! The failure detector of a host: one pure state machine for all its accounts.
//!
//! It takes samples of each other host, each backend and the disk, and gives [`Verdicts`]. It has
//! no clock, task or I/O, and the files in `transcripts/` are the quickest way to see it at work.
//!
//! **Who leads is decided fast, and who is down slowly.** A sample that is a little late makes a
//! follower claim the lead, which is safe and costs one append. Only a failure that lasts changes
//! the placement, because that makes hosts load accounts.
//!
//! `times` has the few times from which all others follow. A `gauge` judges one series of samples,
//! `peer` one other host, and `machine` all of them together. `handle` shares it between tasks,
//! and `freezes` tells them when this process itself has stood still.

mod freezes;
mod gauge;
mod handle;
mod machine;
mod peer;
#[cfg(test)]
mod tests;
pub(crate) mod times;
mod verdicts;

pub(crate) use self::freezes::Thaw;
pub(crate) use self::handle::{Health, Interest};
pub(crate) use self::machine::Observation;
pub(crate) use self::peer::{Answer, LinkFailure};
pub(crate) use self::verdicts::{Condition, Mark, Resource, Verdicts};
