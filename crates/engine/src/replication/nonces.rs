//! The nonces of the entries that a member has applied last.
//!
//! Two members with the same nonce in a slot have the same history up to it. That lets a far member
//! believe the leader without asking the journal.

use std::collections::VecDeque;

use journal::{Journal, Nonce, Slot};

/// A slot is looked up moments after it was applied, so few are enough.
const KEPT: usize = 256;

/// The nonces of consecutive slots.
pub(super) struct RecentNonces {
    last: Slot,
    /// Ends with that of `last`, and is never empty.
    nonces: VecDeque<Option<Nonce>>,
}

impl RecentNonces {
    /// Begins with the last entry of the recovery, whose nonce is not known.
    pub(super) fn new(applied: Slot) -> Self {
        Self { last: applied, nonces: VecDeque::from([None]) }
    }

    /// Notes the entry after the last.
    pub(super) fn push(&mut self, slot: Slot, nonce: Option<Nonce>) {
        if slot != self.last.next() {
            self.nonces.clear();
        }
        if self.nonces.len() == KEPT {
            self.nonces.pop_front();
        }
        self.nonces.push_back(nonce);
        self.last = slot;
    }

    pub(super) fn get(&self, slot: Slot) -> Option<Nonce> {
        self.nonces[self.index(slot)?]
    }

    /// Notes the nonce of an entry that was applied without one.
    pub(super) fn fill_in(&mut self, slot: Slot, nonce: Nonce) {
        if let Some(index) = self.index(slot) {
            self.nonces[index].get_or_insert(nonce);
        }
    }

    fn index(&self, slot: Slot) -> Option<usize> {
        let age = usize::try_from(self.last.0.checked_sub(slot.0)?).ok()?;
        (self.nonces.len() - 1).checked_sub(age)
    }
}

/// The nonce of an entry; `None` if it cannot be read.
pub(super) async fn nonce_at(journal: &dyn Journal, slot: Slot) -> Option<Nonce> {
    if slot == Slot::default() {
        return None;
    }
    let records = journal.read(slot, 1).await.ok()?;
    records.first().map(|record| record.nonce)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_slots_are_known_and_a_known_nonce_stays() {
        let mut nonces = RecentNonces::new(Slot(10));
        assert_eq!(nonces.get(Slot(10)), None);
        nonces.fill_in(Slot(10), Nonce(10));
        nonces.fill_in(Slot(10), Nonce(99));
        assert_eq!(nonces.get(Slot(10)), Some(Nonce(10)));

        for slot in 11..=1000 {
            nonces.push(Slot(slot), Some(Nonce(slot.into())));
        }
        let found = [744, 745, 1000, 1001].map(|slot| nonces.get(Slot(slot)));
        assert_eq!(found, [None, Some(Nonce(745)), Some(Nonce(1000)), None]);
    }
}
