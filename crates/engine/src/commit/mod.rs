//! The commit path: order, append, apply, publish, respond.
//!
//! A command passes `inbox`, `backlog`, `pipeline` and `applier`. `node` owns the last three, and
//! `run` is the one task that drives it. A [`Coordinator`] decides when this member may append.

mod applier;
mod backlog;
mod continuity;
mod coordinator;
mod deletions;
pub(crate) mod gate;
mod inbox;
mod journal_room;
mod lease_clock;
mod node;
mod outages;
mod pipeline;
mod quota;
mod run;
mod shared;

pub(crate) use applier::{Applier, EntryTimes};
pub(crate) use backlog::Batch;
pub(crate) use continuity::Continuity;
pub(crate) use coordinator::{Coordinator, Standalone};
pub use inbox::Committed;
pub(crate) use inbox::ForwardedId;
pub(crate) use lease_clock::Renewal;
pub(crate) use node::Node;
pub(crate) use outages::JournalAnswers;
pub(crate) use pipeline::InFlight;
pub(crate) use quota::check_quota;
pub(crate) use run::run;
pub(crate) use shared::Shared;
