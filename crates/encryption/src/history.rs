//! Links between an entry and its predecessors.
//!
//! Authentication alone accepts any entry that was once sealed for its slot: an append that lost
//! the slot, or an entry of another store with the same provider. So each entry also names the
//! committed entries before it, and each checkpoint names the entry at its slot.

use journal::{Nonce, Slot};

/// The predecessors that an entry names. It equals the appends that a leader has in flight, so the
/// farthest one is committed when the entry is sealed.
const LINKS: usize = 4;
/// The slots that are remembered.
const CAPACITY: usize = 256;

/// An entry's nonce folded to 8 bytes. Zero means unknown.
pub(crate) type Link = [u8; 8];
/// The links to the slots before an entry, nearest first.
pub(crate) type Links = [u8; 8 * LINKS];

const UNKNOWN: Link = [0; 8];

pub(crate) fn link_of(Nonce(nonce): Nonce) -> Link {
    ((nonce >> 64) as u64 ^ nonce as u64).to_le_bytes()
}

/// The committed entries that this process has seen most recently, in a ring indexed by slot.
pub(crate) struct History(Vec<Seen>);

#[derive(Clone, Copy)]
struct Seen {
    slot: Slot,
    link: Link,
}

impl Default for History {
    fn default() -> Self {
        Self(vec![Seen { slot: Slot(0), link: UNKNOWN }; CAPACITY])
    }
}

impl History {
    pub(crate) fn insert(&mut self, slot: Slot, link: Link) {
        self.0[slot.0 as usize % CAPACITY] = Seen { slot, link };
    }

    pub(crate) fn get(&self, slot: Slot) -> Link {
        let seen = self.0[slot.0 as usize % CAPACITY];
        if seen.slot == slot { seen.link } else { UNKNOWN }
    }

    /// The links for a new entry at `slot`. A predecessor that is still in flight stays unknown,
    /// because another entry may yet take its slot.
    pub(crate) fn links_before(&self, slot: Slot) -> Links {
        let mut links = Links::default();
        for (link, earlier) in links.as_chunks_mut().0.iter_mut().zip(predecessors(slot)) {
            *link = self.get(earlier);
        }
        links
    }

    /// The slot for which the entry at `slot` names another entry than the one that was seen.
    pub(crate) fn conflict(&self, slot: Slot, links: &Links) -> Option<Slot> {
        predecessors(slot).zip(links.as_chunks().0).find_map(|(earlier, named)| {
            let seen = self.get(earlier);
            (seen != UNKNOWN && *named != UNKNOWN && seen != *named).then_some(earlier)
        })
    }
}

fn predecessors(slot: Slot) -> impl Iterator<Item = Slot> {
    (1..slot.0).rev().map(Slot)
}
