//! The appends in flight, in the order of their slots.
//!
//! Several entries may be on their way at once, each to its own slot. The journal commits none
//! before all earlier slots are durable, and the pipeline yields the outcomes in the same order, so
//! the state machine gets its entries without a gap.
//!
//! An entry does not depend on the one before it. If slot n is lost to another member, the entry in
//! slot n+1 stays in flight: either it takes effect, or the winner has ended the epoch and it is
//! void. The commands of slot n then come after it, which is allowed because none of their clients
//! has a response yet.
//!
//! A member that has lost the journal learns no outcome from it. If a new leader sends it the
//! entries instead, it [sets its appends aside](Pipeline::set_aside), and those entries decide
//! them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use basics::EngineError;
use compression::Compression;
use futures::future::{self, BoxFuture};
use futures::stream::FuturesOrdered;
use futures::{FutureExt, StreamExt};
use journal::{Journal, JournalError, Record, Slot};
use state::{Command, Entry, Epoch};

use super::backlog::{Batch, is_compaction};
use super::inbox::{Load, Waiter};
use super::shared::Shared;
use crate::append::{AppendOutcome, append_until_known, random_nonce};

/// The pause before a slot that the journal refused is tried again.
const REFUSED_PAUSE: Duration = Duration::from_millis(200);

/// An entry that was sent to the journal, and the clients that wait for it.
pub(crate) struct InFlight {
    pub(crate) entry: Entry,
    /// The entry as followers get it: encoded, but not compressed.
    pub(crate) record: Record,
    /// One for each command.
    pub(super) waiters: Vec<Option<Waiter>>,
    /// What its commands count against the inbox's limits.
    pub(super) load: Load,
    pub(crate) sent_at: Duration,
}

impl InFlight {
    /// True if the entry revokes leases that have run out, and has no command of a client.
    pub(super) fn is_expiry(&self) -> bool {
        let Entry { commands, origins, .. } = &self.entry;
        let revokes = |command: &Command| matches!(command.bare(), Command::LeaseRevoke { .. });
        self.load == Load::default() && origins.is_empty() && commands.first().is_some_and(revokes)
    }

    pub(super) fn into_batch(self) -> Batch {
        let Self { entry: Entry { commands, origins, .. }, waiters, load, .. } = self;
        Batch { commands, waiters, origins, load }
    }
}

/// Assigns slots to batches, appends them concurrently and yields the outcomes in the order of the
/// slots.
pub(crate) struct Pipeline {
    shared: Arc<Shared>,
    pub(super) journal: Arc<dyn Journal>,
    /// One for each future of `outcomes`.
    appends: VecDeque<InFlight>,
    outcomes: FuturesOrdered<BoxFuture<'static, AppendOutcome>>,
    /// Appends for which the journal is no longer asked. They may still land.
    undecided: Vec<InFlight>,
    /// The slot of the next append: the one after all that are applied or in flight.
    pub(super) next_slot: Slot,
}

impl Pipeline {
    pub(super) fn new(shared: Arc<Shared>, journal: Arc<dyn Journal>, next_slot: Slot) -> Self {
        Self {
            shared,
            journal,
            appends: VecDeque::new(),
            outcomes: FuturesOrdered::new(),
            undecided: Vec::new(),
            next_slot,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.appends.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.appends.len()
    }

    /// True if an entry in flight has more to do than to claim an epoch or to begin a timeline.
    pub(super) fn may_change_keys(&self) -> bool {
        let mut commands =
            self.appends.iter().chain(&self.undecided).flat_map(|append| &append.entry.commands);
        commands.any(|it| !matches!(it.bare(), Command::Claim { .. } | Command::Timeline(_)))
    }

    pub(super) fn commands(&self) -> usize {
        self.appends.iter().map(|append| append.entry.commands.len()).sum()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.appends.iter().map(|append| append.record.body.len()).sum()
    }

    /// The append in flight that was sent last.
    pub(crate) fn newest(&self) -> Option<&InFlight> {
        self.appends.back()
    }

    /// When the oldest append in flight was sent.
    pub(super) fn oldest_sent_at(&self) -> Option<Duration> {
        self.appends.front().map(|oldest| oldest.sent_at)
    }

    /// For how long the oldest append has been in flight.
    pub(super) fn longest_wait(&self, now: Duration) -> Duration {
        self.oldest_sent_at().map_or(Duration::ZERO, |sent_at| now.saturating_sub(sent_at))
    }

    /// Encodes a batch as the entry for `slot`.
    pub(super) fn prepare(&self, slot: Slot, epoch: Epoch, batch: Batch) -> InFlight {
        let Batch { commands, waiters, origins, load } = batch;
        let entry = Entry { epoch, clock: self.shared.clock.wall(), commands, origins };
        let record = Record { slot, nonce: random_nonce(), body: entry.encode() };
        InFlight { entry, record, waiters, load, sent_at: self.shared.clock.monotonic() }
    }

    /// Starts the append to the next slot.
    pub(super) fn send(&mut self, append: InFlight, compression: Compression) {
        // Only whole segments are trimmed. In a new one, the compaction also frees the segment with
        // the deleted data.
        let reserve = &self.shared.options.reserve;
        if reserve.is_disk_full()
            && append.entry.commands.iter().any(is_compaction)
            && reserve.active_segment().is_some_and(|segment| !segment.is_small)
        {
            self.journal.start_segment();
        }

        // A linearizable read relies on `next_append` to tell the appends that started after it, so
        // it must move before this one is sent.
        self.next_slot = append.record.slot.next();
        self.shared.next_append.store(self.next_slot.0, Ordering::Release);
        let mut outcome = self.outcome_of(&append.record, compression);

        // The first poll sends the request; it must not wait for the loop's next turn.
        if let Some(known) = (&mut outcome).now_or_never() {
            outcome = future::ready(known).boxed();
        }
        self.outcomes.push_back(outcome);
        self.appends.push_back(append);
    }

    fn outcome_of(
        &self,
        record: &Record,
        compression: Compression,
    ) -> BoxFuture<'static, AppendOutcome> {
        let journal = Arc::clone(&self.journal);
        let level = self.shared.options.level;
        let body = Entry::compress(&record.body, compression);
        append_until_known(journal, record.slot, record.nonce, body, level)
    }

