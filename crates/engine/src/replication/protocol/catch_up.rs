//! Decides when a member reads the journal, and which entries of other members it applies.
//!
//! Entries reach a member in two ways: the leader sends them, which is fast, or the member reads
//! them, which always works. Both deliver only committed entries, so they may overlap, repeat and
//! skip freely: the member applies whichever copy of the next slot comes first, and ignores the
//! rest.
//!
//! That would be all if a slot never changed. But after the database has lost entries
//! (`lost_entries.rs`), the leader and a follower can be in different histories, and the leader's
//! entry n+1 does not continue the follower's entry n. The journal's client checks that for what it
//! reads. For what the leader sends, the follower checks it here: it applies entry n+1 only if the
//! message before it, on the same connection, was the very entry that it has applied last.
//! Otherwise it reads the journal, which either brings the entry or reveals the loss. In
//! particular, the first entry on a connection is read, unless the sender has named the one before
//! it. The entries of a relay are checked in the same way.
//!
//! Even a leader, and a follower that misses nothing, reads once a second. That is how an idle
//! member notices a newer epoch, an outage, or a database that has lost entries. A far follower
//! asks only for the end of the journal, or the entries that are on their way would cross twice.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use journal::remote::EntryId;
use journal::{JournalError, Nonce, Slot};

use super::contact::patience;
use super::event::{Action, Step};
use crate::entries::Stored;
use crate::replication::message::Position;
use crate::status::StopReason;

/// How often a member reads the journal if it expects to find nothing new there.
pub(super) const SLOW_POLL: Duration = Duration::from_secs(1);
/// How often a member reads the journal if no leader sends it entries.
const FAST_POLL: Duration = Duration::from_millis(50);

/// A fault strikes all members of a host at once, so each of those reads less often.
pub(super) fn fast_poll(config: &super::Config) -> Duration {
    if config.relies_on_host { SLOW_POLL / 4 } else { FAST_POLL }
}
/// The journal counts as reachable for this long after a successful read.
const REACHABLE_FOR: Duration = SLOW_POLL.saturating_add(Duration::from_millis(500));
/// How long a read waits for an entry before the member looks for it in the journal.
const DELIVERY_DELAY: Duration = Duration::from_millis(10);
/// A read may lag behind an entry that the leader has sent, but not for this long.
const MAX_READ_LAG: Duration = Duration::from_secs(3);
/// The limits for entries that wait behind a gap. The oldest go first, and are read from the
/// journal.
const MAX_EARLY_ENTRIES: usize = 256;
const MAX_EARLY_BYTES: usize = 16 << 20;

/// The member's reads of the journal, at most one at a time.
pub(super) struct CatchUp {
    reading: bool,
    read_began: Duration,
    /// Set while all entries are sent to this member: the time that one may take to arrive.
    supply_delay: Option<Duration>,
    /// The regular read is under way, as a request for the end of the journal.
    probing: bool,
    /// The duration of the last read.
    latency: Duration,
    /// When the last read ended.
    last_read: Duration,
    /// There is no regular read before this time.
    no_poll_before: Duration,
    /// Since when every read has succeeded.
    reachable_since: Option<Duration>,
    /// The newest entry that a linearizable read waits for.
    wanted: Slot,
    /// Entries that the leader delivered after a gap. Without them a follower would hardly gain on
    /// a busy leader if reads take as long as appends.
    early: BTreeMap<Slot, EarlyEntry>,
    /// The last entry that the leader has sent on the present connection.
    last_received: Option<EntryId>,
    /// The same for the connection to a relay.
    last_relayed: Option<EntryId>,
    /// The newest entry on the leader's connection that could not be applied when it came.
    deferred: Slot,
    /// An entry was deferred during the read in flight, which may have begun too early to find it.
    must_read_again: bool,
    /// Since when reads have come back without the entry that is needed for a deferred one.
    lacking_since: Option<Duration>,
    /// That has lasted too long: the leader's journal is not the one that this member reads.
    is_split: bool,
    /// Why reads fail, if they do. An outage is logged once for each cause, not for each read.
    logged_failure: Option<String>,
}

