//! A host: one process that runs the members of many accounts.
//!
//! Every host is a member of the `catalogue`, and computes from it which accounts are its own. No
//! host commands another. Nor does correctness depend on their agreement: members of one account
//! on two hosts are just a cluster, which the slots of its journal order.
//!
//! To follow a connection, read `route`, which finds the host that has the account, and then
//! `residence`, which loads, moves and unloads it. `admission` decides whether it may be loaded,
//! and `copies` has other hosts load it too. `probes` notices that another host has died, and
//! `checks` that this one cannot serve. `detour` publishes how far it is from the journal, `usage`
//! what it carries, and `link` is what hosts say to each other. None of these touches a socket, a
//! file or TLS, so that the simulation can run them. [`Running`] adds those for a real process, and
//! `door` has its TLS. [`life`] restores, branches, rolls back and erases the accounts of such a
//! process, and looks after those that are not loaded. Its [`Recorder`] keeps their service
//! records.

mod admission;
mod catalogue;
mod checks;
mod context;
mod copies;
mod detour;
mod door;
pub mod drill;
mod health;
mod host;
mod incoming;
pub mod life;
mod link;
mod loads;
mod locator;
mod measurement;
mod members;
mod memory_monitor;
mod neighbours;
mod pass_through;
mod presence;
mod probes;
mod recorder;
mod refusals;
mod residence;
mod residents;
mod route;
mod running;
mod service;
mod shares;
mod steward;
mod tenant;
mod usage;
mod witness;

pub use catalogue::{Catalogue, CatalogueError, is_catalogue, read_all as read_catalogue};
pub use config::HostSettings as Settings;
pub use context::{Counters, Parts};
pub use host::Host;
pub use members::Members;
pub use recorder::Recorder;
pub use refusals::{RefusalReason, Refusals, Refused};
pub use residents::{Resident, ResidentState, Unavailable, Visit};
pub use running::Running;
pub use tenant::keys_of;