    /// Waits for the outcome of the oldest append; `None` if there is none. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<(InFlight, AppendOutcome)> {
        let outcome = self.outcomes.next().await?;
        if matches!(outcome, AppendOutcome::Refused(JournalError::Full(_))) {
            self.shared.note_full_journal();
        }
        Some((self.appends.pop_front()?, outcome))
    }

    /// Returns `first`, which the journal refused, and the appends behind it that it refused too.
    /// Their slots are free again.
    pub(super) fn take_refused(&mut self, first: InFlight, epoch: Epoch) -> Vec<InFlight> {
        let mut refused = vec![first];
        while let Some(Some(next)) = self.outcomes.next().now_or_never() {
            if !matches!(&next, AppendOutcome::Refused(why) if transient(why).is_some()) {
                self.outcomes.push_front(future::ready(next).boxed());
                break;
            }
            refused.extend(self.appends.pop_front());
        }

        // Nothing is left in flight, so the next append simply takes the first of these slots.
        if self.appends.is_empty() {
            self.next_slot = refused[0].record.slot;
            return refused;
        }

        // Later appends cannot be taken back, and the journal lets them wait for their predecessors
        // without a limit. Empty entries fill the gap, so that they get an outcome.
        for append in refused.iter().rev() {
            let filler = self.prepare(append.record.slot, epoch, Batch::default());
            let outcome = self.outcome_of(&filler.record, Compression::None);
            self.outcomes.push_front(tokio::time::sleep(REFUSED_PAUSE).then(|()| outcome).boxed());
            self.appends.push_front(filler);
        }
        refused
    }

    /// Fails the clients that have waited longer than `timeout`. Their appends go on, because the
    /// slots need an outcome, so their commands may still take effect.
    pub(super) fn expire(&mut self, timeout: Duration, now: Duration) {
        let appends = self.appends.iter_mut().chain(&mut self.undecided);
        for waiter in appends.flat_map(|append| &mut append.waiters) {
            if let Some(late) = waiter.take_if(|waiter| waiter.has_waited(timeout, now)) {
                late.respond(Err(EngineError::Timeout));
            }
        }
    }

    /// Stops waiting for the journal. The returned entries may still become durable.
    pub(super) fn abandon(&mut self) -> VecDeque<InFlight> {
        self.outcomes = FuturesOrdered::new();
        self.undecided.drain(..).chain(self.appends.drain(..)).collect()
    }

    /// Stops asking the journal, so that the entries after the slot `applied` can come from a peer.
    pub(crate) fn set_aside(&mut self, applied: Slot) {
        self.undecided = self.abandon().into();
        self.next_slot = applied.next();
    }

    /// Takes those appends that were set aside whose slot is filled by now, or that would be void.
    pub(super) fn take_decided(&mut self, applied: Slot, epoch: Epoch) -> Vec<InFlight> {
        let is_decided = |it: &mut InFlight| it.record.slot <= applied || it.entry.epoch < epoch;
        self.undecided.extract_if(.., is_decided).collect()
    }
}

/// The error for clients, if the journal may accept a later append after this refusal.
pub(super) fn transient(refusal: &JournalError) -> Option<EngineError> {
    match refusal {
        JournalError::Full(_) => Some(EngineError::NoSpace),
        JournalError::Unavailable(why) => Some(EngineError::Unavailable(why.clone())),
        _ => None,
    }
}
