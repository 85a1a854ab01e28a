//! Statistics of one write and sync, for metrics.

use std::sync::Arc;
use std::time::Duration;

use crate::Slot;

/// One write that was synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flush {
    /// Everything up to this slot is durable.
    pub durable: Slot,
    /// The number of records written.
    pub records: usize,
    /// The bytes added to the log, including frame headers.
    pub bytes: u64,
    /// The duration of the write.
    pub write: Duration,
    /// The duration of the sync.
    pub sync: Duration,
}

/// A callback that receives each [`Flush`].
pub type OnFlush = Arc<dyn Fn(&Flush) + Send + Sync>;
