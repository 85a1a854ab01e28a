//! The data of the charts: the samples of the last hour, in memory.

use std::collections::VecDeque;
use std::time::Duration;

use super::sample::Sample;

/// The shortest time between two samples.
pub(super) const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
const PERIOD_MS: u64 = 3_600_000;

/// Samples in the order of their times. They are [`SAMPLE_INTERVAL`] apart or more, so a busy store
/// has about 720, of 64 bytes each. An idle one adds none.
#[derive(Default)]
pub(super) struct Series {
    samples: VecDeque<Sample>,
}

impl Series {
    /// Adds the newest sample, and forgets those that no chart shows any more.
    pub(super) fn push(&mut self, sample: Sample) {
        // The clock may have been set back.
        self.samples.truncate(self.samples.partition_point(|older| older.at < sample.at));
        self.samples.push_back(sample);

        // The last sample before the period stays, because the lines begin there.
        let start = sample.at.saturating_sub(PERIOD_MS);
        let expired = self.samples.partition_point(|older| older.at < start);
        self.samples.drain(..expired.saturating_sub(1));
        self.samples.shrink_to(2 * self.samples.len());
    }

    /// The samples after the time `since`.
    pub(super) fn since(&self, since: u64) -> Vec<Sample> {
        let first = self.samples.partition_point(|sample| sample.at <= since);
        self.samples.range(first..).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(times: impl IntoIterator<Item = u64>) -> Series {
        let mut series = Series::default();
        for at in times {
            series.push(Sample::empty(at));
        }
        series
    }

    #[test]
    fn a_busy_store_keeps_an_hour_in_64_kib_and_frees_it_after_a_pause() {
        let mut series = series((0..3 * PERIOD_MS).step_by(5000));
        assert_eq!(series.samples.len(), 722);
        assert!(series.samples.capacity() * size_of::<Sample>() <= 64 << 10);

        series.push(Sample::empty(5 * PERIOD_MS));
        assert_eq!(series.samples.len(), 2);
        assert!(series.samples.capacity() <= 4);
    }

    #[test]
    fn the_times_ascend_after_the_clock_was_set_back() {
        let samples = series([10, 20, 30, 15, 25]).since(10);
        let times: Vec<_> = samples.iter().map(|sample| sample.at).collect();
        assert_eq!(times, [15, 25]);
    }
}
