//! The queue of requests for the commit loop. The loop empties it in one swap, so a batch costs one lock.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use state::{Command, Outcome, State};
use tokio::sync::{Notify, oneshot};

use crate::error::EngineError;
use crate::observer::CommitTimes;

/// A read of the state machine itself, run by the commit loop.
pub(super) type Query = Box<dyn FnOnce(&State) + Send>;

/// A local client that waits for the outcome of its command.
pub(crate) struct Waiter {
    reply: oneshot::Sender<Result<Outcome, EngineError>>,
    /// When the command entered the inbox.
    pub(crate) since: Duration,
    /// Present if the request is traced.
    pub(super) times: Option<Arc<OnceLock<CommitTimes>>>,
}

impl Waiter {
    pub(super) fn has_waited(&self, timeout: Duration, now: Duration) -> bool {
        now.saturating_sub(self.since) > timeout
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.reply.is_closed()
    }

    pub(super) fn respond(self, result: Result<Outcome, EngineError>) {
        // The client may have cancelled.
        drop(self.reply.send(result));
    }
}

/// A command that is not part of an entry yet.
pub(super) struct Pending {
    pub(super) command: Command,
    pub(super) size: usize,
    pub(super) source: Source,
}

/// The sender of a command.
pub(super) enum Source {
    /// A local client. Only these commands count against the inbox's limits.
    Client(Waiter),
    /// A client of another member.
    Follower(ForwardedId),
    /// This member as the leader: an expiry, a digest, the end of an alarm.
    Internal,
}

/// Identifies a forwarded command: a process of a member numbers them from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ForwardedId {
    pub(crate) member: state::MemberId,
    pub(crate) session: u64,
    pub(crate) number: u64,
}

/// A share of the inbox's limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Load {
    commands: usize,
    bytes: usize,
}

impl Load {
    pub(super) fn one(bytes: usize) -> Self {
        Self { commands: 1, bytes }
    }

    pub(super) fn add(&mut self, more: Self) {
        self.commands += more.commands;
        self.bytes += more.bytes;
    }

    pub(super) fn remove(&mut self, less: Self) {
        assert!(self.commands >= less.commands, "more commands were released than accepted");
        assert!(self.bytes >= less.bytes, "more bytes were released than accepted");
        self.commands -= less.commands;
        self.bytes -= less.bytes;
    }
}

#[derive(Default)]
struct Queues {
    commands: VecDeque<Pending>,
    queries: VecDeque<Query>,
    /// The size of `commands`.
    bytes: usize,
    /// All commands that were accepted and not yet released.
    accepted: Load,
}

/// The result of [`Inbox::take`].
pub(super) struct Taken {
    /// The size of the commands that were moved.
    pub(super) bytes: usize,
    /// No request follows these.
    pub(super) closed: bool,
}

/// A bounded queue with many senders and one receiver. Its limits count a command until the loop releases it, so they
/// also bound the backlog and the appends in flight.
pub(crate) struct Inbox {
    queues: Mutex<Queues>,
    /// Changes only under the lock.
    closed: AtomicBool,
    wake: Notify,
    limit: Load,
}

impl Inbox {
    pub(super) fn new(commands: usize, bytes: usize) -> Self {
        let limit = Load { commands, bytes };
        Self {
            queues: Mutex::default(),
            closed: AtomicBool::new(false),
            wake: Notify::new(),
            limit,
        }
    }

    /// Adds a command; its outcome goes to the returned receiver.
    pub(super) fn push(
        &self,
        command: Command,
        now: Duration,
        times: Option<Arc<OnceLock<CommitTimes>>>,
    ) -> Result<oneshot::Receiver<Result<Outcome, EngineError>>, EngineError> {
        let size = command.size();
        let (reply, outcome) = oneshot::channel();
        let source = Source::Client(Waiter { reply, since: now, times });
        {
            let mut queues = self.queues.lock();
            if self.is_closed() {
                return Err(EngineError::Stopped);
            }
            // A single command may exceed the limit of bytes.
            let used = queues.accepted;
            let too_large = used.commands > 0 && used.bytes.saturating_add(size) > self.limit.bytes;
            if used.commands >= self.limit.commands || too_large {
                return Err(EngineError::TooManyRequests);
            }
            queues.accepted.add(Load::one(size));
            assert!(queues.accepted.commands <= self.limit.commands, "the inbox is bounded");
            queues.bytes += size;
            queues.commands.push_back(Pending { command, size, source });
        }
        self.wake.notify_one();
        Ok(outcome)
    }

    pub(super) fn push_query(&self, query: Query) -> Result<(), EngineError> {
        {
            let mut queues = self.queues.lock();
            if self.is_closed() {
                return Err(EngineError::Stopped);
            }
            if queues.queries.len() >= self.limit.commands {
                return Err(EngineError::TooManyRequests);
            }
            queues.queries.push_back(query);
        }
        self.wake.notify_one();
        Ok(())
    }

    /// Moves all commands to the end of `commands`, and all queries to `queries` if that is empty. `released` no longer
    /// counts against the limits.
    pub(super) fn take(
        &self,
        commands: &mut VecDeque<Pending>,
        queries: &mut VecDeque<Query>,
        released: Load,
    ) -> Taken {
        let mut queues = self.queues.lock();
        queues.accepted.remove(released);
        if commands.is_empty() {
            // The swap also reuses the empty queue's memory.
            std::mem::swap(commands, &mut queues.commands);
        } else {
            commands.append(&mut queues.commands);
        }
        if queries.is_empty() {
            std::mem::swap(queries, &mut queues.queries);
        }
        Taken { bytes: std::mem::take(&mut queues.bytes), closed: self.is_closed() }
    }

    /// Waits until a request was added, or the inbox closed, since the last call.
    pub(super) async fn changed(&self) {
        self.wake.notified().await;
    }

    /// Refuses all further requests.
    pub(crate) fn close(&self) {
        {
            let _queues = self.queues.lock();
            self.closed.store(true, Ordering::Release);
        }
        self.wake.notify_one();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }
}
