//! The weighted fair queue of one host, as a state machine. Each call is told the time, which
//! counts from the scheduler's start.
//!
//! Spare units go to the waiting account that has had the fewest for its weight (start-time fair
//! queueing). An account that begins to wait is put level with the one that was served last, so
//! it is served next, but has saved up nothing by being idle.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use account::Throughput;
use basics::pacing::Lane;

use crate::bucket::Bucket;
use crate::capacity::{Capacity, PERIOD};
use crate::ledger::{Ledger, ShareStats, Source, Ticket};

/// An account is active for this long after its last work. A running control plane always is.
pub(crate) const ACTIVE_FOR: Duration = Duration::from_secs(10);
/// Spare units keep for only a few ticks of the timer, because a burst of them is what a neighbour
/// would wait behind.
const SPARE_BURST: Duration = Duration::from_millis(4);
const TICK: Duration = Duration::from_millis(1);
/// So many commits of one account count in a period. Otherwise the many of a busy account would
/// hide the few of a quiet one.
const COMMITS_PER_PERIOD: u32 = 8;

/// Names an account in one queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ShareId(u64);

/// The answer to [`Queue::ask`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Admitted,
    /// [`Queue::advance`] returns the ticket when the work may begin, which may be at once.
    Queued(Ticket),
    Refused,
}

/// The accounts of a host and their waiting work.
#[derive(Debug)]
pub(crate) struct Queue {
    shares: BTreeMap<ShareId, Entry>,
    /// The accounts with waiting work.
    waiting: BTreeSet<ShareId>,
    /// The last number that was given to an account or a ticket.
    serial: u64,
    capacity: Capacity,
    spare: Bucket,
    /// That of the account which was last given spare units.
    virtual_time: f64,
    /// The account that was active last, and the last one before it.
    latest: Option<Activity>,
    previous: Option<Activity>,
    /// The number of the present period.
    period: u64,
    /// The account that has done the most in this period, and in the one before.
    busiest: Option<(ShareId, f64)>,
    was_busiest: Option<ShareId>,
}

#[derive(Debug)]
struct Entry {
    ledger: Ledger,
    usage: Usage,
}

/// What an account has done in one period.
#[derive(Debug, Default)]
struct Usage {
    period: u64,
    units: f64,
    commits: u32,
}

impl Usage {
    fn in_period(&mut self, period: u64) -> &mut Self {
        if self.period != period {
            *self = Self { period, ..Self::default() };
        }
        self
    }
}

#[derive(Clone, Copy, Debug)]
struct Activity {
    share: ShareId,
    at: Duration,
}

impl Queue {
    pub(crate) fn new(cores: usize) -> Self {
        let capacity = Capacity::new(cores);
        Self {
            shares: BTreeMap::new(),
            waiting: BTreeSet::new(),
            serial: 0,
            spare: Bucket::full(capacity.rate(), SPARE_BURST, Duration::ZERO),
            capacity,
            virtual_time: 0.0,
            latest: None,
            previous: None,
            period: 0,
            busiest: None,
            was_busiest: None,
        }
    }

    pub(crate) fn join(&mut self, throughput: Throughput, now: Duration) -> ShareId {
        self.serial += 1;
        let id = ShareId(self.serial);
        let entry = Entry { ledger: Ledger::new(throughput, now), usage: Usage::default() };
        self.shares.insert(id, entry);
        id
    }

    /// Forgets an account and its waiting work.
    pub(crate) fn leave(&mut self, id: ShareId) {
        self.shares.remove(&id);
        self.waiting.remove(&id);
    }

    pub(crate) fn set(&mut self, id: ShareId, throughput: Throughput, now: Duration) {
        if let Some(entry) = self.shares.get_mut(&id) {
            entry.ledger.set(throughput, now);
        }
    }

    pub(crate) fn stats(&self, id: ShareId, now: Duration) -> ShareStats {
        self.shares.get(&id).map(|entry| entry.ledger.stats(now)).unwrap_or_default()
    }

    /// The spare rate, or `None` while at most one account is active and it does not apply.
    pub(crate) fn spare_rate(&self, now: Duration) -> Option<f64> {
        self.is_shared(now).then(|| self.capacity.rate())
    }

    /// Asks to do work of `units`.
    pub(crate) fn ask(&mut self, id: ShareId, lane: Lane, units: f64, now: Duration) -> Answer {
        self.end_periods(now);
        self.note_activity(id, now);
        let is_alone = !self.is_shared(now);
        let Some(Entry { ledger, .. }) = self.shares.get_mut(&id) else { return Answer::Admitted };

        ledger.fill(now);
        let is_urgent = matches!(lane, Lane::Urgent | Lane::Heartbeat);
        let is_paid = (is_urgent && ledger.try_pay_urgent(units))
            || ledger.try_pay(units, Source::Floor)
            || (is_alone && ledger.try_pay(units, Source::Spare));
        if is_paid {
            self.note_usage(id, units);
            return Answer::Admitted;
        }

        self.serial += 1;
        let ticket = Ticket(self.serial);
        if !ledger.enqueue(ticket, lane, units, now) {
            return Answer::Refused;
        }
        self.waiting.insert(id);
        Answer::Queued(ticket)
    }

