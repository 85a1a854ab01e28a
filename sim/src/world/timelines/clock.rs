//! The clock of a machine, which may be wrong.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use engine::{Clock, SystemClock};
use state::Timestamp;

/// A clock whose time of day the operator can get wrong.
#[derive(Default)]
pub(super) struct MachineClock {
    /// In milliseconds.
    pub(super) error: AtomicI64,
    system: SystemClock,
}

impl Clock for MachineClock {
    fn wall(&self) -> Timestamp {
        Timestamp(self.system.wall().0.saturating_add_signed(self.error.load(Ordering::Relaxed)))
    }

    fn monotonic(&self) -> Duration {
        self.system.monotonic()
    }
}