/// What is known about the entry that a delivered one follows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Predecessor {
    /// There is nothing to check: the journal's client has done that, or the leader is of an
    /// earlier version and sends no nonces.
    Trusted,
    /// It has this nonce.
    Known(Nonce),
    /// The leader has not sent it on this connection.
    Unknown,
}

impl Predecessor {
    /// The predecessor of an entry on a connection, whose `last` entry it then becomes. The sender
    /// sends its own history in order, but skips entries if the receiver lags.
    fn on_connection(last: &mut Option<EntryId>, stored: Stored<'_>) -> Self {
        match last.replace(EntryId { slot: stored.slot, nonce: stored.nonce }) {
            _ if stored.nonce.is_none() => Self::Trusted,
            Some(EntryId { slot, nonce: Some(nonce) }) if slot.next() == stored.slot => {
                Self::Known(nonce)
            }
            _ => Self::Unknown,
        }
    }

    /// True if the delivered entry may be applied after an entry with this nonce.
    fn matches(self, nonce: Option<Nonce>) -> bool {
        match self {
            Self::Trusted => true,
            Self::Known(known) => nonce == Some(known),
            Self::Unknown => false,
        }
    }
}

/// A committed entry that waits for those before it.
struct EarlyEntry {
    predecessor: Predecessor,
    nonce: Option<Nonce>,
    body: Bytes,
}

/// Where a member expects its next entries from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EntrySource {
    /// The leader sends them over an open connection.
    Leader,
    /// Nobody sends them.
    Journal,
}

impl CatchUp {
    pub(super) fn new(now: Duration) -> Self {
        Self {
            reading: false,
            read_began: now,
            supply_delay: None,
            probing: false,
            latency: Duration::ZERO,
            last_read: now,
            no_poll_before: now,
            reachable_since: None,
            wanted: Slot::default(),
            early: BTreeMap::new(),
            last_received: None,
            last_relayed: None,
            deferred: Slot::default(),
            must_read_again: false,
            lacking_since: None,
            is_split: false,
            logged_failure: None,
        }
    }

    /// Reads the entries after the applied ones. An append in flight finds out by itself what its
    /// slot holds.
    pub(super) fn read(&mut self, step: &mut Step<'_>) {
        if !self.reading && !step.local.appending {
            self.reading = true;
            self.read_began = step.now;
            self.must_read_again = false;
            step.push(Action::ReadJournal(step.applied().next()));
        }
    }

    pub(super) fn latency(&self) -> Duration {
        self.latency
    }

    /// When the last read began.
    pub(super) fn read_began(&self) -> Duration {
        self.read_began
    }

    /// For how long the read in flight has been running.
    pub(super) fn reading_for(&self, step: &Step<'_>) -> Duration {
        step.since(self.read_began)
    }

    pub(super) fn is_reading(&self) -> bool {
        self.reading || self.probing
    }

    /// Says whether all entries are sent to this member, and how long they may take then.
    pub(super) fn set_supply_delay(&mut self, delay: Option<Duration>) {
        self.supply_delay = delay;
    }

    /// Reads if the last read ended at least `interval` ago.
    pub(super) fn poll(&mut self, step: &mut Step<'_>, interval: Duration) {
        if step.since(self.last_read) < interval || step.now < self.no_poll_before {
            return;
        }

        if self.supply_delay.is_none() {
            self.read(step);
        } else if !self.is_reading() {
            self.probing = true;
            step.push(Action::ProbeJournal { timeout: patience(&step.config) });
        }
    }

    /// Takes the end of the journal, if the regular read has asked for it.
    pub(super) fn probe_ended(&mut self, step: &mut Step<'_>, end: Option<Slot>) {
        if !std::mem::take(&mut self.probing) {
            return;
        }

        self.last_read = step.now;
        self.reachable_since = end.map(|_| self.reachable_since.unwrap_or(step.now));
        match end {
            Some(end) => self.want(step, end, EntrySource::Leader),
            // A read tells why, and shows the failure to the rest of the protocol.
            None => self.read(step),
        }
    }

