//! Turns the totals since a member's start into those of the last minutes, so that a warning about
//! them can end.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

const WINDOW: Duration = Duration::from_secs(120);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(10);

/// Counts of a member's requests to its journal.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Totals {
    pub(super) appends: u64,
    pub(super) append_seconds: f64,
    pub(super) throttled_requests: u64,
}

impl Totals {
    pub(super) fn mean_append_seconds(&self) -> Option<f64> {
        (self.appends > 0).then(|| self.append_seconds / self.appends as f64)
    }
}

/// The totals at earlier moments, the oldest first. The last sample tells when the present totals
/// were first seen, so they leave the window on time even if an idle member takes no more samples.
#[derive(Default)]
pub(super) struct Recent(Mutex<VecDeque<Sample>>);

struct Sample {
    at: Instant,
    totals: Totals,
}

impl Recent {
    /// Notes the present totals, and returns the part of them that is recent.
    pub(super) fn update(&self, read_totals: impl FnOnce() -> Totals) -> Totals {
        // They are read under the lock, so that no sample is newer than they are.
        let mut samples = self.0.lock();
        let now = read_totals();

        let is_old = |sample: &Sample| sample.at.elapsed() >= WINDOW;
        while samples.get(1).is_some_and(is_old) {
            samples.pop_front();
        }
        let before = samples.front().filter(|first| is_old(first));
        let before = before.map(|sample| sample.totals).unwrap_or_default();

        if samples.back().is_none_or(|last| last.totals != now) {
            // The last sample gives way if the new one is close enough to the one before it.
            if samples.iter().nth_back(1).is_some_and(|it| it.at.elapsed() < SAMPLE_INTERVAL) {
                samples.pop_back();
            }
            samples.push_back(Sample { at: Instant::now(), totals: now });
        }
        Totals {
            appends: now.appends - before.appends,
            append_seconds: now.append_seconds - before.append_seconds,
            // The journal counts anew after a move.
            throttled_requests: now.throttled_requests.saturating_sub(before.throttled_requests),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_period_leaves_the_window() {
        let recent = Recent::default();
        let slow = Totals { appends: 100, append_seconds: 50.0, throttled_requests: 9 };
        assert_eq!(recent.update(|| slow), slow);
        for _ in 0..1000 {
            tokio::time::advance(Duration::from_secs(1)).await;
            recent.update(|| slow);
        }
        assert!(recent.0.lock().len() <= 14);

        let quick = Totals { appends: 1000, append_seconds: 1.0, throttled_requests: 0 };
        let all = Totals { appends: 1100, append_seconds: 51.0, ..slow };
        assert_eq!(recent.update(|| all), quick);
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_appends_before_a_rest_leave_the_window_without_another_sample() {
        let recent = Recent::default();
        let after = |appends| Totals { appends, ..Totals::default() };
        for appends in 1..=1002 {
            tokio::time::advance(Duration::from_secs(1)).await;
            assert!(recent.update(|| after(appends)).appends <= 130);
        }
        assert!(recent.0.lock().len() <= 20);

        tokio::time::advance(WINDOW).await;
        assert_eq!(recent.update(|| after(1002)), Totals::default());
    }
}
