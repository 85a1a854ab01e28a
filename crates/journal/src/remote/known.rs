//! The check for lost entries (invariant 23 of `docs/internals/invariants.md`).
//!
//! A database can go back in time: a standby that lacked the last commits is promoted, a region is
//! lost, a backup is restored. The end of the log is then gone, and members that never saw it fill
//! the same slots with other entries. A member that has applied a lost entry must stop. If it went
//! on, it would apply one history on top of another, and a revision would have two contents.
//!
//! ```text
//! slot             7    8    9
//! this member      a    b    c      it knows (9, c)
//! after the loss   a                slot 9 is beyond the end:    noticed
//! later            a    x    y      slot 9 holds another nonce:  noticed
//! ```
//!
//! # Why a loss is noticed
//!
//! 1. **The client knows the newest entry that its member has.** An entry reaches a member in three
//!    ways, and each calls [`Known::note`] first: as the outcome of an append (`appending.rs`), by
//!    a read (`reading.rs`), or from the leader or the member's own disk
//!    ([`Journal::remember`](crate::Journal::remember)).
//! 2. **A slot and a nonce identify an entry.** A nonce is 128 random bits, and is never used for
//!    another entry. So whatever fills the slot after a loss cannot pass for the lost entry.
//! 3. **The newest entry vouches for all earlier ones.** An append names the nonce that it expects
//!    in the slot before ([`Expected`](super::Expected)), and creates nothing if it is not there.
//!    Entries thus form a chain, and a database that still has the newest known entry has
//!    everything that led to it. That is why the client need not remember the whole log.
//! 4. **No read is answered without a comparison.** Every request for entries, for a slot or for
//!    the tail also fetches what the known slot holds, *after* the entries
//!    (`Reader::read_batch` in `reading.rs`). A lost entry does not come back, so if it is still
//!    there then, it was there when they were read, and they continue the member's history.
//!    [`Known::compare`] decides. Only if it agrees are the results used, and newer entries noted.
//! 5. **No append gets around the comparison.** The predecessor that an append expects is one that
//!    the client has appended, knows, or has read by step 4. After a loss it is not there, so the
//!    append creates nothing. The client then reads the slot to learn why, which is step 4 again.
//! 6. **The verdict is final.** A contradiction is looked at once more over a new session, because
//!    the first may lead to a former primary that merely lags. If it stands, [`Known::conclude`]
//!    records it, and every later call that needs the database fails with
//!    [`JournalError::Diverged`]. The client does not even trim or store an object any more.
//!
//! PostgreSQL checks the predecessor and creates the slot in one step, as does a batch with a
//! proven head (`items/head.rs`). Otherwise the predecessor is read after the create
//! (`items/append.rs`). A delayed request can also create entry n there once more, after a loss has
//! taken both n-1 and n. The client therefore keeps the [last two](LastTwo) known entries, and
//! compares both before it returns anything.
//!
//! # The engine's half
//!
//! This module can only refuse calls. The crate `engine` makes the calls, and acts on the refusal.
//! Its half of the argument is at the top of `crates/engine/src/lost_entries.rs`. In short:
//!
//! * `replication/driver.rs` remembers each entry from the leader before it is applied.
//! * `checkpoint/applied.rs` keeps the last applied entry on the member's disk. At a start,
//!   `lost_entries.rs` remembers it and asks for the tail, before it replays anything.
//! * A write needs an append, and a linearizable read needs the tail or a later append of this
//!   member (`replication/handle.rs`). A follower also polls the journal every second
//!   (`replication/protocol/catch_up.rs`).
//! * On [`JournalError::Diverged`] the member fails all its requests and stops (`commit/node.rs`).
//!
//! # Assumptions and limits
//!
//! * A loss takes the *end* of the log. A slot that is removed from the middle is damage, which
//!   this check does not look for. Whoever reads that slot finds it.
//! * A loss is noticed by the next request that reaches the database after it, not at the moment
//!   when it happens. Until then the member still serves serializable reads and watches.
//! * An entry that is remembered is taken on trust to continue the member's history, and step 3
//!   holds only if it does. The engine sees to that: it checks by their nonces that the leader's
//!   entries follow the member's own, and that a read which was under way meanwhile agrees with
//!   them (`replication/protocol/catch_up.rs`).
//! * A request does not cover an entry that is remembered after its comparison; the next one does.
//!   So if the leader's message with a lost entry arrives just then, a linearizable read that
//!   already has its tail can still show that entry.
//! * An entry that has been trimmed cannot be compared. If the next slot is trimmed too, the member
//!   cannot read on ([`JournalError::Trimmed`]) and starts again from a shared checkpoint.
//!   Otherwise it reads on unchecked.
//! * An entry that is known without its nonce, such as the last one of a checkpoint, shows only
//!   that the log must reach its slot. The first comparison adopts the nonce that it finds.
//! * **Somebody must remember the lost entry.** The record on disk is written a few times a second,
//!   and a member may have no disk, so a loss can leave no witness. The engine covers that case by
//!   asking the database what has happened to it (`incarnation.rs`, `commit/gate.rs`).
//!   `docs/operate/recover.md` lists the losses that only the operator can know of.

use parking_lot::Mutex;

use crate::{JournalError, Nonce, Slot};

/// Identifies an entry across all histories of a log. The default, slot 0, stands for no entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EntryId {
    /// Its slot.
    pub slot: Slot,
    /// Its nonce; `None` if the member received the entry without one.
    pub nonce: Option<Nonce>,
}

