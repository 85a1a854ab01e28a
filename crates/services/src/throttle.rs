//! Throttles snapshots and large lists while clients write, so that their requests find a free
//! core. Without writes both run at full speed.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use observe::metrics::Metrics;
use rustix::time::{ClockId, clock_gettime};

/// Sleep time per unit of CPU time used.
const SLEEP_RATIO: f64 = 1.0;
const MAX_SLEEP: Duration = Duration::from_millis(50);
/// Throttling continues for this long after the last write.
const WRITE_WINDOW: Duration = Duration::from_millis(100);

/// Detects writes by the number of applied commands, which grows with every kind of journal.
struct RecentWrites {
    metrics: Arc<Metrics>,
    /// The last number seen; `last_write` is when it changed.
    applied: u64,
    last_write: Option<Instant>,
}

impl RecentWrites {
    fn new(metrics: Arc<Metrics>) -> Self {
        Self { applied: metrics.store.commands_applied(), metrics, last_write: None }
    }

    fn any(&mut self, now: Instant) -> bool {
        let applied = self.metrics.store.commands_applied();
        if applied != self.applied {
            (self.applied, self.last_write) = (applied, Some(now));
        }
        self.last_write.is_some_and(|last_write| now - last_write < WRITE_WINDOW)
    }
}

/// Throttles the thread that created it. It measures that thread's CPU time and must stay on it.
pub(super) struct Throttle {
    writes: RecentWrites,
    /// The thread's CPU time at the last pause.
    cpu_time: Duration,
}

impl Throttle {
    /// Detects writes through `metrics`.
    pub(super) fn new(metrics: Arc<Metrics>) -> Self {
        Self { writes: RecentWrites::new(metrics), cpu_time: thread_cpu_time() }
    }

    /// Sleeps in proportion to the CPU time used since the last call, if there were recent writes.
    pub(super) fn pause(&mut self) {
        if self.writes.any(Instant::now()) {
            let used = thread_cpu_time().saturating_sub(self.cpu_time);
            thread::sleep(used.mul_f64(SLEEP_RATIO).min(MAX_SLEEP));
        }
        self.cpu_time = thread_cpu_time();
    }
}

/// Offers the core to other threads before each piece of a response, if there were recent writes.
/// A put passes through several threads, and each could otherwise wait a whole time slice behind
/// the list. If no thread waits, this costs one system call.
pub(super) struct Courtesy(RecentWrites);

impl Courtesy {
    pub(super) fn new(metrics: Arc<Metrics>) -> Self {
        Self(RecentWrites::new(metrics))
    }

    pub(super) fn yield_to_writes(&mut self) {
        if self.0.any(Instant::now()) {
            thread::yield_now();
        }
    }
}

fn thread_cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use engine::{Applied, Observer};
    use observe::metrics::Settings;
    use state::{Command, Outcome, Reply, Revision};

    use super::*;

    #[test]
    fn a_follower_without_a_file_journal_notices_writes() {
        let metrics = Arc::new(Metrics::new([].into_iter(), Settings::default()));
        let mut writes = RecentWrites::new(Arc::clone(&metrics));
        let now = Instant::now();
        assert!(!writes.any(now));
        metrics.store.applied(&Applied {
            commands: &[Command::DigestDue],
            outcomes: &[Outcome { revision: Revision(1), result: Ok(Reply::Digest) }],
            bytes: 1,
            append: None,
            lag: Duration::ZERO,
            apply: Duration::ZERO,
        });
        assert!(writes.any(now) && writes.any(now + WRITE_WINDOW / 2));
        assert!(!writes.any(now + WRITE_WINDOW));
    }
}
