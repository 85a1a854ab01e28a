//! The memory that the readers of one store share.

use std::fmt;
use std::sync::Arc;

use state::Allowance;
use storage::values::MemoryShares;
use tokio::sync::Semaphore;

use crate::held_views::HeldViews;

/// What a response needs to be made piece by piece within the memory limit. Clones share it.
#[derive(Clone)]
pub struct Readers {
    /// The division of the memory limit.
    pub shares: MemoryShares,
    /// For sorting, and for the parts of responses that wait for their clients.
    pub allowance: Allowance,
    /// Holds the view of a response that outlasts its first turn.
    pub views: HeldViews,
    /// A permit for each byte of stored values that puts with `ignore_value` may be about to copy.
    pub copies: Arc<Semaphore>,
}

impl Readers {
    /// The readers of a store with this memory limit.
    #[must_use]
    pub fn new(memory_limit: Option<u64>) -> Self {
        let shares = MemoryShares::of(memory_limit);
        Self {
            shares,
            allowance: Allowance::new(shares.requests()),
            views: HeldViews::default(),
            copies: Arc::new(Semaphore::new(shares.copies() as usize)),
        }
    }

    /// The readers of another store, which use the same memory as these.
    pub(crate) fn for_another_store(&self) -> Self {
        Self { views: HeldViews::default(), ..self.clone() }
    }
}

impl fmt::Debug for Readers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Readers").field("shares", &self.shares).finish_non_exhaustive()
    }
}
