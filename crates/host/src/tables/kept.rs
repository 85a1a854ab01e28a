//! The memory that waits for an account after a restart.

use std::sync::Arc;

use budget::{KeptClaim, MemoryBudget};
use tokio::time::Instant;

/// What the last process of this host had granted to one account. Dropping it frees that.
pub(crate) struct Kept {
    pub(crate) since: Instant,
    /// The host forgets a budget that nobody holds, and would give the account a new one.
    pub(crate) budget: Arc<MemoryBudget>,
    pub(crate) _claim: KeptClaim,
}
