//! Lets a handshake wait for the changes that other hosts have just made to the catalogue.
//!
//! Anybody who reaches the port can cause such a wait. So the waiters share their reads of the
//! journal, and their number and their time are limited.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep_until, timeout};

/// Each waiter holds a thread. A further one goes on with what this host knows.
const MAX_WAITERS: usize = 64;
const TIMEOUT: Duration = Duration::from_secs(2);
/// The least time from the start of one read to that of the next.
const INTERVAL: Duration = Duration::from_millis(50);
/// A client that has waited in vain is refused without a wait for this long. One with a revoked
/// certificate tries again and again, on many connections, and each wait costs a change of threads.
const RETRY_TIME: Duration = Duration::from_secs(1);
const MAX_REMEMBERED: usize = 1024;

/// The waiters of one host.
pub(super) struct CatchUp {
    waiters: Semaphore,
    /// When the last completed read began. The lock is held during a read.
    last_read: Mutex<Option<Instant>>,
    /// When clients were last refused after a wait, by the hash of what they have presented.
    in_vain: parking_lot::Mutex<HashMap<u64, Instant>>,
    hasher: RandomState,
}

impl CatchUp {
    pub(super) fn new() -> Self {
        Self {
            waiters: Semaphore::new(MAX_WAITERS),
            last_read: Mutex::new(None),
            in_vain: parking_lot::Mutex::default(),
            hasher: RandomState::new(),
        }
    }

    /// Returns false if `client` has just waited in vain.
    pub(super) fn is_worth_it(&self, client: impl Hash, now: Instant) -> bool {
        let last = self.in_vain.lock().get(&self.hasher.hash_one(client)).copied();
        last.is_none_or(|last| now >= last + RETRY_TIME)
    }

    pub(super) fn was_in_vain(&self, client: impl Hash, now: Instant) {
        let mut in_vain = self.in_vain.lock();
        if in_vain.len() >= MAX_REMEMBERED {
            in_vain.clear();
        }
        in_vain.insert(self.hasher.hash_one(client), now);
    }

    /// Blocks until a read that began after this call has ended: `read`, or another waiter's.
    ///
    /// It blocks because rustls asks for the verdict on a certificate in a synchronous call, and
    /// only there can a refusal become an alert. `read` runs in the context of `runtime`,
    /// which has the connections to the journal.
    pub(super) fn block_on(&self, runtime: &Handle, read: impl Future<Output = ()>) {
        let Ok(_waiter) = self.waiters.try_acquire() else { return };
        let limited = async { timeout(TIMEOUT, self.wait(read)).await.ok() };
        tokio::task::block_in_place(|| runtime.block_on(limited));
    }

    async fn wait(&self, read: impl Future<Output = ()>) {
        let asked = Instant::now();
        let mut last_read = self.last_read.lock().await;
        match *last_read {
            Some(began) if began > asked => return,
            Some(began) => sleep_until(began + INTERVAL).await,
            None => {}
        }

        let began = Instant::now();
        read.await;
        *last_read = Some(began);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::future::join_all;

    use super::*;

    #[test]
    fn a_client_that_keeps_trying_waits_once_a_second() {
        let catch_up = CatchUp::new();
        let now = Instant::now();
        catch_up.was_in_vain("revoked", now);

        assert!(!catch_up.is_worth_it("revoked", now + RETRY_TIME / 2));
        assert!(catch_up.is_worth_it("another", now));
        assert!(catch_up.is_worth_it("revoked", now + RETRY_TIME));
    }

    #[tokio::test]
    async fn those_who_arrive_during_a_read_share_the_next_one() {
        let catch_up = CatchUp::new();
        let reads = Cell::new(0);
        let read = || async {
            tokio::task::yield_now().await;
            reads.set(reads.get() + 1);
        };

        join_all((0..20).map(|_| catch_up.wait(read()))).await;
        assert_eq!(reads.get(), 2);
    }
}