    /// Lets [`SLOW_POLL`] pass before the next regular read.
    pub(super) fn put_off_poll(&mut self, now: Duration) {
        self.no_poll_before = now + SLOW_POLL;
    }

    /// A connection to a leader has opened. Its entries have nothing to do with those of the last.
    pub(super) fn connection_opened(&mut self) {
        self.last_received = None;
        self.deferred = Slot::default();
    }

    /// True if the leader has sent an entry that this member cannot apply without the journal.
    pub(super) fn needs_journal(&self, step: &Step<'_>) -> bool {
        self.deferred > step.applied()
    }

    /// True if an entry after `applied` is known to exist.
    pub(super) fn lacks_entries(&self, applied: Slot) -> bool {
        self.deferred.max(self.wanted) > applied
    }

    /// True if the leader has entries that this member's journal lacks and does not get.
    pub(super) fn is_split(&self, step: &Step<'_>) -> bool {
        self.is_split && self.needs_journal(step)
    }

    /// Notices reads that keep ending before an entry that the leader has committed. Each member's
    /// client sees a sound journal then, so only the two together can tell.
    fn watch_for_split(&mut self, step: &Step<'_>, is_at_end: bool) {
        if !is_at_end || !self.needs_journal(step) {
            self.lacking_since = None;
            self.is_split = false;
            return;
        }

        let since = *self.lacking_since.get_or_insert(step.now);
        if step.since(since) >= MAX_READ_LAG && !std::mem::replace(&mut self.is_split, true) {
            tracing::error!(
                leader_has = %self.deferred,
                journal_ends = %step.applied(),
                "the leader uses another database than this member; if there are two primaries, \
                 stop the wrong one"
            );
        }
    }

    /// Takes an entry that the leader has sent.
    pub(super) fn entry_received(&mut self, step: &mut Step<'_>, stored: Stored<'_>) {
        let predecessor = Predecessor::on_connection(&mut self.last_received, stored);
        self.apply_if_next(step, stored, predecessor);
    }

    /// The leader names the entry before its next one.
    pub(super) fn leader_continues(&mut self, Position { slot, nonce }: Position) {
        self.last_received = Some(EntryId { slot, nonce: Some(nonce) });
    }

    /// The relay names the entry before its next one.
    pub(super) fn relay_continues(&mut self, Position { slot, nonce }: Position) {
        self.last_relayed = Some(EntryId { slot, nonce: Some(nonce) });
    }

    /// A connection to a relay is about to open.
    pub(super) fn relay_changed(&mut self) {
        self.last_relayed = None;
    }

    /// True if the relay has answered, and has sent nothing that this member lacks.
    pub(super) fn is_level_with_relay(&self, step: &Step<'_>) -> bool {
        self.last_relayed.is_some_and(|last| last.slot <= step.applied())
    }

    /// Takes an entry that the relay has sent. Returns false if it leaves a gap or a doubt, which
    /// the leader can settle sooner than the journal.
    pub(super) fn entry_relayed(&mut self, step: &mut Step<'_>, stored: Stored<'_>) -> bool {
        let mut last = self.last_relayed;
        let fits = self.apply_if_fitting(step, &mut last, stored);
        self.last_relayed = last;
        fits
    }

    /// As [`CatchUp::entry_relayed`], for any connection and its `last` entry.
    pub(super) fn apply_if_fitting(
        &mut self,
        step: &mut Step<'_>,
        last: &mut Option<EntryId>,
        stored: Stored<'_>,
    ) -> bool {
        let predecessor = Predecessor::on_connection(last, stored);
        if stored.slot <= step.applied() {
            return true;
        }

        let fits =
            stored.slot == step.applied().next() && predecessor.matches(step.local.last_nonce);
        if fits {
            self.apply_if_next(step, stored, predecessor);
        }
        fits
    }

