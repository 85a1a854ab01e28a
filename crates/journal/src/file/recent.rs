//! A cache of the nonces of the newest slots, so that a retried append needs no read.

use std::collections::VecDeque;

use crate::{Nonce, Slot};

/// Larger than a batch, so that slots that are not durable yet are always cached.
const CAPACITY: usize = 2048;

#[derive(Default)]
pub(crate) struct RecentNonces {
    newest: Slot,
    nonces: VecDeque<Nonce>,
}

impl RecentNonces {
    /// Adds a nonce. Slots must be consecutive.
    pub(crate) fn push(&mut self, slot: Slot, nonce: Nonce) {
        assert!(self.nonces.is_empty() || slot == self.newest.next(), "slots in order");
        if self.nonces.len() == CAPACITY {
            self.nonces.pop_front();
        }
        self.newest = slot;
        self.nonces.push_back(nonce);
    }

    /// The nonce in `slot`, if it is one of the newest.
    pub(crate) fn get(&self, slot: Slot) -> Option<Nonce> {
        let back = self.newest.0.checked_sub(slot.0)?;
        let at = self.nonces.len().checked_sub(1 + usize::try_from(back).ok()?)?;
        self.nonces.get(at).copied()
    }
}
