//! Decides when a member reads the journal, and which entries of other members it applies.
//!
//! Entries reach a member in two ways: the leader sends them, which is fast, or the member reads
//! them, which always works. Both deliver only committed entries, and a slot never changes. So they
//! may overlap, repeat and skip freely: the member applies whichever copy of the next slot comes
//! first, and ignores the rest.
//!
//! Even a leader, and a follower that misses nothing, reads once a second. That is how an idle
//! member notices a newer epoch, an outage, or a database that has lost entries.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use journal::{JournalError, Nonce, Slot};

use super::event::{Action, Step};
use crate::entries::Stored;
use crate::status::StopReason;

/// How often a member reads the journal if it expects to find nothing new there.
pub(super) const SLOW_POLL: Duration = Duration::from_secs(1);
/// How often a member reads the journal if no leader sends it entries.
pub(super) const FAST_POLL: Duration = Duration::from_millis(50);
/// The journal counts as reachable for this long after a successful read.
const REACHABLE_FOR: Duration = SLOW_POLL.saturating_add(Duration::from_millis(500));
/// How long a read waits for an entry before the member looks for it in the journal.
const DELIVERY_DELAY: Duration = Duration::from_millis(10);
/// The limits for entries that wait behind a gap. The oldest go first, and are read from the
/// journal.
const MAX_EARLY_ENTRIES: usize = 256;
const MAX_EARLY_BYTES: usize = 16 << 20;

/// The member's reads of the journal, at most one at a time.
pub(super) struct CatchUp {
    reading: bool,
    read_began: Duration,
    /// The duration of the last read.
    latency: Duration,
    /// When the last read ended.
    last_read: Duration,
    /// Since when every read has succeeded.
    reachable_since: Option<Duration>,
    /// The newest entry that a linearizable read waits for.
    wanted: Slot,
    /// Entries that the leader delivered after a gap. Without them a follower would hardly gain on
    /// a busy leader if reads take as long as appends.
    early: BTreeMap<Slot, EarlyEntry>,
}

/// A committed entry that waits for those before it.
struct EarlyEntry {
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
            latency: Duration::ZERO,
            last_read: now,
            reachable_since: None,
            wanted: Slot::default(),
            early: BTreeMap::new(),
        }
    }

    /// Reads the entries after the applied ones. An append in flight finds out by itself what its
    /// slot holds.
    pub(super) fn read(&mut self, step: &mut Step<'_>) {
        if !self.reading && !step.local.appending {
            self.reading = true;
            self.read_began = step.now;
            step.push(Action::ReadJournal(step.applied().next()));
        }
    }

    pub(super) fn latency(&self) -> Duration {
        self.latency
    }

    /// For how long the read in flight has been running.
    pub(super) fn reading_for(&self, step: &Step<'_>) -> Duration {
        step.since(self.read_began)
    }

    pub(super) fn is_reading(&self) -> bool {
        self.reading
    }

    /// Reads if the last read ended at least `interval` ago.
    pub(super) fn poll(&mut self, step: &mut Step<'_>, interval: Duration) {
        if step.since(self.last_read) >= interval {
            self.read(step);
        }
    }

    /// Applies a committed entry if it is the next one. A gap before it is read from the journal.
    pub(super) fn entry(&mut self, step: &mut Step<'_>, stored: Stored<'_>) {
        let Stored { slot, nonce, body } = stored;
        let next = step.applied().next();
        if slot > next {
            self.keep_early(stored);
            self.read(step);
            return;
        }

        // While an append is in flight, the next slot belongs to the pipeline: the append's
        // outcome applies whatever that slot holds. Here the entry would be applied a second time.
        if slot < next || step.local.appending {
            return;
        }
        step.push(Action::Apply { slot, nonce, body: body.clone() });

        // This entry may have closed a gap.
        self.early.retain(|early, _| *early > slot);
        for slot in (slot.0 + 1..).map(Slot) {
            let Some(EarlyEntry { nonce, body }) = self.early.remove(&slot) else { break };
            step.push(Action::Apply { slot, nonce, body });
        }
    }

    fn keep_early(&mut self, stored: Stored<'_>) {
        let entry = EarlyEntry { nonce: stored.nonce, body: stored.body.clone() };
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

        match result {
            // A read is limited in size, so only one that brings nothing shows the end.
            Ok(true) => return self.read(step),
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
            Err(error) => tracing::warn!(%error, "cannot read the journal"),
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
            step.push(Action::RepeatReadWaiting { slot, after: DELIVERY_DELAY });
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
