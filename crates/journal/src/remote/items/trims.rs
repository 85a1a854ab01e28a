//! Tracks how long slots have been trimmed.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// The trims that this process has observed, which decide when slots may be deleted.
#[derive(Default)]
pub(super) struct TrimHistory {
    /// Each first slot with the time at which it was first seen, in ascending order.
    beginnings: VecDeque<(u64, Instant)>,
    /// [`Beginning::removed`](super::Beginning::removed) at the last check.
    pub(super) removed: u64,
}

impl TrimHistory {
    /// Records `first`, and returns the slot below which all have been trimmed for at least
    /// `after`.
    pub(super) fn due(&mut self, first: u64, after: Duration) -> Option<u64> {
        if self.beginnings.back().is_none_or(|(last, _)| *last < first) {
            self.beginnings.push_back((first, Instant::now()));
        }
        let mut due = None;
        while let Some((first, since)) = self.beginnings.front().copied()
            && since.elapsed() >= after
        {
            due = Some(first);
            if self.beginnings.len() == 1 {
                break;
            }
            self.beginnings.pop_front();
        }
        due
    }
}
