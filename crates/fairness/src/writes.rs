//! Bounds the bytes that an account writes, and so the size of its backup.
//!
//! The quota bounds a store, but the archive keeps every write for the whole retention. An account
//! that overwrites and compacts could fill it at the speed of its host. So an account may write its
//! quota in ten minutes, several times what the largest control planes do, and eight times its
//! quota at once. Beyond that its writes wait.

use std::sync::Arc;
use std::time::Duration;

use basics::pacing::Admission;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::bucket::Bucket;

const TIME_PER_QUOTA: Duration = Duration::from_secs(10 * 60);
const QUOTAS_AT_ONCE: u32 = 8;
/// The bytes a second that the smallest account may write.
const LEAST_RATE: f64 = (256 << 10) as f64;
/// The longest sleep, after which a new quota is noticed.
const LONGEST_SLEEP: Duration = Duration::from_secs(1);
/// An account counts as held back for this long after a write has waited.
const MEMORY: Duration = Duration::from_secs(60);

/// The limit on the writes of one account.
#[derive(Debug)]
pub(crate) struct WriteLimit {
    started: Instant,
    state: Mutex<State>,
    /// Gives the writes that wait their order.
    line: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct State {
    /// `None` without a limit.
    bucket: Option<Bucket>,
    last_wait: Option<Instant>,
}

impl WriteLimit {
    pub(crate) fn new() -> Self {
        Self {
            started: Instant::now(),
            state: Mutex::default(),
            line: tokio::sync::Mutex::default(),
        }
    }

    pub(crate) fn set_quota(&self, quota: u64) {
        let rate = (quota as f64 / TIME_PER_QUOTA.as_secs_f64()).max(LEAST_RATE);
        let now = self.started.elapsed();
        let mut state = self.state.lock();
        let full = || Bucket::full(rate, QUOTAS_AT_ONCE * TIME_PER_QUOTA, now);
        state.bucket.get_or_insert_with(full).set_rate(rate, now);
    }

    /// True if a write has lately had to wait.
    pub(crate) fn is_reached(&self) -> bool {
        self.state.lock().last_wait.is_some_and(|at| at.elapsed() < MEMORY)
    }

    pub(crate) fn admit(self: &Arc<Self>, bytes: usize) -> Admission {
        if self.take(bytes).is_ok() {
            return Admission::Now;
        }

        // Only a write that goes on is paid for, so one that its client gives up costs nothing.
        let limit = Arc::clone(self);
        Admission::Later(Box::pin(async move {
            let _first = limit.line.lock().await;
            while let Err(wait) = limit.take(bytes) {
                sleep(wait.clamp(Duration::from_millis(1), LONGEST_SLEEP)).await;
            }
        }))
    }

    /// The error is the time until the account may write again.
    fn take(&self, bytes: usize) -> Result<(), Duration> {
        let mut state = self.state.lock();
        let Some(bucket) = &mut state.bucket else { return Ok(()) };
        bucket.fill(self.started.elapsed());
        if !bucket.is_empty() {
            bucket.take(bytes as f64);
            return Ok(());
        }

        let wait = bucket.wait();
        state.last_wait = Some(Instant::now());
        Err(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_account_writes_eight_quotas_at_once_and_then_one_in_ten_minutes() {
        let limit = Arc::new(WriteLimit::new());
        limit.set_quota(1 << 30);
        let write = async |gibibytes| {
            let began = Instant::now();
            for _ in 0..gibibytes * 1024 {
                if let Admission::Later(turn) = limit.admit(1 << 20) {
                    turn.await;
                }
            }
            began.elapsed().as_secs()
        };

        assert_eq!(write(8).await, 0);
        assert!(!limit.is_reached());
        assert!((598..=601).contains(&write(1).await));
        assert!(limit.is_reached());

        limit.set_quota(10 << 30);
        assert!((59..=61).contains(&write(1).await));
    }
}
