//! Gives a store another state. Restore, repair, rollback, branch, drill, salvage and conversion
//! all take the same two steps, for a server and for an account:
//!
//! 1. [`plan()`] compares a [`Source`] with what the target holds now. It does no I/O but to read
//!    values. The [`Plan`] tells what would happen to keys, leases, users and clients, which is all
//!    that a `--dry-run` needs.
//! 2. [`install()`] chooses the revision and the epoch at which the store goes on, and has one of
//!    the [`targets`] take the state. Each does so in one step that can be repeated.
//!
//! Clients remember more than revisions. `sessions` ends the leases of those that hold locks,
//! and `takeover` makes every leader give up before a running store goes back. [`partial`] takes a
//! part of the keys back by ordinary writes, and so installs nothing.
//!
//! [`sources`] reads the states that a restore begins with, and [`drill`] rehearses one. If several
//! states of a store are left, [`remains`] makes one of them the source, and [`proposal`] says
//! which.

mod access;
mod difference;
pub mod drill;
mod install;
mod kubernetes;
mod locks;
pub mod partial;
mod plan;
pub mod proposal;
pub mod remains;
pub mod repair;
pub mod risk;
mod sessions;
pub mod snapshot;
pub mod sources;
mod takeover;
pub mod targets;
#[cfg(test)]
mod tests;
pub mod watchers;

pub use self::difference::{Changes, Difference, PrefixChanges, Rest};
pub use self::install::{Delivery, Installed, Target, WRONG_CLOCK, install};
pub use self::plan::{Content, Plan, Present, Revisions, Source, plan};
