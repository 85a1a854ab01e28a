//! The commit path: order, append, apply, publish, respond.
//!
//! ```text
//! request -> inbox -> backlog -> pipeline -> applier -> response
//!            (queue)  (batches)  (journal)   (state, view, watches)
//! ```
//!
//! Request handlers put commands into the `inbox`. Everything behind it belongs to one task, the
//! commit loop in `run`, so the state machine needs no lock. `node` holds that task's data and its
//! steps, and `shared` is what other tasks may see of it. A [`Coordinator`] decides when this
//! member may append; nothing in this module knows another member.
//!
//! Two rules hold throughout:
//!
//! * **Nothing is visible before it is durable.** An entry is applied only when the journal has
//!   committed it, and responses, views and events all come from apply.
//! * **A command is in one slot or in none.** It is put into another entry only when the first is
//!   known to have had no effect: its slot holds another entry, or it was void.
//!
//! The other modules decide what the leader orders by itself, or refuses to order: `lease_clock`
//! and `outages` the end of leases, `quota` and `deletions` alarms and compactions, `gate` and
//! `continuity` a new timeline. `journal_room` remembers a full journal for the status, and
//! `rest` stops the ticks of a member that has nothing to do.

mod applier;
mod backlog;
mod continuity;
mod coordinator;
mod deletions;
mod gate;
mod gathering;
mod inbox;
mod journal_room;
mod lease_clock;
mod node;
mod outages;
mod pipeline;
mod quota;
mod rest;
mod run;
mod shared;

pub(crate) use applier::{Applier, EntryTimes};
pub(crate) use backlog::Batch;
pub(crate) use continuity::Continuity;
pub(crate) use coordinator::{Coordinator, Standalone};
pub(crate) use gate::keep_incarnation_record;
pub use inbox::Committed;
pub(crate) use inbox::ForwardedId;
pub(crate) use lease_clock::Renewal;
pub(crate) use node::Node;
pub(crate) use outages::{JournalAnswers, TICK};
pub(crate) use pipeline::InFlight;
pub(crate) use quota::check_quota;
pub(crate) use run::run;
pub(crate) use shared::Shared;
