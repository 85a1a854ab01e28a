//! What the queue keeps for one account: its allowances and its waiting work.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use account::Throughput;
use basics::pacing::Lane;

use crate::bucket::Bucket;

/// An account can save up its floor and its ceiling for so long, and then spend them at once.
const FLOOR_BURST: Duration = Duration::from_secs(2);
const CEILING_BURST: Duration = Duration::from_secs(1);
/// Urgent work passes at once up to this many units a second, beside floor and ceiling. A control
/// plane needs a few. What exceeds it waits like other work.
pub(crate) const URGENT_RATE: f64 = 500.0;

/// Waiting work is paid for in parts of at most this many units, so that a large request delays
/// other accounts no longer than a few small ones.
const QUANTUM: f64 = 8.0;

/// The limits of a lane of requests. Those in units bound the memory, at a kibibyte each.
pub(crate) const MAX_WAITING: usize = 16_384;
pub(crate) const MAX_WAITING_UNITS: f64 = 262_144.0;

/// An account counts as throttled until nothing of it has waited for this long.
const THROTTLED_UNTIL: Duration = Duration::from_secs(5);

const LANES: usize = 5;

/// Names a piece of waiting work. Later work has a higher ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket(pub(crate) u64);

/// What an account has asked of its host since it was loaded there.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ShareStats {
    /// The work that was admitted, in small requests.
    pub units: f64,
    /// The number of waits that have ended. A large response may wait once for each piece.
    pub delayed: u64,
    /// The sum of those waits.
    pub delay: Duration,
    /// The requests that were refused because the queue was full.
    pub refused: u64,
    /// The requests and responses that wait now.
    pub waiting: usize,
    /// For how long work has been waiting without a pause of five seconds. Zero after such a pause.
    pub throttled_for: Duration,
}

/// One account's allowances and waiting work.
#[derive(Debug)]
pub(crate) struct Ledger {
    floor: Bucket,
    ceiling: Option<Bucket>,
    urgent: Bucket,
    weight: f64,
    /// The spare units that it has had, divided by its weight. The lowest is served next.
    pub(crate) virtual_time: f64,
    lanes: [Line; LANES],
    /// The lane that was served last.
    last_lane: usize,
    stats: ShareStats,
    /// The last stretch of time in which work has waited again and again.
    throttled: Option<Range<Duration>>,
}

/// The work that waits in one lane, oldest first.
#[derive(Debug, Default)]
struct Line {
    waiters: BTreeMap<Ticket, Waiter>,
    units: f64,
}

#[derive(Debug)]
struct Waiter {
    units: f64,
    unpaid: f64,
    since: Duration,
}

/// A part of some waiting work that has been paid for.
pub(crate) struct Payment {
    pub(crate) units: f64,
    /// The work, if this was its last part.
    pub(crate) completes: Option<Ticket>,
}

/// Where units come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Floor,
    Spare,
}

impl Ledger {
    pub(crate) fn new(throughput: Throughput, now: Duration) -> Self {
        let mut ledger = Self {
            floor: Bucket::full(throughput.floor.into(), FLOOR_BURST, now),
            ceiling: None,
            urgent: Bucket::full(URGENT_RATE, FLOOR_BURST, now),
            weight: 1.0,
            virtual_time: 0.0,
            lanes: Default::default(),
            last_lane: 0,
            stats: ShareStats::default(),
            throttled: None,
        };
        ledger.set(throughput, now);
        ledger
    }

    /// Changes the rates. Setting them again gives no new burst.
    pub(crate) fn set(&mut self, throughput: Throughput, now: Duration) {
        self.floor.set_rate(throughput.floor.into(), now);
        self.weight = throughput.floor.max(1).into();

        let old = self.ceiling.take();
        self.ceiling = throughput.ceiling.map(|ceiling| {
            let rate = ceiling.max(1).into();
            let mut bucket = old.unwrap_or_else(|| Bucket::full(rate, CEILING_BURST, now));
            bucket.set_rate(rate, now);
            bucket
        });
    }

    pub(crate) fn fill(&mut self, now: Duration) {
        self.floor.fill(now);
        self.urgent.fill(now);
        if let Some(ceiling) = &mut self.ceiling {
            ceiling.fill(now);
        }
    }

