//! A host: one process that runs the members of many accounts.
//!
//! Every host is a member of the `catalogue`, and computes from it which accounts are its own. No
//! host commands another. Nor does correctness depend on their agreement: members of one account
//! on two hosts are just a cluster, which the slots of its journal order.
//!
//! To follow a connection, read `routing`, which finds a member of the account, and then
//! `accounts`, which loads, moves and unloads members. `detector` decides which host has failed,
//! from the samples that `health` takes, and `links` is what hosts say to each other. None of these
//! touches a socket, a file or TLS, so that the simulation can run them. [`Running`] adds those for
//! a real process, with its `listeners`. [`life`] restores, branches, rolls back and erases the
//! accounts of such a process, and looks after those that are not loaded. Its [`Recorder`] keeps
//! their service records.

mod accounts;
mod catalogue;
mod context;
mod detector;
pub mod drill;
mod health;
mod host;
pub mod life;
mod links;
mod listeners;
mod locator;
mod members;
mod recorder;
mod routing;
mod running;
mod service;
mod tables;

pub use accounts::tenant::keys_of;
pub use catalogue::{Catalogue, CatalogueError, is_catalogue, read_all as read_catalogue};
pub use config::HostSettings as Settings;
pub use context::{Counters, Parts};
pub use host::Host;
pub use listeners::Roster;
pub use members::Members;
pub use recorder::Recorder;
pub use running::Running;
pub use tables::refusals::{RefusalReason, Refusals, Refused};
pub use tables::residents::{Resident, ResidentState, Unavailable, Visit};
pub use tables::visitors::AccountVisitors;