    /// Takes an entry that a read of the journal has found.
    pub(super) fn entry_read(&mut self, step: &mut Step<'_>, stored: Stored<'_>) {
        // The client has compared this read with what the member had when it began. If the leader
        // has delivered the same slot since, the two must agree, or the rest of the read would
        // continue an entry of another history.
        if stored.slot == step.applied()
            && let Some(applied) = step.local.last_nonce
            && stored.nonce.is_some_and(|read| read != applied)
        {
            let why = format!(
                "slot {} holds another entry than the one that the leader has sent",
                stored.slot
            );
            return step.push(Action::Stop(StopReason::Diverged, why));
        }
        self.apply_if_next(step, stored, Predecessor::Trusted);
    }

    /// Applies a committed entry if it continues the applied ones. If there is a gap or a doubt,
    /// the journal is read instead.
    fn apply_if_next(&mut self, step: &mut Step<'_>, stored: Stored<'_>, predecessor: Predecessor) {
        let Stored { slot, nonce, body } = stored;
        let next = step.applied().next();
        if slot < next {
            return;
        }
        if slot > next || !predecessor.matches(step.local.last_nonce) {
            if predecessor != Predecessor::Trusted {
                self.deferred = slot;
                self.must_read_again = true;
            }
            self.keep_early(stored, predecessor);
            self.read(step);
            return;
        }

        // While an append is in flight, the next slot belongs to the pipeline: the append's
        // outcome applies whatever that slot holds. Here the entry would be applied a second time.
        if step.local.appending {
            if !step.lacks_journal() {
                return;
            }
            step.push(Action::SetAppendsAside);
        }
        step.push(Action::Apply { slot, nonce, body: body.clone() });

        // This entry may have closed a gap.
        self.early.retain(|early, _| *early > slot);
        let mut last_nonce = nonce;
        for slot in (slot.0 + 1..).map(Slot) {
            let Some(EarlyEntry { predecessor, nonce, body }) = self.early.remove(&slot) else {
                break;
            };
            if !predecessor.matches(last_nonce) {
                break;
            }
            step.push(Action::Apply { slot, nonce, body });
            last_nonce = nonce;
        }
    }

    fn keep_early(&mut self, stored: Stored<'_>, predecessor: Predecessor) {
        let entry = EarlyEntry { predecessor, nonce: stored.nonce, body: stored.body.clone() };
        self.early.insert(stored.slot, entry);

        let mut bytes: usize = self.early.values().map(|entry| entry.body.len()).sum();
        while (self.early.len() > MAX_EARLY_ENTRIES || bytes > MAX_EARLY_BYTES)
            && let Some((_, oldest)) = self.early.pop_first()
        {
            bytes -= oldest.body.len();
        }
    }

    /// Takes the result of a read, as in [`Event::JournalRead`](super::Event::JournalRead), and
    /// decides whether another follows.
    pub(super) fn read_finished(
        &mut self,
        step: &mut Step<'_>,
        result: &Result<bool, JournalError>,
    ) {
        self.reading = false;
        self.last_read = step.now;
        self.latency = self.reading_for(step);
        self.reachable_since = result.is_ok().then(|| self.reachable_since.unwrap_or(step.now));
        if result.is_ok() && self.logged_failure.take().is_some() {
            tracing::info!("the journal can be read again");
        }

        self.watch_for_split(step, matches!(result, Ok(false)));
        match result {
            // A read is limited in size, so only one that brings nothing shows the end.
            Ok(true) => return self.read(step),
            Ok(false) if self.must_read_again && self.needs_journal(step) => self.read(step),
            Ok(false) => {}
            // The entries that this member lacks are gone, and only a start loads a checkpoint.
            Err(JournalError::Trimmed { first }) => {
                let applied = step.applied();
                let why = format!(
                    "the journal begins at slot {first}, and this member has applied up to \
                     {applied}: it starts again from a checkpoint"
                );
                return step.push(Action::Stop(StopReason::Overtaken, why));
            }
            Err(JournalError::Diverged(why)) => {
                return step.push(Action::Stop(StopReason::Diverged, why.clone()));
            }
            Err(error) => {
                let cause = error.to_string();
                if self.logged_failure.as_ref() != Some(&cause) {
                    tracing::warn!(%error, "cannot read the journal");
                    self.logged_failure = Some(cause);
                }
            }
        }

        if self.wanted > step.applied() && !step.local.appending {
            // Without the delay, a journal that fails or lags would be read in a busy loop.
            step.push(Action::RepeatReadWaiting { slot: self.wanted, after: DELIVERY_DELAY });
        }
    }

