//! Replication between the members that share a journal (`docs/replication.md`).
//!
//! `protocol` makes all decisions and does no I/O. `driver` feeds it events inside the commit loop and carries out its
//! actions. `handle` is the way to the driver from other tasks, `connection` and `followers` are the two ends of a peer
//! connection, and `join` runs once before all of them. `admission` decides whom the leader serves. The server provides the network by implementing [`Peers`].

mod admission;
mod barrier;
mod connection;
mod driver;
mod followers;
mod handle;
mod join;
mod membership;
mod message;
mod options;
mod protocol;

pub(crate) use driver::Driver;
pub(crate) use handle::DriverHandle;
pub(crate) use join::join;
pub use membership::Membership;
pub use message::{FollowerMessage, Hello, LeaderMessage, LeaseRequest, LeaseResponse};
pub use options::{ClusterOptions, LocalMember, PeerConnection, Peers};

pub use crate::level::held_back;
pub use crate::status::Role;
