//! Decides when a changed key id of a KMS starts a rotation.
//!
//! A rotation rewrites the whole store. Kubernetes requires a plugin's key id to be stable and
//! never to be used again, but a plugin in front of several replicas can alternate between two. So
//! only the first change is followed at once. Each further one must last, for longer each time.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The time for which the second change must last. It grows fourfold with each change.
const FIRST_WAIT: Duration = Duration::from_secs(15);
/// The least time for a key that was left before, which is the sign of a faulty plugin.
const RETURN_WAIT: Duration = Duration::from_secs(10 * 60);
const MAX_WAIT: Duration = Duration::from_secs(60 * 60);
/// Changes count for this long.
const MEMORY: Duration = Duration::from_secs(24 * 60 * 60);
const MAX_CHANGES: usize = 16;

/// The recent changes of a KMS's key, and the one that is waiting.
#[derive(Default)]
pub(crate) struct Settling {
    /// Oldest first.
    followed: VecDeque<Change>,
    /// The key that the KMS has reported without interruption since that time.
    candidate: Option<Change>,
}

struct Change {
    key: String,
    at: Instant,
}

impl Settling {
    /// Notes that the KMS reports the key that is in use.
    pub(crate) fn note_unchanged(&mut self) {
        self.candidate = None;
    }

    /// Notes that the KMS reports another key. Returns how much longer it must do so.
    pub(crate) fn remaining(&mut self, key: &str, now: Instant) -> Duration {
        self.followed.retain(|change| now.duration_since(change.at) < MEMORY);
        self.candidate.take_if(|candidate| candidate.key != key);
        let since =
            self.candidate.get_or_insert_with(|| Change { key: key.to_owned(), at: now }).at;

        // The first change within `MEMORY` is followed at once.
        let Some(earlier) = self.followed.len().checked_sub(1) else { return Duration::ZERO };
        let is_return = self.followed.iter().any(|change| change.key == key);
        let first = if is_return { RETURN_WAIT } else { FIRST_WAIT };
        let wait = first.saturating_mul(4u32.saturating_pow(earlier as u32)).min(MAX_WAIT);
        wait.saturating_sub(now.duration_since(since))
    }

    /// Notes that the member has left `key` for another one of the same KMS.
    pub(crate) fn note_left(&mut self, key: &str, now: Instant) {
        if self.followed.len() == MAX_CHANGES {
            self.followed.pop_front();
        }
        self.followed.push_back(Change { key: key.to_owned(), at: now });
        self.candidate = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asks a KMS every second for some hours. Returns the seconds at which a rotation began.
    fn rotations(hours: u64, key_at: impl Fn(u64) -> u64) -> Vec<u64> {
        let start = Instant::now();
        let mut settling = Settling::default();
        let mut current = key_at(0);
        let mut rotations = Vec::new();
        for second in 0..hours * 3600 {
            let now = start + Duration::from_secs(second);
            let reported = key_at(second);
            if reported == current {
                settling.note_unchanged();
            } else if settling.remaining(&reported.to_string(), now).is_zero() {
                settling.note_left(&current.to_string(), now);
                current = reported;
                rotations.push(second);
            }
        }
        rotations
    }

    #[test]
    fn a_key_id_that_keeps_changing_causes_few_rotations() {
        assert_eq!(rotations(12, |second| second % 2), [1]);
        assert_eq!(rotations(12, |second| second / 300 % 2), [300]);
        assert_eq!(rotations(12, |second| second), [1]);
        assert_eq!(rotations(12, |second| second / 30), [30, 75]);
    }

    #[test]
    fn a_key_id_that_lasts_is_always_followed() {
        assert_eq!(rotations(1, |second| (second / 5).min(2)), [5, 25]);
        assert_eq!(rotations(1, |second| u64::from(second == 5)), [5, 606]);
        assert_eq!(rotations(48, |second| second / 7200).len(), 23);
        assert_eq!(rotations(72, |second| second / 90_000), [90_000, 180_000]);
    }
}
