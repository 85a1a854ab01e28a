//! Tracks how long slots have been trimmed.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// A first slot, and when this process first saw it. The trim itself was no later than that.
#[derive(Clone, Copy)]
struct Trim {
    first: u64,
    since: Instant,
}

/// The trims that this process has observed, which decide when slots may be deleted. They are not
/// stored, so a new process waits the whole time again.
#[derive(Default)]
pub(super) struct TrimHistory {
    /// In ascending order of slots and times.
    seen: VecDeque<Trim>,
    /// [`Beginning::removed`](super::Beginning::removed) at the last check.
    pub(super) removed: u64,
}

impl TrimHistory {
    /// Records `first`, and returns the slot below which all have been trimmed for at least
    /// `after`.
    pub(super) fn due(&mut self, first: u64, after: Duration) -> Option<u64> {
        if self.seen.back().is_none_or(|last| last.first < first) {
            self.seen.push_back(Trim { first, since: Instant::now() });
        }

        let mut due = None;
        while let Some(Trim { first, since }) = self.seen.front().copied()
            && since.elapsed() >= after
        {
            due = Some(first);
            // The newest stays, so that it remains due until all its slots are deleted.
            if self.seen.len() == 1 {
                break;
            }
            self.seen.pop_front();
        }
        due
    }
}
