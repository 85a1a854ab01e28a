//! The runtime of one simulated process. Its clock advances only when the simulation steps it.

use std::time::Duration;

use tokio::runtime::{Builder, RngSeed, Runtime};

use super::entropy;
use super::rng::Rng;
use super::time::{Nanos, TICK};

/// A paused Tokio runtime. Dropping it cancels its tasks at their current await points.
pub(crate) struct Host {
    runtime: Runtime,
    /// The simulated time of the runtime's clock.
    at: Nanos,
}

impl Host {
    pub(crate) fn new(now: Nanos, rng: &mut Rng) -> Self {
        entropy::set_time(now, 0);
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .rng_seed(RngSeed::from_bytes(&rng.number().to_le_bytes()))
            .build()
            .expect("a runtime without I/O");
        Self { runtime, at: now }
    }

    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        drop(self.runtime.spawn(task));
    }

    /// Runs code that needs the runtime's clock or spawns a task.
    pub(crate) fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        let _entered = self.runtime.enter();
        work()
    }

    /// Advances the clock to `now` and runs all tasks until they block.
    pub(crate) fn step(&mut self, now: Nanos, skew: i64) {
        entropy::set_time(now, skew);
        let slept = now - self.at;
        self.runtime.block_on(async {
            if slept > 0 {
                tokio::time::advance(Duration::from_nanos(slept)).await;
            }
            tokio::time::sleep(Duration::from_nanos(TICK)).await;
        });
        self.at = now + TICK;
    }
}
