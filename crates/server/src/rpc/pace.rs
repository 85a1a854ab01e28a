//! Throttles background work while clients write, so that their requests find a free core. Without
//! writes the work runs at full speed.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

use crate::observe::metrics::Metrics;

/// Sleep time per unit of CPU time used.
const REST: f64 = 1.0;
const LONGEST: Duration = Duration::from_millis(50);
/// Throttling continues for this long after the last write.
const RECENTLY: Duration = Duration::from_millis(100);

/// Throttles the thread that created it. It measures that thread's CPU time and must stay on it.
pub(super) struct Pace {
    metrics: Arc<Metrics>,
    /// The last durable slot seen; `last_write` is when it changed.
    durable: u64,
    written: Option<Instant>,
    /// The thread's CPU time at the last pause.
    taken: Duration,
}

impl Pace {
    /// Detects writes through `metrics`.
    pub(super) fn beside(metrics: Arc<Metrics>) -> Self {
        let durable = metrics.store.durable();
        Self { metrics, durable, written: None, taken: taken() }
    }

    /// Sleeps in proportion to the CPU time used since the last call, if there were recent writes.
    pub(super) fn rest(&mut self) {
        let durable = self.metrics.store.durable();
        if durable != self.durable {
            (self.durable, self.written) = (durable, Some(Instant::now()));
        }
        if self.written.is_some_and(|written| written.elapsed() < RECENTLY) {
            let stretch = taken().saturating_sub(self.taken);
            thread::sleep(stretch.mul_f64(REST).min(LONGEST));
        }
        self.taken = taken();
    }
}

fn taken() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}