    /// Gets the entries up to `slot` for a linearizable read.
    pub(super) fn want(&mut self, step: &mut Step<'_>, slot: Slot, source: EntrySource) {
        if slot <= step.applied() {
            return;
        }

        // The entry is most likely on its way from the leader, so the first request for a slot
        // waits a moment. It comes back with the slot already wanted, and then reads the journal.
        if source == EntrySource::Leader && slot > self.wanted {
            let after = DELIVERY_DELAY + self.supply_delay.unwrap_or_default();
            step.push(Action::RepeatReadWaiting { slot, after });
        } else {
            self.read(step);
        }
        self.wanted = self.wanted.max(slot);
    }

    /// For how long the journal has been reachable without interruption.
    pub(super) fn reachable_for(&self, step: &Step<'_>) -> Duration {
        // A read that hangs never reports a failure, so old successes must not count for ever.
        if step.since(self.last_read) >= REACHABLE_FOR {
            return Duration::ZERO;
        }
        self.reachable_since.map_or(Duration::ZERO, |since| step.since(since))
    }
}

#[cfg(test)]
mod tests {
    use state::{Entry, Epoch, MemberId, State, Timestamp};

    use super::*;
    use crate::replication::protocol::event::Local;
    use crate::replication::protocol::tests::config;

    /// The actions of a member at slot 1, whose entry there has the nonce 1.
    fn actions(work: impl FnOnce(&mut CatchUp, &mut Step<'_>)) -> Vec<Action> {
        let mut state = State::new();
        let entry = Entry {
            epoch: Epoch(0),
            clock: Timestamp::default(),
            commands: Vec::new(),
            origins: Vec::new(),
        };
        state.apply(Slot(1), &entry);

        let local = Local {
            state: &state,
            verdicts: &Default::default(),
            last_nonce: Some(Nonce(1)),
            has_backlog: false,
            appending: false,
            append_bytes: 0,
            at_tail: true,
        };
        let now = Duration::ZERO;
        let mut step = Step { now, config: config(MemberId(1)), local, actions: Vec::new() };
        work(&mut CatchUp::new(now), &mut step);
        step.actions
    }

    fn stored(slot: u64, nonce: u128) -> Stored<'static> {
        static BODY: Bytes = Bytes::new();
        Stored { slot: Slot(slot), nonce: Some(Nonce(nonce)), body: &BODY }
    }

    #[test]
    fn a_read_that_contradicts_the_applied_entry_stops_the_member() {
        assert!(actions(|catch_up, step| catch_up.entry_read(step, stored(1, 1))).is_empty());

        let found = actions(|catch_up, step| catch_up.entry_read(step, stored(1, 9)));
        assert!(matches!(found[..], [Action::Stop(StopReason::Diverged, _)]), "{found:?}");
    }

    #[test]
    fn an_early_entry_is_applied_only_after_its_own_predecessor() {
        for (nonce_in_journal, expected) in [(2, 2), (9, 1)] {
            let found = actions(|catch_up, step| {
                catch_up.entry_received(step, stored(2, 2));
                catch_up.entry_received(step, stored(3, 3));
                catch_up.entry_read(step, stored(2, nonce_in_journal));
            });
            let applied = found.iter().filter(|action| matches!(action, Action::Apply { .. }));
            assert_eq!(applied.count(), expected, "{found:?}");
        }
    }

    #[test]
    fn an_entry_that_is_deferred_during_a_read_gets_one_more_read() {
        let found = actions(|catch_up, step| {
            catch_up.read(step);
            catch_up.entry_received(step, stored(2, 2));
            for _ in 0..2 {
                catch_up.read_finished(step, &Ok(false));
            }
        });
        assert!(matches!(found[..], [Action::ReadJournal(_), Action::ReadJournal(_)]), "{found:?}");
    }
}
