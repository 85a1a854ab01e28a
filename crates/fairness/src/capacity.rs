//! Finds the spare rate: how much a host can do above the floors and still answer quickly.
//!
//! That depends on the machine, the backend and whatever else uses them, so it is found as TCP
//! finds the rate of a path: by raising it until there is a sign of overload, and halving it then.
//! There are two signs. Slow commits show a queue at the commit threads, the disk or the database.
//! A late timer shows a queue at the runtime or the cores, which delays reads too.

use std::time::Duration;

/// The rate changes at the end of each period.
pub(crate) const PERIOD: Duration = Duration::from_millis(100);

/// The rate never falls below this for each core, which is a small part of what a core can do.
/// Otherwise a slow disk would hold every account at its floor.
const MIN_RATE_PER_CORE: f64 = 250.0;
/// Each calm period raises the rate by this much more than the one before, up to the maximum. So
/// the rate stays near what the host could last bear, and still rises fast on an idle host.
const GROWTH_STEP: f64 = 0.01;
const MAX_GROWTH: f64 = 0.25;
/// A rate that nobody uses shrinks by this factor in each period, so a flood always begins slowly.
const DECAY: f64 = 0.98;

/// A delay up to this is no sign of overload.
const SLACK: Duration = Duration::from_millis(4);
/// A commit is slow if it takes this many times as long as the fastest, and the slack. Waiting for
/// the entry before it doubles the time even on an idle host.
const SLOW_FACTOR: u32 = 4;
/// The time of the fastest commit rises by this factor in each period, until a commit confirms it.
/// A database that has moved further away is thus no overload for ever.
const FORGETTING: f64 = 1.01;
/// The host is overloaded if more than one in so many commits is slow, or timers late.
const COMMITS_PER_SLOW: u32 = 50;
const TIMERS_PER_LATE: u32 = 10;

/// The spare rate, and what has been observed in the present period.
#[derive(Debug)]
pub(crate) struct Capacity {
    rate: f64,
    min_rate: f64,
    growth: f64,
    fastest_commit: Option<Duration>,
    period: Observations,
}

#[derive(Debug, Default)]
struct Observations {
    commits: Tally,
    timers: Tally,
    was_exhausted: bool,
}

#[derive(Debug, Default)]
struct Tally {
    all: u32,
    slow: u32,
}

impl Tally {
    fn count(&mut self, took: Duration, limit: Duration) {
        self.all += 1;
        self.slow += u32::from(took > limit);
    }

    fn is_more_than_one_in(&self, count: u32) -> bool {
        self.slow * count > self.all
    }
}

impl Capacity {
    pub(crate) fn new(cores: usize) -> Self {
        let min_rate = MIN_RATE_PER_CORE * cores as f64;
        Self {
            rate: min_rate,
            min_rate,
            growth: MAX_GROWTH,
            fastest_commit: None,
            period: Observations::default(),
        }
    }

    /// Units a second.
    pub(crate) fn rate(&self) -> f64 {
        self.rate
    }

    /// Notes that work has had to wait for the spare rate.
    pub(crate) fn note_exhausted(&mut self) {
        self.period.was_exhausted = true;
    }

    /// Notes a commit of an account that is to be protected.
    pub(crate) fn note_commit(&mut self, took: Duration) {
        let fastest = self.fastest_commit.map_or(took, |fastest| fastest.min(took));
        self.fastest_commit = Some(fastest);
        self.period.commits.count(took, fastest * SLOW_FACTOR + SLACK);
    }

    pub(crate) fn note_timer(&mut self, late: Duration) {
        self.period.timers.count(late, SLACK);
    }

    /// Ends the present period, and `idle` more in which nothing happened.
    pub(crate) fn end_period(&mut self, idle: u64) {
        let Observations { commits, timers, was_exhausted } = std::mem::take(&mut self.period);
        if commits.all > 0 {
            self.fastest_commit = self.fastest_commit.map(|fastest| fastest.mul_f64(FORGETTING));
        }

        let is_overloaded = commits.is_more_than_one_in(COMMITS_PER_SLOW)
            || timers.is_more_than_one_in(TIMERS_PER_LATE);
        if is_overloaded {
            self.rate /= 2.0;
            self.growth = 0.0;
        } else {
            self.growth = (self.growth + GROWTH_STEP).min(MAX_GROWTH);
            self.rate *= if was_exhausted { 1.0 + self.growth } else { DECAY };
        }

        let idle = idle as f64;
        self.growth = (self.growth + GROWTH_STEP * idle).min(MAX_GROWTH);
        self.rate = (self.rate * DECAY.powf(idle)).max(self.min_rate);
    }
}
