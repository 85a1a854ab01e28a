//! The messages between a member and the simulated journal.

use std::sync::Arc;

use journal::{Append, Body, JournalError, MemoryJournal, Nonce, Record, Slot, Successor};
use tokio::sync::oneshot;

use crate::runtime::node::Node;

/// The sender of a request.
#[derive(Clone)]
pub(crate) struct Caller {
    pub(crate) node: Node,
    /// See [`Database::number`](super::database::Database::number).
    pub(crate) database: usize,
    /// The sender's journal client, which tracks the entries that it knows.
    pub(crate) client: Arc<MemoryJournal>,
}

/// A journal request or response in transit.
pub(crate) enum JournalMessage {
    Request { from: Caller, operation: Operation, tries: u32 },
    Response { to: Node, deliver: Box<dyn FnOnce() + Send>, tries: u32 },
}

pub(crate) type Reply<T> = Option<oneshot::Sender<T>>;

pub(crate) enum Operation {
    Append { slot: Slot, nonce: Nonce, body: Body, retry: bool, reply: Reply<Append> },
    Read { from: Slot, limit: usize, reply: Reply<Result<Vec<Record>, JournalError>> },
    Tail { reply: Reply<Result<Slot, JournalError>> },
    End { reply: Reply<Result<(Slot, Option<Successor>), JournalError>> },
    Seal { successor: Successor, reply: Reply<Result<Slot, JournalError>> },
    BeginAt { first: Slot, reply: Reply<Result<(), JournalError>> },
    Trim { before: Slot, reply: Reply<Result<(), JournalError>> },
}
