//! A reading of latency histograms, from which the mean and percentiles of an interval follow.

use basics::histogram::Histogram;

/// The durations that were recorded since the start, or during an interval.
#[derive(Clone, Debug, Default)]
pub struct Latencies {
    seconds: f64,
    buckets: Vec<Bucket>,
}

#[derive(Clone, Copy, Debug)]
struct Bucket {
    /// The longest duration in it, in seconds.
    bound: f64,
    count: u64,
}

impl Latencies {
    /// Reads and adds up histograms that have the same buckets.
    pub fn read<'a>(histograms: impl IntoIterator<Item = &'a Histogram>) -> Self {
        let mut total = Self::default();
        for histogram in histograms {
            total.seconds += histogram.sum();
            for (index, (label, count)) in histogram.buckets().enumerate() {
                match total.buckets.get_mut(index) {
                    Some(bucket) => bucket.count += count,
                    None => {
                        let bound = label.parse().unwrap_or(f64::INFINITY);
                        total.buckets.push(Bucket { bound, count });
                    }
                }
            }
        }
        total
    }

    /// What was recorded after an earlier reading. If a count has gone down, these are new
    /// histograms, such as those of the journal after a move, and all of them is new.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        if self.buckets.iter().zip(&earlier.buckets).any(|(now, before)| now.count < before.count) {
            return self.clone();
        }

        let mut interval = self.clone();
        interval.seconds -= earlier.seconds;
        for (bucket, before) in interval.buckets.iter_mut().zip(&earlier.buckets) {
            bucket.count -= before.count;
        }
        interval
    }

    /// The number of durations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.counts().sum()
    }

    /// The number of durations in each bucket.
    pub fn counts(&self) -> impl Iterator<Item = u64> {
        self.buckets.iter().map(|bucket| bucket.count)
    }

    /// The mean in seconds; `None` if nothing was recorded.
    #[must_use]
    pub fn mean(&self) -> Option<f64> {
        (self.count() > 0).then(|| self.seconds / self.count() as f64)
    }

    /// The lowest bound of a bucket that `percent` of the durations do not exceed. As in
    /// Prometheus, it is at most the highest finite bound. `None` if nothing was recorded.
    #[must_use]
    pub fn percentile(&self, percent: u64) -> Option<f64> {
        let mut missing = (self.count() * percent).div_ceil(100);
        let mut found = None;
        for bucket in self.buckets.iter().filter(|bucket| bucket.bound.is_finite()) {
            if missing == 0 {
                break;
            }
            missing = missing.saturating_sub(bucket.count);
            found = Some(bucket.bound);
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records `times` durations of `seconds`, and reads the histogram.
    fn record(histogram: &Histogram, seconds: f64, times: u64) -> Latencies {
        histogram.observe_equal((seconds * 1e9) as u64, times);
        Latencies::read([histogram])
    }

    #[test]
    fn latencies_cover_only_the_interval() {
        let histogram = Histogram::seconds(1.0, 3);
        let before = record(&histogram, 9.0, 100);
        assert_eq!(before.percentile(50), Some(4.0));
        assert_eq!(before.since(&before).percentile(50), None);
        assert_eq!(before.since(&before).mean(), None);

        assert_eq!(record(&histogram, 0.5, 99).since(&before).mean(), Some(0.5));
        assert_eq!(record(&histogram, 1.5, 1).since(&before).percentile(99), Some(1.0));

        let interval = record(&histogram, 1.5, 1).since(&before);
        assert_eq!(interval.percentile(50), Some(1.0));
        assert_eq!(interval.percentile(99), Some(2.0));
    }

    #[test]
    fn a_histogram_that_began_anew_counts_whole() {
        let before = record(&Histogram::seconds(1.0, 3), 2.0, 100);
        let interval = record(&Histogram::seconds(1.0, 3), 0.5, 3).since(&before);
        assert_eq!((interval.count(), interval.mean()), (3, Some(0.5)));
    }

    #[test]
    fn several_histograms_add_up() {
        let histogram = Histogram::seconds(1.0, 3);
        record(&histogram, 2.0, 3);
        let total = Latencies::read([&histogram, &histogram]);
        assert_eq!(total.count(), 6);
        assert_eq!(total.mean(), Some(2.0));
    }
}
