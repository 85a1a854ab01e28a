//! Decides when the leader of a shared journal lets writes gather before it appends them. No I/O.
//!
//! An append costs the database and all members far more than a further write in it does. The nodes
//! of a Kubernetes cluster write at their own pace, a few in each millisecond, so without a pause
//! nearly each write would have an append to itself.
//!
//! A pause is worth its latency only if more writes keep coming. Clients that each wait for their
//! response have soon sent all that they will, and are merely slowed down. So a pause begins only
//! after an entry with several requests, which a client that writes alone never causes. And if the
//! writes dry up in its last part, the next ones are left out, for twice as long each time.
//!
//! The user or the backend may fix the length of a pause, to save requests. Writes that follow each
//! other evenly may never share an entry by themselves, so such a pause is also tried after a
//! single request. A client that writes alone then waits once in two seconds.

use std::time::Duration;

use tokio::time::Instant;

/// The backlog that ends the shortest pause; see [`Gathering::enough_bytes`].
const ENOUGH_BYTES: usize = 32 << 10;
/// The most that one append adds to the backend's time, so that a stall does not make it slow.
const MAX_RISE: Duration = Duration::from_micros(100);

/// A pause begins when an append is sent, and lasts as long as so many appends, within these
/// bounds. A slow backend is also one that charges for each request.
const APPENDS_PER_PAUSE: u32 = 3;
const MIN_PAUSE: Duration = Duration::from_millis(12);
const MAX_PAUSE: Duration = Duration::from_millis(36);
/// The last part of a pause is this part of it.
const LAST_PART: u32 = 4;
/// The bounds of the time without pauses, after one in vain.
const MIN_BREAK: Duration = Duration::from_millis(16);
const MAX_BREAK: Duration = Duration::from_secs(2);
/// After a fixed pause that has paid, so many may be in vain. Writes at random times leave gaps.
const FORGIVEN: u8 = 6;

#[derive(Clone, Copy, Debug, Default)]
enum Phase {
    /// The backlog is appended as soon as the journal takes it.
    #[default]
    Open,
    First {
        until: Instant,
    },
    /// So many commands were `waiting` when this part began.
    Last {
        until: Instant,
        waiting: usize,
    },
}

/// The pauses between the appends of one member.
#[derive(Debug, Default)]
pub(crate) struct Gathering {
    /// The length of a pause, unless it follows the backend's speed. With 0 there is none.
    pub(super) fixed: Option<Duration>,
    phase: Phase,
    /// The time that the backend takes for an append, judged by the quickest of the recent ones.
    append_time: Duration,
    /// No pause begins before this time.
    next_try: Option<Instant>,
    /// The length of the last break; zero if the last pause has paid.
    last_break: Duration,
    /// No pause begins after a single request before this time.
    next_probe: Option<Instant>,
    /// The pauses that may still be in vain without a break.
    credit: u8,
}

impl Gathering {
    /// When [`Gathering::advance`] is due; `None` unless there is a pause.
    pub(crate) const fn deadline(&self) -> Option<Instant> {
        match self.phase {
            Phase::Open => None,
            Phase::First { until } | Phase::Last { until, .. } => Some(until),
        }
    }

    /// A backlog of this size waits no longer, because its append adds little to its cost. A flood
    /// thus keeps the database and the members busy at the same time. An append to a slow backend
    /// costs more, so the size grows with the pause.
    pub(super) fn enough_bytes(&self) -> usize {
        ENOUGH_BYTES * self.pause().as_millis() as usize / MIN_PAUSE.as_millis() as usize
    }

    /// Notes an append with so many requests of clients.
    pub(crate) fn appended(&mut self, now: Instant, requests: u64) {
        let is_due = |next: Option<Instant>| next.is_none_or(|next| now >= next);
        let probes = requests == 1 && self.fixed.is_some() && is_due(self.next_probe);
        let may_pause =
            (requests > 1 || probes) && is_due(self.next_try) && !self.pause().is_zero();
        let until = now + self.pause() - self.pause() / LAST_PART;
        self.phase = if may_pause { Phase::First { until } } else { Phase::Open };
    }

    /// Notes the time that an append has taken.
    pub(crate) fn committed(&mut self, append_time: Duration) {
        self.append_time = append_time.min(self.append_time + MAX_RISE);
    }

    /// Goes on from the deadline, at which so many commands are `waiting`.
    pub(crate) fn advance(&mut self, now: Instant, waiting: usize) {
        match self.phase {
            Phase::Open => {}
            Phase::First { .. } if self.fixed.is_some() && waiting <= 1 && self.credit == 0 => {
                self.phase = Phase::Open;
                self.next_probe = Some(now + MAX_BREAK);
            }
            Phase::First { .. } => {
                self.phase = Phase::Last { until: now + self.pause() / LAST_PART, waiting };
            }
            // The last part has brought more than half of its share.
            Phase::Last { waiting: before, .. }
                if waiting.saturating_sub(before) * 2 * LAST_PART as usize > waiting =>
            {
                let Self { fixed, append_time, .. } = *self;
                let credit = if fixed.is_some() { FORGIVEN } else { 0 };
                *self = Self { fixed, append_time, credit, ..Self::default() };
            }
            Phase::Last { .. } if self.credit > 0 => {
                self.phase = Phase::Open;
                self.credit -= 1;
            }
            Phase::Last { .. } => self.take_break(now),
        }
    }

