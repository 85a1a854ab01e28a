//! Tells the memory pool of a real process what that process uses.

use std::time::Duration;

use budget::MemoryPool;
use observe::process::{MachineMemory, anonymous_memory, machine_memory};
use tokio::time::{Instant, sleep};

/// The time between two measurements while less than half of the limit is in use.
const SLOW_INTERVAL: Duration = Duration::from_secs(1);
/// The time between two measurements from half of the limit on.
const FAST_INTERVAL: Duration = Duration::from_millis(100);
/// The least time between two warnings.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Measures until it is dropped. `limit` is that of `pool`.
pub(crate) async fn run(pool: MemoryPool, limit: u64, release_freed_memory: fn()) {
    let mut next_log = Instant::now();
    loop {
        // Without `/proc`, or without a descriptor to read it, only the claims count.
        let mut used = anonymous_memory().unwrap_or(0);

        // The allocator keeps what was freed for a moment, to use it again. While data moves or is
        // compacted, that can be a quarter of a small limit.
        if used > limit - limit / 4 {
            release_freed_memory();
            used = anonymous_memory().unwrap_or(used);
        }
        pool.record_use(used);

        if used > limit && Instant::now() >= next_log {
            next_log = Instant::now() + LOG_INTERVAL;
            tracing::warn!(
                used,
                limit,
                claimed = pool.claimed(),
                "this host uses more than --memory-limit; if that lasts, raise it or add a host"
            );
        }

        sleep(if used < limit / 2 { SLOW_INTERVAL } else { FAST_INTERVAL }).await;
    }
}

/// For a pool without a limit: measures what the machine has left, until it is dropped.
pub(crate) async fn follow_machine(pool: MemoryPool) {
    loop {
        if let Some(MachineMemory { total, available }) = machine_memory() {
            pool.record_machine(total, available);
        }
        sleep(SLOW_INTERVAL).await;
    }
}
