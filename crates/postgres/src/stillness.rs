//! Guesses whether the next poll of a log will find nothing.
//!
//! Such a poll needs no barrier. But trying to do without costs a round trip if there is an entry
//! after all. Members that take turns at a distant log would pay that for each other's entries.

use journal::Slot;

/// Between two turns, a member polls fewer times than this.
const POLLS: u32 = 12;

/// The reads in a row that have found nothing.
#[derive(Default)]
pub(crate) struct Stillness {
    end: Slot,
    polls: u32,
}

impl Stillness {
    /// A read from `end` has found nothing.
    pub(crate) fn note(&mut self, end: Slot) {
        let before = if end == self.end { self.polls } else { 0 };
        *self = Self { end, polls: before.saturating_add(1) };
    }

    pub(crate) fn expects_nothing(&self, from: Slot) -> bool {
        from == self.end && self.polls >= POLLS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_counts_as_still_only_after_many_polls_at_one_slot() {
        let mut stillness = Stillness::default();
        for end in [Slot(5), Slot(6)] {
            for _ in 0..12 {
                assert!(!stillness.expects_nothing(end));
                stillness.note(end);
            }
            assert!(stillness.expects_nothing(end));
        }
    }
}
