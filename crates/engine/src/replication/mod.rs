//! Replication between the members that share a journal (`docs/internals/replication.md`).
//!
//! There is no consensus protocol here, because the journal decides already: a slot is written
//! once, and every member applies the same entries in the same order. What is left is to make that
//! fast. Members that all appended would keep losing slots to one another, so one of them *leads*.
//! The others forward their commands to it, and it sends them each entry as soon as that is
//! durable.
//!
//! # Why a second leader does no harm
//!
//! A member becomes the leader with an entry that claims the next *epoch*, and every entry names
//! the epoch in which it was made. A leader that was replaced without noticing can go on appending,
//! but one of two things happens:
//!
//! * Its slot is taken. It reads and applies the entry that is there, and so reaches the claim.
//! * Its entry lands behind the claim. The state machine then finds that the entry's epoch is over,
//!   and makes all its commands *void*, on every member alike.
//!
//! Nor can it serve a stale read, because the leader too asks the journal for every linearizable
//! read (`handle`). No step of this argument has a clock in it. Time-outs only decide *when* a
//! member claims, so a wrong one costs an election and never data.
//!
//! All this takes for granted that the journal keeps what it has acknowledged. `lost_entries.rs`
//! explains what happens if it does not.
//!
//! # The modules
//!
//! * `protocol` makes all decisions and does no I/O. `driver` feeds it events inside the commit
//!   loop and carries out its actions, and `handle` is the way to the driver from other tasks.
//! * `barrier` lets linearizable reads share their requests to the journal. A far member asks the
//!   leader instead, in `confirmation`, and compares the answer with its `nonces`.
//! * `connection` and `followers` are the two ends of a peer connection, over which the types of
//!   `message` travel. `admission` decides whom the leader serves, and `introduction` shows that
//!   both ends use the same journal. `feed` chooses the entries for one connection. The server
//!   provides the network by implementing [`Peers`].
//! * `join` runs once, before all of these. It asks `seat` which member the starting `process` is.
//! * `attendance` then keeps the list of members true: `tenure` ends a process that a newer one has
//!   replaced, and `silence` retires members that are gone.
//! * `roster` notices who comes, goes and leads, and `changes` writes that to the log. Nothing
//!   depends on either.

mod admission;
mod attendance;
mod barrier;
mod changes;
mod confirmation;
mod connection;
mod driver;
mod feed;
mod followers;
mod handle;
mod introduction;
mod join;
mod lease_service;
mod membership;
mod message;
mod nonces;
mod options;
mod place;
mod process;
mod protocol;
mod regime;
mod reshare;
mod roster;
mod seat;
mod silence;
mod tenure;

pub(crate) use handle::{DriverHandle, DriverSlot};
pub(crate) use introduction::Introduction;
pub(crate) use join::{Joined, join};
pub use membership::Membership;
pub use message::{
    FollowerMessage, Hello, LeaderMessage, LeaseRequest, LeaseResponse, Overview, Position,
    Processes, Reach, Report, Wants,
};
pub use options::{
    ClusterOptions, ConnectError, FoundingMember, Joining, Listing, LocalMember, PeerConnection,
    Peers,
};
pub use place::{Place, Standing};
pub use process::Process;
pub(crate) use regime::{Change, Regime};
pub(crate) use reshare::keep_shared_checkpoint;

pub use crate::level::held_back;
pub use crate::status::Role;
pub use crate::verdicts::{OwnFault, PeerFault, Verdicts};
