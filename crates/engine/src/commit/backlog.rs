//! Commands that the commit loop has taken from the inbox and not yet appended.
//!
//! A local client's command counts against the inbox's limits until it is done with, wherever it is
//! meanwhile: queued here, in flight, or forwarded. Every way out must therefore *release* its load
//! exactly once, or the inbox would fill up for good.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use basics::EngineError;
use state::{Command, Origin};

use super::inbox::{Committed, ForwardedId, Inbox, Load, Pending, Query, Source, Waiter};

/// The commands of one entry, with their senders.
#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) commands: Vec<Command>,
    /// One for each command; `None` if no local client waits for it.
    pub(crate) waiters: Vec<Option<Waiter>>,
    /// Which commands came from which follower. This goes into the entry.
    pub(super) origins: Vec<Origin>,
    /// What the commands of local clients count against the inbox's limits.
    pub(super) load: Load,
}

impl Batch {
    /// A batch of the member's own commands.
    pub(crate) fn internal(commands: Vec<Command>) -> Self {
        Self { waiters: commands.iter().map(|_| None).collect(), commands, ..Self::default() }
    }

    /// The number of commands that clients have sent, to this member or to a follower.
    pub(crate) fn requests(&self) -> u64 {
        let forwarded: u64 = self.origins.iter().map(|origin| origin.count).sum();
        forwarded + self.waiters.iter().flatten().count() as u64
    }

    fn push(&mut self, pending: Pending) {
        let waiter = match pending.source {
            Source::Client(waiter) => {
                self.load.add(Load::one(pending.size));
                Some(waiter)
            }
            Source::Follower(id) => {
                self.push_origin(id);
                None
            }
            Source::Internal => None,
        };
        self.commands.push(pending.command);
        self.waiters.push(waiter);
    }

    /// Records the origin of the next command, extending the last run if it continues that.
    fn push_origin(&mut self, id: ForwardedId) {
        let at = self.commands.len();
        let ForwardedId { member, session, number } = id;
        if let Some(last) = self.origins.last_mut() {
            let is_adjacent = last.at as u64 + last.count == at as u64;
            let is_same_sender = last.member == member && last.session == session;
            if is_adjacent && is_same_sender && last.first + last.count == number {
                last.count += 1;
                return;
            }
        }
        self.origins.push(Origin { at, count: 1, member, session, first: number });
    }
}

/// The ordered commands that wait for an entry, and the clients whose commands went to the leader.
/// It also collects the load that the inbox gets back.
#[derive(Default)]
pub(crate) struct Backlog {
    /// Commands whose first attempt had no effect. They go first.
    retries: VecDeque<Pending>,
    fresh: VecDeque<Pending>,
    /// The size of both queues.
    bytes: usize,
    /// The clients of forwarded commands, by the command's number.
    forwarded: BTreeMap<u64, ForwardedClient>,
    /// The newest number. None is used twice, not even for a retry.
    last_forwarded: u64,
    /// Released since the last [`Backlog::take_from`].
    released: Load,
}

/// A local client whose command has gone to the leader.
struct ForwardedClient {
    waiter: Waiter,
    load: Load,
}

impl Backlog {
    /// True if no command waits for an entry.
    pub(crate) fn is_empty(&self) -> bool {
        self.retries.is_empty() && self.fresh.is_empty()
    }

