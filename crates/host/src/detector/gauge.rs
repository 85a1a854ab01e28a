//! Judges one series of samples: the probes of a host, or the checks of a backend or the disk.

use std::collections::VecDeque;
use std::time::Duration;

use super::times::{FAILURE, PROBATION, SLOW_BEAT, STALL};
use super::verdicts::Condition;

/// The round trip is the least of this many samples, because load only ever adds to one.
const SAMPLES: usize = 4;
/// A lost packet makes an answer take about this many round trips.
const STALL_ROUND_TRIPS: u32 = 3;

/// The samples of one thing, of which at most one is under way.
#[derive(Default)]
pub(super) struct Gauge {
    /// When the newest sample began.
    began: Duration,
    /// Since when there has been no success, if one is awaited.
    waiting_since: Option<Duration>,
    /// Why the last sample has failed, if it has.
    error: Option<String>,
    round_trips: VecDeque<Duration>,
    /// The slowest recent sample, and when it ended.
    peak: (Duration, Duration),
    /// When the newest sample that has succeeded began.
    last_good: Option<Duration>,
}

impl Gauge {
    pub(super) fn begin(&mut self, now: Duration) {
        self.began = now;
        self.waiting_since.get_or_insert(now);
    }

    /// Something else than a sample has shown that the thing works, so the wait begins anew.
    pub(super) fn note_progress(&mut self, now: Duration) {
        self.waiting_since = Some(now);
        self.error = None;
    }

    pub(super) fn succeed(&mut self, now: Duration) {
        // The first sample opens a connection, and one that outlasts a failure measures no load.
        let took = now.saturating_sub(self.began);
        if self.last_good.is_some() && took < FAILURE && took > self.peak_at(now) {
            self.peak = (took, now);
        }

        self.round_trips.push_front(took);
        self.round_trips.truncate(SAMPLES);
        self.last_good = Some(self.began);
        self.waiting_since = None;
        self.error = None;
    }

    pub(super) fn fail(&mut self, now: Duration, error: String) {
        self.waiting_since.get_or_insert(now);
        self.error = Some(error);
    }

    pub(super) fn waited(&self, now: Duration) -> Duration {
        self.waiting_since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    pub(super) fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    pub(super) const fn last_good(&self) -> Option<Duration> {
        self.last_good
    }

    /// No two places on earth are more than a second apart, so anything longer is load.
    pub(super) fn round_trip(&self) -> Option<Duration> {
        self.round_trips.iter().min().map(|least| SLOW_BEAT.min(*least))
    }

    /// The peak fades, so that a busy moment slows the detection down only for a while.
    fn peak_at(&self, now: Duration) -> Duration {
        let (peak, at) = self.peak;
        peak.div_f64(1.0 + now.saturating_sub(at).div_duration_f64(PROBATION).powi(2))
    }

    /// The condition by the wait alone. On a machine or a backend whose answers often come late,
    /// the lead would otherwise move all the time, so a stall must also outlast the recent peak.
    pub(super) fn condition(&self, now: Duration, failure_after: Duration) -> Condition {
        let waited = self.waited(now);
        let stall_after =
            |round_trip| STALL + self.peak_at(now).max(STALL_ROUND_TRIPS * round_trip);
        if waited >= failure_after {
            Condition::Failed
        } else if self.round_trip().is_some_and(|round_trip| waited >= stall_after(round_trip)) {
            Condition::Stalled
        } else {
            Condition::Working
        }
    }
}
