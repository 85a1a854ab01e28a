//! The counts of a whole pool, for the metrics of its host.

use std::sync::atomic::{AtomicU64, Ordering};

/// The counts of all logs of a pool together. They are not for the eyes of one account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PoolStats {
    /// Connections that are open now.
    pub connections: u64,
    /// Connections that were given up.
    pub reconnects: u64,
    /// Transactions that have created entries.
    pub commits: u64,
    /// The entries that they have created.
    pub appends: u64,
    /// Read barriers that have passed.
    pub barriers: u64,
    /// The batches of reads, each of one log, that a barrier or the witnesses have covered.
    pub reads: u64,
}

/// The counters behind [`PoolStats`], which the lanes share.
#[derive(Default)]
pub(super) struct Counters {
    pub(super) reconnects: AtomicU64,
    pub(super) commits: AtomicU64,
    pub(super) appends: AtomicU64,
    pub(super) barriers: AtomicU64,
    pub(super) reads: AtomicU64,
}

impl Counters {
    pub(super) fn read(&self, connections: u64) -> PoolStats {
        PoolStats {
            connections,
            reconnects: self.reconnects.load(Ordering::Relaxed),
            commits: self.commits.load(Ordering::Relaxed),
            appends: self.appends.load(Ordering::Relaxed),
            barriers: self.barriers.load(Ordering::Relaxed),
            reads: self.reads.load(Ordering::Relaxed),
        }
    }
}
