//! A lock-free histogram of integer ticks (nanoseconds, bytes or items).
//!
//! `prometheus` and `prometheus-client` record one value per call, the latter under a mutex. The
//! commit loop needs to record all commands of a batch with two atomic additions.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The unit in which values are exposed.
#[derive(Clone, Copy, Debug)]
pub enum Unit {
    /// Ticks are nanoseconds.
    Seconds,
    /// Ticks are nanoseconds.
    Milliseconds,
    /// Ticks are exposed unscaled.
    One,
}

impl Unit {
    const fn ticks(self) -> f64 {
        match self {
            Self::Seconds => 1e9,
            Self::Milliseconds => 1e6,
            Self::One => 1.0,
        }
    }
}

/// Counts per bucket and their sum. All methods take `&self` and can be called from any thread.
#[derive(Debug)]
pub struct Histogram {
    unit: Unit,
    /// The largest value of each bucket but the last, in ticks.
    bounds: Box<[u64]>,
    /// The same bounds in the exposed unit.
    shown: Box<[f64]>,
    /// The `le` label of each bucket, including `+Inf`. They are made when they are first wanted,
    /// because a host has thousands of histograms that nobody reads.
    labels: OnceLock<Box<[String]>>,
    buckets: Box<[AtomicU64]>,
    sum: AtomicU64,
}

impl Histogram {
    /// Creates buckets with these ascending upper bounds, plus `+Inf`.
    #[must_use]
    pub fn new(unit: Unit, bounds: impl IntoIterator<Item = f64>) -> Self {
        let shown: Box<[f64]> = bounds.into_iter().collect();
        Self {
            unit,
            bounds: shown.iter().map(|bound| (bound * unit.ticks()).round() as u64).collect(),
            labels: OnceLock::new(),
            buckets: (0..=shown.len()).map(|_| AtomicU64::new(0)).collect(),
            shown,
            sum: AtomicU64::new(0),
        }
    }

    /// Creates `count` exponential buckets with factor 2.
    #[must_use]
    pub fn doubling(unit: Unit, first: f64, count: usize) -> Self {
        Self::new(unit, std::iter::successors(Some(first), |bound| Some(bound * 2.0)).take(count))
    }

    /// Like [`Self::doubling`], for durations in seconds.
    #[must_use]
    pub fn seconds(first: f64, count: usize) -> Self {
        Self::doubling(Unit::Seconds, first, count)
    }

    /// Counts one duration.
    #[inline]
    pub fn observe(&self, duration: Duration) {
        self.observe_equal(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX), 1);
    }

    /// Counts a value `times` times.
    #[inline]
    pub fn observe_equal(&self, ticks: u64, times: u64) {
        let index = self.bounds.partition_point(|bound| *bound < ticks);
        self.buckets[index].fetch_add(times, Relaxed);
        self.sum.fetch_add(ticks.saturating_mul(times), Relaxed);
    }

    /// Returns true if no value was recorded.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.buckets.iter().all(|bucket| bucket.load(Relaxed) == 0)
    }

    /// The number of recorded values.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.buckets.iter().map(|bucket| bucket.load(Relaxed)).sum()
    }

    /// Returns each bucket's `le` label and non-cumulative count.
    pub fn buckets(&self) -> impl Iterator<Item = (&str, u64)> {
        let labels = self.labels.get_or_init(|| {
            let finite = self.shown.iter().map(|bound| go_float(*bound));
            finite.chain(["+Inf".to_owned()]).collect()
        });
        let counts = self.buckets.iter().map(|bucket| bucket.load(Relaxed));
        labels.iter().map(String::as_str).zip(counts)
    }

    /// The sum of all values, in ticks.
    pub fn ticks(&self) -> u64 {
        self.sum.load(Relaxed)
    }

    /// The sum of all values, in the exposed unit.
    pub fn sum(&self) -> f64 {
        self.ticks() as f64 / self.unit.ticks()
    }
}

/// Formats like Go's `%g`, so that `le` labels equal etcd's.
fn go_float(value: f64) -> String {
    if value == 0.0 || (1e-4..1e6).contains(&value) {
        return value.to_string();
    }
    let text = format!("{value:e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let sign = if exponent.starts_with('-') { '-' } else { '+' };
    format!("{digits}e{sign}{:0>2}", exponent.trim_start_matches('-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_equal_values_are_counted_at_once() {
        let histogram = Histogram::doubling(Unit::One, 1.0, 3);
        histogram.observe_equal(3, 5);
        histogram.observe_equal(9, 1);
        let counts: Vec<_> = histogram.buckets().map(|(_, count)| count).collect();
        assert_eq!((counts, histogram.sum()), (vec![0, 0, 5, 1], 24.0));
    }

    #[test]
    fn bounds_are_written_as_go_writes_them() {
        for (value, text) in [
            (0.0001, "0.0001"),
            (0.001, "0.001"),
            (8.192, "8.192"),
            (524_288.0, "524288"),
            (1_048_576.0, "1.048576e+06"),
            (0.000_01, "1e-05"),
        ] {
            assert_eq!(go_float(value), text);
        }
    }
}