    pub(crate) fn stats(&self, now: Duration) -> ShareStats {
        let waiting = self.lanes.iter().map(|line| line.waiters.len()).sum();

        let oldest = self.lanes.iter().filter_map(|line| line.waiters.values().next());
        let waiting_since = oldest.map(|waiter| waiter.since).min();
        let throttled_since = match waiting_since {
            Some(since) => Some(self.throttled_since(since).unwrap_or(since)),
            None => self.throttled_since(now),
        };
        let throttled_for = throttled_since.map_or(Duration::ZERO, |since| now - since);
        ShareStats { waiting, throttled_for, ..self.stats }
    }

    /// The start of the stretch that a wait which begins `at` continues, if there is one.
    fn throttled_since(&self, at: Duration) -> Option<Duration> {
        let throttled = self.throttled.as_ref()?;
        (at < throttled.end + THROTTLED_UNTIL).then_some(throttled.start.min(at))
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.lanes.iter().any(|line| !line.waiters.is_empty())
    }

    /// Pays for urgent work from its own allowance, if that suffices.
    pub(crate) fn try_pay_urgent(&mut self, units: f64) -> bool {
        if !self.urgent.has(units) {
            return false;
        }
        self.urgent.take(units);
        self.stats.units += units;
        true
    }

    /// Pays for work that need not queue, if nothing waits before it and the rates allow it.
    pub(crate) fn try_pay(&mut self, units: f64, source: Source) -> bool {
        let is_allowed = !self.is_waiting()
            && self.ceiling.as_ref().is_none_or(|ceiling| ceiling.has(units))
            && (source == Source::Spare || self.floor.has(units));
        if is_allowed {
            self.pay(units, source);
        }
        is_allowed
    }

    fn pay(&mut self, units: f64, source: Source) {
        if source == Source::Floor {
            self.floor.take(units);
        }
        if let Some(ceiling) = &mut self.ceiling {
            ceiling.take(units);
        }
        self.stats.units += units;
    }

    /// Adds waiting work. Returns false if its lane is full.
    pub(crate) fn enqueue(
        &mut self,
        ticket: Ticket,
        lane: Lane,
        units: f64,
        now: Duration,
    ) -> bool {
        let line = &mut self.lanes[lane as usize];

        // The other lanes have at most one waiter for each call that is being served.
        let may_refuse = matches!(lane, Lane::Request | Lane::Urgent);
        if may_refuse && (line.waiters.len() >= MAX_WAITING || line.units >= MAX_WAITING_UNITS) {
            self.stats.refused += 1;
            return false;
        }

        line.waiters.insert(ticket, Waiter { units, unpaid: units, since: now });
        line.units += units;
        true
    }

    /// Ends a wait, if it has not ended yet.
    pub(crate) fn remove(&mut self, ticket: Ticket, now: Duration) {
        let removed = self.lanes.iter_mut().find_map(|line| {
            let waiter = line.waiters.remove(&ticket)?;
            line.units -= waiter.units;
            Some(waiter)
        });

        // Work that needs spare units always passes through the queue, often without any delay.
        if let Some(Waiter { since, .. }) = removed
            && since < now
        {
            self.stats.delayed += 1;
            self.stats.delay += now - since;
            self.throttled = Some(self.throttled_since(since).unwrap_or(since)..now);
        }
    }

    /// True if work waits, and the account's own rates allow paying for it from `source`.
    pub(crate) fn can_use(&self, source: Source) -> bool {
        self.is_waiting()
            && !self.ceiling.as_ref().is_some_and(Bucket::is_empty)
            && (source == Source::Spare || !self.floor.is_empty())
    }

    /// Pays for a part of the oldest work in the next lane that has any.
    pub(crate) fn serve(&mut self, source: Source, now: Duration) -> Option<Payment> {
        let mut in_turn = (1..=LANES).map(|step| (self.last_lane + step) % LANES);
        self.last_lane = in_turn.find(|lane| !self.lanes[*lane].waiters.is_empty())?;
        let (&ticket, waiter) = self.lanes[self.last_lane].waiters.iter_mut().next()?;

        let units = waiter.unpaid.min(QUANTUM);
        waiter.unpaid -= units;
        let is_complete = waiter.unpaid <= 0.0;

        self.pay(units, source);
        if source == Source::Spare {
            self.virtual_time += units / self.weight;
        }
        if is_complete {
            self.remove(ticket, now);
        }
        Some(Payment { units, completes: is_complete.then_some(ticket) })
    }

    /// The time until more can be paid for, if spare units come in `spare`.
    pub(crate) fn wait(&self, spare: Duration) -> Duration {
        let ceiling = self.ceiling.as_ref().map_or(Duration::ZERO, Bucket::wait);
        ceiling.max(self.floor.wait().min(spare))
    }
}
