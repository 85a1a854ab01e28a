//! Detects lost entries: compares the newest entry that a client has returned or acknowledged with
//! the database.

use parking_lot::Mutex;

use crate::{JournalError, Nonce, Slot};

/// An entry that the member relies on. Slot 0 is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EntryId {
    /// Its slot.
    pub slot: Slot,
    /// Its nonce; `None` if the member received the entry without one.
    pub nonce: Option<Nonce>,
}

/// The state of the database at one instant after a [`EntryId`] was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Found {
    /// The first slot that can be read.
    pub first: Slot,
    /// The first free slot.
    pub tail: Slot,
    /// The nonce in the mark's slot, if there is an entry.
    pub nonce: Option<Nonce>,
}

/// Remembers the newest [`EntryId`] of one client, and that the database was found to contradict it.
///
/// The rule: the journal may neither end before the mark nor hold another nonce there. Entries are
/// only appended behind an entry whose nonce the client knows, so equal nonces in one slot mean
/// equal entries in all before it.
#[derive(Debug, Default)]
pub struct Known(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    last: EntryId,
    /// The newest before `last`.
    before: EntryId,
    diverged: Option<JournalError>,
}

impl Known {
    /// Notes an entry that was shown to the member or acknowledged. Older ones than the newest
    /// change nothing.
    pub fn note(&self, slot: Slot, nonce: Option<Nonce>) {
        let mut state = self.0.lock();
        let learns_nonce = slot == state.last.slot && state.last.nonce.is_none();
        if slot > state.last.slot {
            state.before = state.last;
            state.last = EntryId { slot, nonce };
        } else if learns_nonce {
            state.last.nonce = nonce;
        }
    }

    /// The newest entry. To be taken before the database is asked, and given to
    /// [`compare`](Self::compare).
    pub fn last(&self) -> EntryId {
        self.0.lock().last
    }

    /// The newest entry, and the one that was the newest before it. To be compared both where an
    /// append does not depend on the entry before: that one may be lost while the append lands.
    pub fn last_two(&self) -> [EntryId; 2] {
        let state = self.0.lock();
        [state.before, state.last]
    }

    /// The nonce in `slot`, if that is one of the [last two](Self::last_two) entries.
    pub fn nonce(&self, slot: Slot) -> Option<Nonce> {
        let found = self.last_two().into_iter().find(|mark| mark.slot == slot);
        found.and_then(|mark| mark.nonce)
    }

    /// Checks that the journal may still be served.
    ///
    /// # Errors
    /// [`JournalError::Diverged`] after [`conclude`](Self::conclude).
    pub fn check(&self) -> Result<(), JournalError> {
        self.0.lock().diverged.clone().map_or(Ok(()), Err)
    }

    /// Compares an entry with what the database was found to hold.
    ///
    /// # Errors
    /// [`JournalError::Diverged`] if the database contradicts it. Nothing is concluded yet: an
    /// answer may come from a server that is not the current one.
    pub fn compare(&self, mark: EntryId, found: Found) -> Result<(), JournalError> {
        // Nothing was relied on, or it was trimmed and cannot be compared any more.
        if mark.slot == Slot(0) || mark.slot < found.first {
            return Ok(());
        }
        let slot = mark.slot;
        if slot >= found.tail {
            return Err(JournalError::Diverged(format!(
                "it ends before slot {}, and slot {slot} was acknowledged or shown to clients",
                found.tail
            )));
        }
        match (mark.nonce, found.nonce) {
            (_, None) => Err(JournalError::Diverged(format!(
                "slot {slot} was acknowledged or shown to clients, and is not there"
            ))),
            (Some(known), Some(held)) if known != held => Err(JournalError::Diverged(format!(
                "slot {slot} holds another entry than the one that was acknowledged or shown to clients"
            ))),
            (None, Some(held)) => {
                self.note(slot, Some(held));
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Marks the client as diverged for good. Call only after a second check has ruled out a stale
    /// server.
    pub fn conclude(&self, why: &JournalError) {
        self.0.lock().diverged.get_or_insert_with(|| why.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOUND: Found = Found { first: Slot(3), tail: Slot(9), nonce: Some(Nonce(7)) };

    fn compare(slot: u64, nonce: Option<u128>, found: Found) -> Result<(), JournalError> {
        let known = Known::default();
        known.note(Slot(slot), nonce.map(Nonce));
        known.compare(known.last(), found)
    }

    #[test]
    fn only_the_same_entry_passes() {
        assert_eq!(compare(8, Some(7), FOUND), Ok(()));
        assert_eq!(compare(8, None, FOUND), Ok(()));
        for (slot, nonce) in [(8, Some(6)), (9, Some(7)), (9, None), (100, None)] {
            let compared = compare(slot, nonce, FOUND);
            assert!(matches!(compared, Err(JournalError::Diverged(_))), "{slot}: {compared:?}");
        }
        let gap = Found { nonce: None, ..FOUND };
        assert!(matches!(compare(8, Some(7), gap), Err(JournalError::Diverged(_))));
    }

    #[test]
    fn trimmed_entries_and_a_new_member_are_not_compared() {
        let trimmed = Found { nonce: None, ..FOUND };
        assert_eq!(compare(2, Some(6), trimmed), Ok(()));
        assert_eq!(Known::default().compare(EntryId::default(), trimmed), Ok(()));
    }

    #[test]
    fn missing_nonce_is_filled_in_once() {
        let known = Known::default();
        known.note(Slot(8), None);
        assert_eq!(known.compare(known.last(), FOUND), Ok(()));
        assert_eq!(known.nonce(Slot(8)), Some(Nonce(7)));
        known.note(Slot(8), Some(Nonce(5)));
        known.note(Slot(5), Some(Nonce(5)));
        let eighth = EntryId { slot: Slot(8), nonce: Some(Nonce(7)) };
        assert_eq!(known.last(), eighth);
        known.note(Slot(12), None);
        assert_eq!(known.last_two(), [eighth, EntryId { slot: Slot(12), nonce: None }]);
        assert_eq!((known.nonce(Slot(8)), known.nonce(Slot(12))), (Some(Nonce(7)), None));
    }

    #[test]
    fn divergence_is_permanent() {
        let known = Known::default();
        assert_eq!(known.check(), Ok(()));
        known.conclude(&JournalError::Diverged("first".into()));
        known.conclude(&JournalError::Diverged("second".into()));
        assert_eq!(known.check(), Err(JournalError::Diverged("first".into())));
    }
}
