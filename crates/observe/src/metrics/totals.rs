//! Sums the counters of several methods, for the dashboard's charts.

use super::Metrics;

/// The completed calls of some methods, since the start or during an interval.
#[derive(Clone, Debug, Default)]
pub struct CallTotals {
    /// The calls that ended with an error.
    pub failed: u64,
    seconds: f64,
    /// The upper bound in seconds and the calls of each latency bucket.
    buckets: Vec<(f64, u64)>,
}

impl CallTotals {
    /// Reads the methods with these indexes. Methods that are not timed add nothing.
    pub fn read(metrics: &Metrics, methods: &[usize]) -> Self {
        let mut totals = Self::default();
        let timed = methods.iter().filter_map(|method| metrics.methods[*method].took.as_ref());
        for [failures, successes] in timed {
            totals.seconds += failures.sum() + successes.sum();
            let buckets = failures.buckets().zip(successes.buckets());
            for (index, ((bound, failed), (_, succeeded))) in buckets.enumerate() {
                if index == totals.buckets.len() {
                    totals.buckets.push((bound.parse().unwrap_or(f64::INFINITY), 0));
                }
                totals.buckets[index].1 += failed + succeeded;
                totals.failed += failed;
            }
        }
        totals
    }

    /// The calls that completed after an earlier reading of the same methods.
    pub fn since(&self, earlier: &Self) -> Self {
        let pairs = self.buckets.iter().zip(&earlier.buckets);
        Self {
            failed: self.failed - earlier.failed,
            seconds: self.seconds - earlier.seconds,
            buckets: pairs.map(|((bound, now), (_, before))| (*bound, now - before)).collect(),
        }
    }

    /// The number of calls, including those that failed.
    pub fn calls(&self) -> u64 {
        self.buckets.iter().map(|(_, calls)| calls).sum()
    }

    /// The mean latency in seconds; `None` without calls.
    pub fn mean(&self) -> Option<f64> {
        (self.calls() > 0).then(|| self.seconds / self.calls() as f64)
    }

    /// The upper bound of the bucket with the 99th percentile. As in Prometheus, it is at most the
    /// highest finite bound.
    pub fn p99(&self) -> Option<f64> {
        let mut missing = (self.calls() * 99).div_ceil(100);
        let mut found = None;
        for (bound, calls) in &self.buckets {
            if missing > 0 && bound.is_finite() {
                (missing, found) = (missing.saturating_sub(*calls), Some(*bound));
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn totals(seconds: f64, calls: [u64; 3]) -> CallTotals {
        let buckets = [1.0, 2.0, f64::INFINITY].into_iter().zip(calls).collect();
        CallTotals { failed: 0, seconds, buckets }
    }

    #[test]
    fn latencies_cover_only_the_interval() {
        let before = totals(900.0, [0, 0, 100]);
        let interval = totals(950.0, [99, 1, 100]).since(&before);
        assert_eq!((interval.mean(), interval.p99()), (Some(0.5), Some(1.0)));
        assert_eq!(totals(950.0, [98, 2, 100]).since(&before).p99(), Some(2.0));
        assert_eq!((before.p99(), before.since(&before).p99()), (Some(2.0), None));
    }
}
