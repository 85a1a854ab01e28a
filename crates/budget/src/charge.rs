//! The memory that one connection, call or buffer takes from its account's budget.

use crate::budget::MemoryBudget;
use crate::{KIB, MIB};

/// This much is never refused, so that a small client is served on a host that has nothing left.
const ALWAYS_GRANTED: u64 = 192 * KIB;
/// Buffers that cannot be refused may exceed the claim by this much, or by an eighth of it.
const OVERDRAFT: u64 = MIB;

/// What memory is charged for. The later ones are refused first, so that a client which leaks
/// streams leaves room for connections, and one which leaks connections leaves room for calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A call that ends by itself, or a buffer.
    Call,
    /// A connection.
    Connection,
    /// A stream, a watcher, or a call that waits for another client.
    Stream,
}

impl Purpose {
    /// The claim that it takes for the charges to reach `bytes` by one of this kind.
    const fn claim_for(self, bytes: u64) -> u64 {
        match self {
            Self::Call => bytes,
            Self::Connection => bytes / 7 * 8,
            Self::Stream => bytes / 6 * 8,
        }
    }
}

/// Memory of an account's clients. Dropping it gives that back.
#[derive(Debug)]
pub struct Charge {
    budget: MemoryBudget,
    purpose: Purpose,
    bytes: u64,
}

impl MemoryBudget {
    /// Charges `bytes` to the clients. `None` if they have used up their budget.
    #[must_use]
    pub fn charge(&self, purpose: Purpose, bytes: usize) -> Option<Charge> {
        let mut charge = self.empty_charge(purpose);
        charge.resize(bytes).then_some(charge)
    }

    /// A charge of nothing so far.
    #[must_use]
    pub fn empty_charge(&self, purpose: Purpose) -> Charge {
        Charge::new(self.clone(), purpose)
    }
}

impl Charge {
    const fn new(budget: MemoryBudget, purpose: Purpose) -> Self {
        Self { budget, purpose, bytes: 0 }
    }

    /// Its size.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes as usize
    }

    /// The size to which it could grow within the limit of its account, if the pool has the room.
    #[must_use]
    pub fn most(&self) -> u64 {
        let pool = self.budget.pool();
        let ledger = pool.ledger();
        let claim = self.budget.clients_claim();
        let largest = pool.largest_clients_claim(&ledger, claim);
        let claim = largest.min(self.budget.clients_limit()).max(claim);
        self.bytes + claim.saturating_sub(self.budget.client_bytes())
    }

    /// Changes its size. Returns false, and changes nothing, if the budget has no room for that.
    #[must_use]
    pub fn resize(&mut self, bytes: usize) -> bool {
        let before = self.bytes;
        let Some(total) = self.set(bytes as u64) else { return true };
        if self.budget.cover_clients(self.purpose.claim_for(total)) || total <= ALWAYS_GRANTED {
            return true;
        }

        self.set(before);
        self.budget.count_refusal();
        if self.purpose.claim_for(total) <= self.budget.clients_limit() {
            self.budget.count_shortage();
        }
        false
    }

    /// Changes its size to that of memory which is in use already. Returns false if it has grown so
    /// far past the budget that its owner must give the memory up.
    pub fn force(&mut self, bytes: usize) -> bool {
        let Some(total) = self.set(bytes as u64) else { return true };
        if self.budget.cover_clients(total) {
            return true;
        }

        let claim = self.budget.clients_claim();
        let is_tolerated = total <= claim + OVERDRAFT.max(claim / 8);
        if !is_tolerated {
            self.budget.count_refusal();
        }
        is_tolerated
    }

    /// Returns the sum of the account's charges, if this one has grown.
    fn set(&mut self, bytes: u64) -> Option<u64> {
        let before = std::mem::replace(&mut self.bytes, bytes);
        if bytes < before {
            self.budget.remove_charged(before - bytes);
        }
        (bytes > before).then(|| self.budget.add_charged(bytes - before))
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}
