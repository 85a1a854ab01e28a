//! A histogram of the latency of backend requests, for `/metrics`.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The number of buckets. Their upper bounds start at 0.5 ms and double.
pub const BUCKETS: usize = 16;
const FIRST: Duration = Duration::from_micros(500);

/// A lock-free histogram of durations.
#[derive(Debug, Default)]
pub struct Latency {
    buckets: [AtomicU64; BUCKETS],
    nanos: AtomicU64,
    count: AtomicU64,
}

impl Latency {
    /// Adds an observation.
    pub fn record(&self, took: Duration) {
        let mut bound = FIRST;
        for bucket in &self.buckets {
            if took <= bound {
                bucket.fetch_add(1, Ordering::Relaxed);
                break;
            }
            bound *= 2;
        }
        let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        self.nanos.fetch_add(nanos, Ordering::Relaxed);
        self.count.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the upper bound and cumulative count of each bucket.
    #[must_use]
    pub fn buckets(&self) -> [(Duration, u64); BUCKETS] {
        let mut cumulative = 0;
        let mut bound = FIRST;
        self.buckets.each_ref().map(|bucket| {
            cumulative += bucket.load(Ordering::Relaxed);
            let found = (bound, cumulative);
            bound *= 2;
            found
        })
    }

    /// The sum of all observations.
    #[must_use]
    pub fn sum(&self) -> Duration {
        Duration::from_nanos(self.nanos.load(Ordering::Relaxed))
    }

    /// The number of observations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }
}
