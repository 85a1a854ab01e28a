//! Throttles background work while clients write, so that their requests find a free core. Without
//! writes the work runs at full speed.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

use crate::observe::metrics::Metrics;

/// Sleep time per unit of CPU time used.
const SLEEP_RATIO: f64 = 1.0;
const MAX_SLEEP: Duration = Duration::from_millis(50);
/// Throttling continues for this long after the last write.
const WRITE_WINDOW: Duration = Duration::from_millis(100);

/// Throttles the thread that created it. It measures that thread's CPU time and must stay on it.
pub(super) struct Throttle {
    metrics: Arc<Metrics>,
    /// The last durable slot seen; `last_write` is when it changed.
    durable: u64,
    last_write: Option<Instant>,
    /// The thread's CPU time at the last pause.
    cpu_time: Duration,
}

impl Throttle {
    /// Detects writes through `metrics`.
    pub(super) fn new(metrics: Arc<Metrics>) -> Self {
        let durable = metrics.store.durable();
        Self { metrics, durable, last_write: None, cpu_time: thread_cpu_time() }
    }

    /// Sleeps in proportion to the CPU time used since the last call, if there were recent writes.
    pub(super) fn pause(&mut self) {
        let durable = self.metrics.store.durable();
        if durable != self.durable {
            (self.durable, self.last_write) = (durable, Some(Instant::now()));
        }
        if self.last_write.is_some_and(|last_write| last_write.elapsed() < WRITE_WINDOW) {
            let used = thread_cpu_time().saturating_sub(self.cpu_time);
            thread::sleep(used.mul_f64(SLEEP_RATIO).min(MAX_SLEEP));
        }
        self.cpu_time = thread_cpu_time();
    }
}

fn thread_cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}
