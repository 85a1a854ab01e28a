//! Counts for `/metrics`.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use basics::histogram::Histogram;
use journal::remote;

/// The counters of one journal.
#[derive(Debug)]
pub struct Stats {
    /// From sending reads to the end of the barrier behind them, or to the witnesses' answers.
    pub barrier: Histogram,
    pub(crate) client: Arc<remote::Stats>,
    warnings: AtomicU64,
    witnessed: AtomicU64,
    /// A fact about the server, which the journals of a pool share.
    weakened: Arc<AtomicU64>,
}

impl Default for Stats {
    fn default() -> Self {
        Self {
            barrier: remote::Stats::latency(),
            client: Arc::default(),
            warnings: AtomicU64::new(0),
            witnessed: AtomicU64::new(0),
            weakened: Arc::default(),
        }
    }
}

impl Deref for Stats {
    type Target = remote::Stats;

    fn deref(&self) -> &remote::Stats {
        &self.client
    }
}

impl Stats {
    /// New counters for another journal on the same server.
    pub(crate) fn for_another_journal(&self) -> Self {
        Self { weakened: Arc::clone(&self.weakened), ..Self::default() }
    }

    pub(crate) fn count_warning(&self) {
        self.warnings.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn count_witnessed(&self) {
        self.witnessed.fetch_add(1, Ordering::Relaxed);
    }

    /// The rounds of linearizable reads that have written nothing.
    #[must_use]
    pub fn witnessed(&self) -> u64 {
        self.witnessed.load(Ordering::Relaxed)
    }

    pub(crate) fn weakened(&self) {
        self.weakened.fetch_add(1, Ordering::Relaxed);
    }

    /// Times the database stopped keeping acknowledged writes on a second machine.
    #[must_use]
    pub fn weakenings(&self) -> u64 {
        self.weakened.load(Ordering::Relaxed)
    }

    /// Times the server warned that an answer is not to be relied on.
    #[must_use]
    pub fn warnings(&self) -> u64 {
        self.warnings.load(Ordering::Relaxed)
    }
}
