//! The queue of requests for the commit loop. The loop empties it in one swap, so a batch costs one
//! lock.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Poll, Waker};
use std::time::Duration;

use basics::EngineError;
use parking_lot::{Mutex, MutexGuard};
use state::{Command, Outcome, State, View};
use tokio::sync::oneshot;

use crate::observer::CommitTimes;

/// A read of the state machine itself, run by the commit loop.
pub(super) type Query = Box<dyn FnOnce(&State) + Send>;

/// The outcome of a command, for the one client that waits for it.
#[derive(Debug)]
pub struct Committed {
    /// The outcome.
    pub outcome: Outcome,
    /// The view that has the records which the outcome selects, if it selects any.
    pub view: Option<Arc<View>>,
}

/// A local client that waits for the outcome of its command.
pub(crate) struct Waiter {
    reply: oneshot::Sender<Result<Committed, EngineError>>,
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

    pub(super) fn respond(self, result: Result<Committed, EngineError>) {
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

/// What the inbox's lock protects.
#[derive(Default)]
struct Queues {
    commands: VecDeque<Pending>,
    queries: VecDeque<Query>,
    /// The size of `commands`.
    bytes: usize,
    /// All commands that were accepted and not yet released.
    accepted: Load,
    /// A query waits, or the inbox was closed or woken since the last [`Inbox::take`].
    urgent: bool,
    /// The commit loop, while it waits in [`Inbox::changed`].
    receiver: Option<Waker>,
    /// The size of the commands that it waits for.
    wanted_bytes: usize,
}

impl Queues {
    fn is_worth_taking(&self) -> bool {
        self.urgent || (!self.commands.is_empty() && self.bytes >= self.wanted_bytes)
    }
}

/// Unlocks the queues, and then wakes the commit loop if it waits for what they now hold.
fn notify(mut queues: MutexGuard<'_, Queues>) {
    let receiver = if queues.is_worth_taking() { queues.receiver.take() } else { None };
    drop(queues);
    if let Some(receiver) = receiver {
        receiver.wake();
    }
}

/// The result of [`Inbox::take`].
pub(super) struct Taken {
    /// The size of the commands that were moved.
    pub(super) bytes: usize,
    /// No request follows these.
    pub(super) closed: bool,
}

/// A bounded queue with many senders and one receiver. Its limits count a command until the loop
/// releases it, so they also bound the backlog and the appends in flight.
pub(crate) struct Inbox {
    queues: Mutex<Queues>,
    /// Changes only under the lock.
    closed: AtomicBool,
    limit: Load,
}

impl Inbox {
    pub(super) fn new(commands: usize, bytes: usize) -> Self {
        let limit = Load { commands, bytes };
        Self { queues: Mutex::default(), closed: AtomicBool::new(false), limit }
    }

    /// Adds a command; its outcome goes to the returned receiver.
    pub(super) fn push(
        &self,
        command: Command,
        now: Duration,
        times: Option<Arc<OnceLock<CommitTimes>>>,
    ) -> Result<oneshot::Receiver<Result<Committed, EngineError>>, EngineError> {
        let size = command.size();
        let (reply, outcome) = oneshot::channel();
        let source = Source::Client(Waiter { reply, since: now, times });

        // The inbox closes under this lock too. So a command is either refused, or in the queue
        // before the loop takes from it for the last time.
        let mut queues = self.queues.lock();
        if self.is_closed() {
            return Err(EngineError::Stopped);
        }

        // A command that is alone may exceed the limit of bytes, or it could never be accepted.
        let used = queues.accepted;
        let too_large = used.commands > 0 && used.bytes.saturating_add(size) > self.limit.bytes;
        if used.commands >= self.limit.commands || too_large {
            return Err(EngineError::TooManyRequests);
        }

        queues.accepted.add(Load::one(size));
        assert!(queues.accepted.commands <= self.limit.commands, "the inbox is bounded");
        queues.bytes += size;
        queues.commands.push_back(Pending { command, size, source });
        notify(queues);
        Ok(outcome)
    }

    pub(super) fn push_query(&self, query: Query) -> Result<(), EngineError> {
        let mut queues = self.queues.lock();
        if self.is_closed() {
            return Err(EngineError::Stopped);
        }
        if queues.queries.len() >= self.limit.commands {
            return Err(EngineError::TooManyRequests);
        }
        queues.queries.push_back(query);
        queues.urgent = true;
        notify(queues);
        Ok(())
    }

    /// Moves all commands to the end of `commands`, and all queries to `queries` if that is empty.
    /// `released` no longer counts against the limits.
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

        // Queries stay here until the loop has run the earlier ones, because only here are they
        // limited.
        if queries.is_empty() {
            std::mem::swap(queries, &mut queues.queries);
        }

        queues.urgent = !queues.queries.is_empty();
        queues.receiver = None;
        Taken { bytes: std::mem::take(&mut queues.bytes), closed: self.is_closed() }
    }

    /// Waits for commands of at least `bytes` in all, for a query, or until the inbox closes.
    pub(super) async fn changed(&self, bytes: usize) {
        poll_fn(|cx| {
            let mut queues = self.queues.lock();
            queues.wanted_bytes = bytes;
            if queues.is_worth_taking() {
                return Poll::Ready(());
            }
            queues.receiver = Some(cx.waker().clone());
            Poll::Pending
        })
        .await;
    }

    /// When the oldest command arrived that the loop has not taken yet.
    pub(crate) fn oldest_arrival(&self) -> Option<Duration> {
        match &self.queues.lock().commands.front()?.source {
            Source::Client(waiter) => Some(waiter.since),
            Source::Follower(_) | Source::Internal => None,
        }
    }

    /// Ends a wait in [`Inbox::changed`], or the next one, although there is no request.
    pub(crate) fn wake(&self) {
        let mut queues = self.queues.lock();
        queues.urgent = true;
        notify(queues);
    }

    /// Refuses all further requests.
    pub(crate) fn close(&self) {
        let mut queues = self.queues.lock();
        self.closed.store(true, Ordering::Release);
        queues.urgent = true;
        notify(queues);
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Wake};

    use super::*;

    #[derive(Default)]
    struct Woken(AtomicBool);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    /// Returns true if `action` wakes a receiver that waits for `commands` commands.
    fn wakes(commands: usize, action: impl FnOnce(&Inbox)) -> bool {
        let inbox = Inbox::new(100, 1 << 20);
        let woken = Arc::<Woken>::default();
        let waker = Waker::from(Arc::clone(&woken));
        let cx = &mut Context::from_waker(&waker);
        let mut changed = pin!(inbox.changed(commands * Command::DigestDue.size()));
        assert!(changed.as_mut().poll(cx).is_pending());
        action(&inbox);
        let was_woken = woken.0.load(Ordering::Relaxed);
        assert_eq!(changed.poll(cx).is_ready(), was_woken);
        was_woken
    }

    fn push(count: usize) -> impl FnOnce(&Inbox) {
        move |inbox| {
            (0..count).for_each(|_| drop(inbox.push(Command::DigestDue, Duration::ZERO, None)))
        }
    }

    #[test]
    fn commands_wake_the_receiver_once_they_have_the_wanted_size() {
        assert!(wakes(0, push(1)));
        assert!(!wakes(3, push(2)));
        assert!(wakes(3, push(3)));
    }

    #[test]
    fn a_query_or_the_close_always_wakes_the_receiver() {
        assert!(wakes(3, |inbox| inbox.push_query(Box::new(|_| {})).unwrap()));
        assert!(wakes(3, Inbox::close));
    }
}