    /// The number of queued and of forwarded commands.
    pub(crate) fn pending(&self) -> usize {
        self.retries.len() + self.fresh.len() + self.forwarded.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Empties the inbox and returns the released load to it. True if the inbox is closed.
    pub(super) fn take_from(&mut self, inbox: &Inbox, queries: &mut VecDeque<Query>) -> bool {
        let taken = inbox.take(&mut self.fresh, queries, std::mem::take(&mut self.released));
        self.bytes += taken.bytes;
        taken.closed
    }

    /// Adds a command of a follower, or without `from` one of this member itself.
    pub(crate) fn push(&mut self, command: Command, from: Option<ForwardedId>) {
        let size = command.size();
        let source = from.map_or(Source::Internal, Source::Follower);
        self.bytes += size;
        self.fresh.push_back(Pending { command, size, source });
    }

    fn push_retry(&mut self, command: Command, source: Source) {
        let size = command.size();
        self.bytes += size;
        self.retries.push_back(Pending { command, size, source });
    }

    /// Takes the next commands: at most `max_bytes`, but at least one. Cancelled requests are
    /// dropped, so the batch may be empty.
    pub(crate) fn next_batch(&mut self, max_bytes: usize) -> Batch {
        let mut batch = Batch::default();
        let expected = (self.retries.len() + self.fresh.len()).min(1024);
        batch.commands.reserve(expected);
        batch.waiters.reserve(expected);

        let mut bytes = 0;
        loop {
            let queue = if self.retries.is_empty() { &mut self.fresh } else { &mut self.retries };

            // A compaction has an entry of its own. The changes before it are then published first,
            // so watchers and responses can still read what it removes.
            let fits = |next: &mut Pending| {
                batch.commands.last().is_none_or(|last| {
                    bytes + next.size <= max_bytes
                        && !is_compaction(last)
                        && !is_compaction(&next.command)
                })
            };
            let Some(pending) = queue.pop_front_if(fits) else { return batch };

            self.bytes -= pending.size;
            if matches!(&pending.source, Source::Client(waiter) if waiter.is_cancelled()) {
                self.released.add(Load::one(pending.size));
            } else {
                bytes += pending.size;
                batch.push(pending);
            }
        }
    }

    /// Queues a batch again that had no effect. The commands of followers stay only with
    /// `keep_forwarded`. Returns the commands without a sender.
    pub(super) fn retry(&mut self, batch: Batch, keep_forwarded: bool) -> Vec<Command> {
        // The whole load is released, and that of each client that still waits is taken again. What
        // remains released belongs to those that have timed out.
        self.released.add(batch.load);

        let mut origins = batch.origins.into_iter().flat_map(forwarded_ids).peekable();
        let mut internal = Vec::new();
        for (index, (command, waiter)) in batch.commands.into_iter().zip(batch.waiters).enumerate()
        {
            match (waiter, origins.next_if(|(at, _)| *at == index)) {
                (Some(waiter), _) => {
                    self.released.remove(Load::one(command.size()));
                    self.push_retry(command, Source::Client(waiter));
                }
                (None, Some((_, id))) if keep_forwarded => {
                    self.push_retry(command, Source::Follower(id))
                }
                (None, Some(_)) => {}
                (None, None) => internal.push(command),
            }
        }
        internal
    }

    /// Keeps only the commands of local clients. Returns the internal ones.
    pub(super) fn retain_clients(&mut self) -> Vec<Command> {
        let removed = self.remove_if(|source| !matches!(source, Source::Client(_)));
        let internal =
            removed.into_iter().filter(|pending| matches!(pending.source, Source::Internal));
        internal.map(|pending| pending.command).collect()
    }

    /// Keeps the client of a command that goes to the leader. Returns the command's number.
    pub(crate) fn forward(&mut self, command: &Command, waiter: Waiter) -> u64 {
        self.last_forwarded += 1;
        let load = Load::one(command.size());
        self.forwarded.insert(self.last_forwarded, ForwardedClient { waiter, load });
        self.last_forwarded
    }

    /// Responds to the client of a forwarded command, unless it has timed out.
    pub(crate) fn complete_forwarded(
        &mut self,
        number: u64,
        result: Result<Committed, EngineError>,
    ) {
        if let Some(ForwardedClient { waiter, load }) = self.forwarded.remove(&number) {
            self.released.add(load);
            waiter.respond(result);
        }
    }

    /// Queues a forwarded command again, unless its client has timed out.
    pub(crate) fn retry_forwarded(&mut self, number: u64, command: Command) {
        if let Some(ForwardedClient { waiter, .. }) = self.forwarded.remove(&number) {
            self.push_retry(command, Source::Client(waiter));
        }
    }

    /// Gives `load` back to the inbox at the next [`Backlog::take_from`].
    pub(super) fn release(&mut self, load: Load) {
        self.released.add(load);
    }

    /// Fails the clients that `select` chooses and drops their queued commands. A forwarded one may
    /// still take effect.
    pub(super) fn fail(&mut self, error: &EngineError, select: impl Fn(&Waiter) -> bool) {
        let removed =
            self.remove_if(|source| matches!(source, Source::Client(waiter) if select(waiter)));
        self.fail_removed(removed, error);

        let forwarded = self.forwarded.extract_if(.., |_, client| select(&client.waiter));
        for (_, ForwardedClient { waiter, load }) in forwarded {
            self.released.add(load);
            waiter.respond(Err(error.clone()));
        }
    }

    /// Fails the queued commands of local clients, none of which has been sent anywhere.
    pub(crate) fn refuse_queued(&mut self, error: &EngineError) {
        let refused = self.remove_if(|source| matches!(source, Source::Client(_)));
        self.fail_removed(refused, error);
    }

    /// Fails the queued commands of local clients that add data.
    pub(super) fn refuse_growth(&mut self, error: &EngineError) {
        let grows = |pending: &Pending| {
            matches!(pending.source, Source::Client(_)) && pending.command.cost() > 0
        };
        let refused = self.remove_pending_if(grows);
        self.fail_removed(refused, error);
    }

    fn fail_removed(&mut self, removed: Vec<Pending>, error: &EngineError) {
        for pending in removed {
            if let Source::Client(waiter) = pending.source {
                self.released.add(Load::one(pending.size));
                waiter.respond(Err(error.clone()));
            }
        }
    }

    /// Fails the clients that have waited longer than `timeout`.
    pub(super) fn expire(&mut self, timeout: Duration, now: Duration) {
        self.fail(&EngineError::Timeout, |waiter| waiter.has_waited(timeout, now));
    }

    fn remove_if(&mut self, select: impl Fn(&Source) -> bool) -> Vec<Pending> {
        self.remove_pending_if(|pending| select(&pending.source))
    }

    fn remove_pending_if(&mut self, select: impl Fn(&Pending) -> bool) -> Vec<Pending> {
        let mut removed = Vec::new();
        for queue in [&mut self.retries, &mut self.fresh] {
            if queue.iter().any(&select) {
                let (selected, kept): (VecDeque<_>, _) = queue.drain(..).partition(&select);
                *queue = kept;
                removed.extend(selected);
            }
        }
        self.bytes -= removed.iter().map(|pending| pending.size).sum::<usize>();
        removed
    }
}

/// The commands of a run, each with its index in the entry.
fn forwarded_ids(origin: Origin) -> impl Iterator<Item = (usize, ForwardedId)> {
    let Origin { at, count, member, session, first } = origin;
    (at..).zip((first..first + count).map(move |number| ForwardedId { member, session, number }))
}

/// True if the command compacts the history, which a new timeline does too.
pub(super) fn is_compaction(command: &Command) -> bool {
    match command.bare() {
        Command::Compact { .. } | Command::Timeline(_) => true,
        Command::Import(import) => matches!(import.step, state::ImportStep::Compact(_)),
        _ => false,
    }
}