    fn pause(&self) -> Duration {
        let usual = self.append_time.saturating_mul(APPENDS_PER_PAUSE);
        self.fixed.unwrap_or_else(|| usual.clamp(MIN_PAUSE, MAX_PAUSE))
    }

    fn take_break(&mut self, now: Instant) {
        self.phase = Phase::Open;
        self.last_break = (self.last_break * 2).clamp(MIN_BREAK, MAX_BREAK);
        self.next_try = Some(now + self.last_break);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLISECOND: Duration = Duration::from_millis(1);

    /// Runs ten seconds in which an append takes a millisecond. `arrivals` gets the requests that
    /// have just been answered, and returns the new ones. The result is the number of appends and
    /// that of requests.
    fn run(first: usize, arrivals: impl Fn(usize) -> usize) -> (usize, usize) {
        run_with(None, first, |answered, _| arrivals(answered))
    }

    /// The same with a fixed pause. `arrivals` also gets the millisecond.
    fn run_with(
        fixed: Option<Duration>,
        first: usize,
        arrivals: impl Fn(usize, u32) -> usize,
    ) -> (usize, usize) {
        let start = Instant::now();
        let mut gathering = Gathering { fixed, ..Gathering::default() };
        let (mut waiting, mut in_flight) = (first, 0);
        let (mut appends, mut requests) = (0, 0);
        for step in 0..10_000 {
            let now = start + MILLISECOND * step;
            waiting += arrivals(std::mem::take(&mut in_flight), step);
            if gathering.deadline().is_some_and(|deadline| deadline <= now) {
                gathering.advance(now, waiting);
            }
            if waiting > 0 && gathering.deadline().is_none() {
                gathering.appended(now, waiting as u64);
                in_flight = std::mem::take(&mut waiting);
                appends += 1;
                requests += in_flight;
            }
        }
        (appends, requests)
    }

    #[test]
    fn a_client_that_writes_alone_never_waits() {
        assert_eq!(run(1, |answered| answered), (10_000, 10_000));
    }

    #[test]
    fn clients_that_wait_for_their_responses_lose_less_than_two_appends_in_a_hundred() {
        let (appends, _) = run(4, |answered| answered);
        assert!(appends > 9_800, "{appends}");
    }

    #[test]
    fn a_slow_backend_gets_longer_pauses_and_larger_entries_up_to_a_limit() {
        for (append, first_part, kibibytes) in [(1, 9, 32), (8, 18, 64), (500, 27, 96)] {
            let now = Instant::now();
            let mut gathering = Gathering::default();
            for _ in 0..200 {
                gathering.committed(MILLISECOND * append);
            }

            gathering.appended(now, 2);
            assert_eq!(gathering.deadline(), Some(now + MILLISECOND * first_part));
            assert_eq!(gathering.enough_bytes(), kibibytes << 10);
        }
    }

    #[test]
    fn a_stall_of_a_quick_backend_does_not_lengthen_the_pause() {
        let mut gathering = Gathering::default();
        for append in [1, 1, 500, 40].repeat(100) {
            gathering.committed(MILLISECOND * append);
            assert_eq!(gathering.pause(), MIN_PAUSE);
        }
    }

    #[test]
    fn a_fixed_pause_gathers_even_writes_and_hardly_slows_a_client_that_writes_alone() {
        let every_tenth = |_, step: u32| usize::from(step.is_multiple_of(10));
        assert_eq!(run_with(None, 0, every_tenth), (1000, 1000));
        assert_eq!(run_with(Some(MILLISECOND * 60), 0, every_tenth).0, 167);

        let (appends, _) = run_with(Some(MILLISECOND * 60), 1, |answered, _| answered);
        assert!(appends > 9_700, "{appends}");
        assert_eq!(run_with(Some(Duration::ZERO), 0, |_, _| 2), (10_000, 20_000));
    }

    #[test]
    fn a_fixed_pause_survives_the_gaps_between_writes_at_random_times() {
        let by_chance = |_, step: u32| {
            let mixed = step.wrapping_mul(0x9e37_79b9);
            usize::from(
                ((mixed ^ (mixed >> 15)).wrapping_mul(0x85eb_ca6b) >> 16).is_multiple_of(10),
            )
        };
        let (appends, requests) = run_with(Some(MILLISECOND * 40), 0, by_chance);
        assert!(requests > 900 && appends < 300, "{appends} for {requests}");
    }

    #[test]
    fn a_steady_stream_gets_one_append_for_each_pause() {
        assert_eq!(run(0, |_| 2), (834, 19_994));
    }
}