/// The two newest entries that a client has noted. Their slots need not be adjacent, because a read
/// notes only the last entry that it returns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LastTwo {
    /// The entry that was the newest before `newest`.
    pub older: EntryId,
    /// The entry with the highest slot.
    pub newest: EntryId,
}

/// What the database was seen to hold, in response to a request that was sent *after* the entry
/// became known. An earlier response may lack the entry although nothing was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Observed {
    /// The first slot that can be read.
    pub first: Slot,
    /// The first free slot.
    pub tail: Slot,
    /// The nonce in the known entry's slot; `None` if the slot is free.
    pub nonce: Option<Nonce>,
}

/// The newest entries that one client's member relies on, and the verdict once the database has
/// contradicted them. All tasks of the client share it.
#[derive(Debug, Default)]
pub struct Known(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    entries: LastTwo,
    /// Never cleared once it is set.
    diverged: Option<JournalError>,
}

impl Known {
    /// Notes an entry that the member is about to rely on. Call it *before* the member gets the
    /// entry: otherwise a request could be compared with less than the member has applied.
    ///
    /// An entry before the newest changes nothing, because the newest vouches for it. A known nonce
    /// is never replaced, because that would erase the evidence of a loss.
    pub fn note(&self, slot: Slot, nonce: Option<Nonce>) {
        let entries = &mut self.0.lock().entries;
        if slot > entries.newest.slot {
            entries.older = entries.newest;
            entries.newest = EntryId { slot, nonce };
        } else if slot == entries.newest.slot && entries.newest.nonce.is_none() {
            entries.newest.nonce = nonce;
        }
    }

    /// The newest entry. Take it before the database is asked, and give it to
    /// [`compare`](Self::compare) with the response.
    pub fn last(&self) -> EntryId {
        self.0.lock().entries.newest
    }

    /// The newest entry and the one before it. Both must be compared on a service that cannot make
    /// an append depend on its predecessor, because the older may be lost while the newer lands.
    pub fn last_two(&self) -> LastTwo {
        self.0.lock().entries
    }

    /// The nonce in `slot`, if that is one of the [last two](Self::last_two) entries.
    pub fn nonce(&self, slot: Slot) -> Option<Nonce> {
        let LastTwo { older, newest } = self.last_two();
        [older, newest].into_iter().find(|entry| entry.slot == slot)?.nonce
    }

    /// Checks that no loss has been concluded. Sends no request.
    ///
    /// # Errors
    /// [`JournalError::Diverged`] after [`conclude`](Self::conclude).
    pub fn check(&self) -> Result<(), JournalError> {
        self.0.lock().diverged.clone().map_or(Ok(()), Err)
    }

    /// Compares a known entry with what the database was seen to hold.
    ///
    /// # Errors
    /// [`JournalError::Diverged`] if the database contradicts it. Nothing is concluded yet, because
    /// the response may come from a server that is not the current one.
    pub fn compare(&self, known: EntryId, observed: Observed) -> Result<(), JournalError> {
        if basics::planted("lost-entries-unnoticed") {
            return Ok(());
        }
        let slot = known.slot;

        // A member that relies on nothing can have lost nothing.
        if slot == Slot(0) {
            return Ok(());
        }

        // The slot was trimmed, so its absence is no sign of a loss, and its nonce may be gone.
        if slot < observed.first {
            return Ok(());
        }

        // Rules out a log that went back and has not grown to this slot again.
        if slot >= observed.tail {
            return Err(JournalError::Diverged(format!(
                "it ends before slot {}, and slot {slot} was acknowledged or shown to clients",
                observed.tail
            )));
        }

        // Rules out a gap below the tail: a later append has landed although this entry was lost.
        // It also catches a log that went back when the tail is a cached one, and so too high.
        let Some(stored) = observed.nonce else {
            return Err(JournalError::Diverged(format!(
                "slot {slot} was acknowledged or shown to clients, and is not there"
            )));
        };

        match known.nonce {
            // Rules out a log that went back and was filled again, which has the right length.
            Some(nonce) if nonce != stored => Err(JournalError::Diverged(format!(
                "slot {slot} holds another entry than the one that was acknowledged or shown to \
                 clients"
            ))),
            Some(_) => Ok(()),
            // There is no nonce to compare. With the stored one, a later loss will be noticed.
            None => {
                self.note(slot, Some(stored));
                Ok(())
            }
        }
    }

    /// Makes [`check`](Self::check) fail for good, with the first reason that was given. Call it
    /// only when a stale server has been ruled out.
    pub fn conclude(&self, why: &JournalError) {
        self.0.lock().diverged.get_or_insert_with(|| why.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOUND: Observed = Observed { first: Slot(3), tail: Slot(9), nonce: Some(Nonce(7)) };

    fn compare(slot: u64, nonce: Option<u128>, found: Observed) -> Result<(), JournalError> {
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
        let gap = Observed { nonce: None, ..FOUND };
        assert!(matches!(compare(8, Some(7), gap), Err(JournalError::Diverged(_))));
    }

    #[test]
    fn trimmed_entries_and_a_new_member_are_not_compared() {
        let trimmed = Observed { nonce: None, ..FOUND };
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
        let twelfth = EntryId { slot: Slot(12), nonce: None };
        assert_eq!(known.last_two(), LastTwo { older: eighth, newest: twelfth });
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
