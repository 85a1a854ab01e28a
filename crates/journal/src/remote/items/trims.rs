//! Tracks how long slots have been trimmed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::layout::Beginning;

/// A first slot, and when this process first saw it. The trim itself was no later than that.
#[derive(Clone, Copy, Debug)]
struct Trim {
    first: u64,
    since: Instant,
}

/// Slots that may be deleted now.
pub(super) struct Due {
    /// The first slot that must stay.
    pub(super) before: u64,
    pub(super) pace: Pace,
}

/// How fast slots are deleted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    /// With the share of the throughput that background work gets.
    Background,
    /// As fast as the service allows, because that share has not kept up with the appends. Several
    /// deletes go at once and appends one by one, so this does.
    Full,
}

/// The trims that this process has observed, which decide when slots may be deleted. They are not
/// stored, so a new process waits the whole time again.
#[derive(Debug, Default)]
pub(super) struct TrimHistory {
    /// Those whose slots are not all deleted, in ascending order of slots and times.
    seen: VecDeque<Trim>,
    /// [`Beginning::removed`] at the last check.
    pub(super) removed: u64,
}

/// The `TrimHistory` of one log. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Trims(Arc<Mutex<TrimHistory>>);

/// The trims of the logs that one process opens again and again. A log that is never open for the
/// whole wait would otherwise keep its trimmed slots for ever.
#[derive(Debug, Default)]
pub struct TrimsByLog(Mutex<BTreeMap<String, Trims>>);

impl Trims {
    pub(super) fn lock(&self) -> MutexGuard<'_, TrimHistory> {
        self.0.lock()
    }
}

impl TrimsByLog {
    /// What earlier clients of `log` have seen.
    #[must_use]
    pub fn of(&self, log: &str) -> Trims {
        let mut all = self.0.lock();
        if !all.contains_key(log) {
            all.retain(|_, it| Arc::strong_count(&it.0) > 1 || !it.lock().seen.is_empty());
        }
        all.entry(log.to_owned()).or_default().clone()
    }

    /// Forgets a log that is erased, because another may get its name.
    pub fn forget(&self, log: &str) {
        self.0.lock().remove(log);
    }
}

impl TrimHistory {
    /// Records a `beginning`, and returns the slots that have been trimmed for at least `after`.
    pub(super) fn due(&mut self, beginning: &Beginning, after: Duration) -> Option<Due> {
        // A trim beyond the beginning was lost when the service went back.
        let waiting = beginning.removed + 1..=beginning.first;
        self.seen.retain(|trim| waiting.contains(&trim.first));
        let is_new = self.seen.back().is_none_or(|last| last.first < beginning.first);
        if is_new && !waiting.is_empty() {
            self.seen.push_back(Trim { first: beginning.first, since: Instant::now() });
        }

        let newest = self.seen.iter().rfind(|trim| trim.since.elapsed() >= after)?;
        let is_overdue = self.seen.front()?.since.elapsed() >= after + after / 4;
        let pace = if is_overdue { Pace::Full } else { Pace::Background };
        Some(Due { before: newest.first, pace })
    }
}
