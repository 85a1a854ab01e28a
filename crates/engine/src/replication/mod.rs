//! Replication between the members that share a journal (`docs/replication.md`).
//!
//! `protocol` makes all decisions and does no I/O. `driver` feeds it events inside the commit loop
//! and carries out its actions. `handle` is the way to the driver from other tasks, `connection`
//! and `followers` are the two ends of a peer connection, and `join` runs once before all of them.
//! `admission` decides whom the leader serves. The server provides the network by implementing
//! [`Peers`].
//!
//! `seat` decides for `join` which member a `process` is. Afterwards `attendance` keeps the list of
//! members true: `tenure` ends a process that a newer one has replaced, and `silence` retires
//! members that are gone.

mod admission;
mod attendance;
mod barrier;
mod connection;
mod driver;
mod followers;
mod handle;
mod join;
mod membership;
mod message;
mod options;
mod process;
mod protocol;
mod seat;
mod silence;
mod tenure;

pub(crate) use driver::Driver;
pub(crate) use handle::DriverHandle;
pub(crate) use join::join;
pub use membership::Membership;
pub use message::{FollowerMessage, Hello, LeaderMessage, LeaseRequest, LeaseResponse};
pub use options::{ClusterOptions, Joining, Listing, LocalMember, PeerConnection, Peers};
pub use process::Process;

pub use crate::level::held_back;
pub use crate::status::Role;