    /// Gives up waiting work. What was paid for it is not returned.
    pub(crate) fn cancel(&mut self, id: ShareId, ticket: Ticket, now: Duration) {
        let Some(Entry { ledger, .. }) = self.shares.get_mut(&id) else { return };
        ledger.remove(ticket, now);
        if !ledger.is_waiting() {
            self.waiting.remove(&id);
        }
    }

    /// Pays for as much waiting work as the rates allow, and returns the work that may begin.
    pub(crate) fn advance(&mut self, now: Duration) -> Vec<Ticket> {
        self.end_periods(now);
        self.spare.fill(now);
        let mut admitted = Vec::new();

        for id in self.waiting.clone() {
            let virtual_time = self.virtual_time;
            let ledger = self.ledger(id);
            ledger.fill(now);
            ledger.virtual_time = ledger.virtual_time.max(virtual_time);
            while self.ledger(id).can_use(Source::Floor) {
                self.serve(id, Source::Floor, now, &mut admitted);
            }
        }

        while let Some(id) = self.next_for_spare() {
            let is_shared = self.is_shared(now);
            if is_shared && self.spare.is_empty() {
                self.capacity.note_exhausted();
                break;
            }
            self.virtual_time = self.ledger(id).virtual_time;
            let units = self.serve(id, Source::Spare, now, &mut admitted);
            if is_shared {
                self.spare.take(units);
            }
        }
        admitted
    }

    /// After [`Queue::advance`], the time to call it again. `None` if nothing waits.
    pub(crate) fn next_advance(&self, now: Duration) -> Option<Duration> {
        let spare = if self.is_shared(now) { self.spare.wait() } else { Duration::ZERO };
        let wait = self.waiting.iter().map(|id| self.shares[id].ledger.wait(spare)).min()?;
        Some(now.saturating_add(wait.max(TICK)))
    }

    /// Notes how long a commit took.
    pub(crate) fn committed(&mut self, id: ShareId, took: Duration, now: Duration) {
        self.end_periods(now);

        // The commits of the busiest account wait for its own work, which harms nobody else.
        if self.was_busiest == Some(id) {
            return;
        }
        let Some(entry) = self.shares.get_mut(&id) else { return };
        let usage = entry.usage.in_period(self.period);
        if usage.commits < COMMITS_PER_PERIOD {
            usage.commits += 1;
            self.capacity.note_commit(took);
        }
    }

    /// Notes how long after [`Queue::next_advance`] the driver got to run.
    pub(crate) fn woke(&mut self, late: Duration) {
        self.capacity.note_timer(late);
    }

    fn ledger(&mut self, id: ShareId) -> &mut Ledger {
        &mut self.shares.get_mut(&id).expect("an account that leaves stops waiting").ledger
    }

    fn next_for_spare(&self) -> Option<ShareId> {
        let ledgers = self.waiting.iter().map(|id| (*id, &self.shares[id].ledger));
        let eligible = ledgers.filter(|(_, ledger)| ledger.can_use(Source::Spare));
        let next = eligible.min_by(|(_, a), (_, b)| a.virtual_time.total_cmp(&b.virtual_time));
        next.map(|(id, _)| id)
    }

    /// Pays for one part of an account's waiting work, and returns the units.
    fn serve(
        &mut self,
        id: ShareId,
        source: Source,
        now: Duration,
        admitted: &mut Vec<Ticket>,
    ) -> f64 {
        let Some(payment) = self.ledger(id).serve(source, now) else { return 0.0 };
        admitted.extend(payment.completes);
        if !self.ledger(id).is_waiting() {
            self.waiting.remove(&id);
        }
        self.note_activity(id, now);
        self.note_usage(id, payment.units);
        payment.units
    }

    /// True if at least two accounts are active.
    fn is_shared(&self, now: Duration) -> bool {
        self.previous.is_some_and(|previous| now < previous.at + ACTIVE_FOR)
    }

    fn note_activity(&mut self, share: ShareId, now: Duration) {
        let before = self.latest.replace(Activity { share, at: now });
        if before.is_some_and(|before| before.share != share) {
            self.previous = before;
        }
    }

    fn note_usage(&mut self, id: ShareId, units: f64) {
        let Some(entry) = self.shares.get_mut(&id) else { return };
        let usage = entry.usage.in_period(self.period);
        usage.units += units;
        if self.busiest.is_none_or(|(_, most)| usage.units > most) {
            self.busiest = Some((id, usage.units));
        }
    }

    /// Ends the periods that are over. That is done on demand, so an idle host needs no timer.
    fn end_periods(&mut self, now: Duration) {
        let period = (now.as_millis() / PERIOD.as_millis()) as u64;
        if period <= self.period {
            return;
        }
        self.capacity.end_period(period - self.period - 1);
        self.spare.set_rate(self.capacity.rate(), now);
        self.was_busiest = self.busiest.take().map(|(id, _)| id);
        self.period = period;
    }
}
