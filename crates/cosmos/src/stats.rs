//! Counters for `/metrics` and `meridian status`: requests, request units and throttling.

use std::collections::HashMap;
use std::ops::Deref;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use journal::remote;
use journal::remote::items::{Layout, Purpose};
use parking_lot::Mutex;

/// The seconds over which the recent rate is averaged.
const WINDOW: usize = 10;

/// The counters of one journal.
#[derive(Debug)]
pub struct Stats {
    pub(crate) client: Arc<remote::Stats>,
    requests: [AtomicU64; Purpose::ALL.len()],
    /// Thousandths of request units.
    charges: [AtomicU64; Purpose::ALL.len()],
    throttled: AtomicU64,
    throttled_nanos: AtomicU64,
    recent: Mutex<Recent>,
}

/// The counters of single logs that share a client, by the name with which their partitions begin.
#[derive(Default)]
pub(crate) struct LogStats(Mutex<HashMap<String, Weak<Stats>>>);

/// Where the charge of one request is counted, beside the counters of its client.
pub(crate) struct Bill {
    pub(crate) purpose: Purpose,
    pub(crate) log: Option<Arc<Stats>>,
}

impl LogStats {
    /// All that have the log open at the same time count into one set.
    pub(crate) fn of(&self, layout: &Layout) -> Arc<Stats> {
        let mut all = self.0.lock();
        all.retain(|_, stats| stats.strong_count() > 0);
        let known = all.entry(log_of(&layout.beginning().partition).to_owned()).or_default();
        let stats = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&stats);
        stats
    }

    pub(crate) fn of_partition(&self, partition: &str) -> Option<Arc<Stats>> {
        self.0.lock().get(log_of(partition))?.upgrade()
    }
}

fn log_of(partition: &str) -> &str {
    partition.split_once('/').map_or(partition, |(log, _)| log)
}

/// Thousandths of request units by second, in a ring.
#[derive(Debug)]
struct Recent {
    began: Instant,
    /// The second that `spent` ends with.
    second: u64,
    spent: [u64; WINDOW],
}

impl Default for Stats {
    fn default() -> Self {
        let recent = Recent { began: Instant::now(), second: 0, spent: [0; WINDOW] };
        Self {
            client: Arc::default(),
            requests: Default::default(),
            charges: Default::default(),
            throttled: AtomicU64::new(0),
            throttled_nanos: AtomicU64::new(0),
            recent: Mutex::new(recent),
        }
    }
}

impl Deref for Stats {
    type Target = remote::Stats;

    fn deref(&self) -> &remote::Stats {
        &self.client
    }
}

impl Stats {
    /// Records a response and the request units that the service charged.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a small charge")]
    pub(crate) fn charged(&self, purpose: Purpose, units: f64) {
        let thousandths = (units.clamp(0.0, 1e9) * 1000.0).round() as u64;
        self.requests[purpose as usize].fetch_add(1, Ordering::Relaxed);
        self.charges[purpose as usize].fetch_add(thousandths, Ordering::Relaxed);
        let mut recent = self.recent.lock();
        recent.advance();
        let at = recent.second as usize % WINDOW;
        recent.spent[at] += thousandths;
    }

    /// Records a throttled request and its retry delay.
    pub(crate) fn throttled(&self, pause: Duration) {
        self.throttled.fetch_add(1, Ordering::Relaxed);
        let nanos = u64::try_from(pause.as_nanos()).unwrap_or(u64::MAX);
        self.throttled_nanos.fetch_add(nanos, Ordering::Relaxed);
    }

    /// Requests so far.
    #[must_use]
    pub fn requests(&self, purpose: Purpose) -> u64 {
        self.requests[purpose as usize].load(Ordering::Relaxed)
    }

    /// Request units so far, as the service charged them.
    #[must_use]
    #[expect(clippy::cast_precision_loss, reason = "a counter for people")]
    pub fn charge(&self, purpose: Purpose) -> f64 {
        self.charges[purpose as usize].load(Ordering::Relaxed) as f64 / 1000.0
    }

    /// The mean RU/s over the last nine complete seconds.
    #[must_use]
    #[expect(clippy::cast_precision_loss, reason = "a rate for people")]
    pub fn spent_recently(&self) -> f64 {
        let mut recent = self.recent.lock();
        recent.advance();
        let now = recent.second as usize % WINDOW;
        let spent: u64 = recent.spent.iter().sum::<u64>() - recent.spent[now];
        spent as f64 / 1000.0 / (WINDOW - 1) as f64
    }

    /// The number of throttled requests (429).
    #[must_use]
    pub fn throttles(&self) -> u64 {
        self.throttled.load(Ordering::Relaxed)
    }

    /// The sum of the retry delays that the service requested.
    #[must_use]
    pub fn throttled_for(&self) -> Duration {
        Duration::from_nanos(self.throttled_nanos.load(Ordering::Relaxed))
    }
}

impl Recent {
    fn advance(&mut self) {
        let now = self.began.elapsed().as_secs();
        for second in (self.second + 1..=now).take(WINDOW) {
            self.spent[second as usize % WINDOW] = 0;
        }
        if now - self.second > WINDOW as u64 {
            self.spent = [0; WINDOW];
        }
        self.second = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn charges_are_counted_by_purpose() {
        let stats = Stats::default();
        stats.charged(Purpose::Append, 5.71);
        stats.charged(Purpose::Append, 5.71);
        stats.charged(Purpose::Tail, 1.0);
        assert_eq!(stats.requests(Purpose::Append), 2);
        assert!((stats.charge(Purpose::Append) - 11.42).abs() < 1e-9);
        assert!((stats.charge(Purpose::Tail) - 1.0).abs() < 1e-9);
        assert!(stats.spent_recently().abs() < 1e-9, "the running second is not whole");
        stats.recent.lock().began -= Duration::from_secs(1);
        assert!((stats.spent_recently() - 12.42 / 9.0).abs() < 1e-9);
        stats.recent.lock().began -= Duration::from_secs(60);
        assert!(stats.spent_recently().abs() < 1e-9, "a minute ago is not lately");
    }
}
