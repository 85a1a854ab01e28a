//! A fair queue for a few threads: each caller has a queue of its own, and the queues are served in
//! turn, so that no caller delays the others.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum number of queued and running jobs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) per_address: usize,
    pub(super) total: usize,
}

/// The limit that a rejected job exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Full {
    PerAddress,
    Total,
}

/// Hands out thread permits fairly among client addresses.
#[derive(Debug)]
pub(super) struct FairQueue {
    threads: Arc<Semaphore>,
    count: usize,
    limits: Limits,
    queues: Mutex<Queues>,
}

#[derive(Debug, Default)]
struct Queues {
    waiting: usize,
    by_caller: HashMap<Option<IpAddr>, Queue>,
}

/// The queue of one address. Only as many of its jobs as there are threads compete for a thread.
/// One address can thus use all threads, and another waits only behind those jobs.
#[derive(Debug)]
struct Queue {
    front: Arc<Semaphore>,
    waiting: usize,
}

/// Counts a queued or running job until it is dropped.
#[derive(Debug)]
struct Waiting {
    queue: Arc<FairQueue>,
    caller: Option<IpAddr>,
}

/// Permits the use of one thread until it is dropped.
#[derive(Debug)]
pub(super) struct ThreadPermit {
    _thread: OwnedSemaphorePermit,
    _front: OwnedSemaphorePermit,
    _waiting: Waiting,
}

impl FairQueue {
    pub(super) fn new(threads: usize, limits: Limits) -> Arc<Self> {
        let semaphore = Arc::new(Semaphore::new(threads));
        let queues = Mutex::default();
        Arc::new(Self { threads: semaphore, count: threads, limits, queues })
    }

    /// An empty queue with the same limits.
    pub(super) fn sibling(&self) -> Arc<Self> {
        Self::new(self.count, self.limits)
    }

    /// Waits for a thread. Dropping the future leaves the queue.
    pub(super) async fn take(
        self: &Arc<Self>,
        address: Option<IpAddr>,
    ) -> Result<ThreadPermit, Full> {
        let (waiting, front) = self.enter(address.map(queue_key))?;
        let front = acquire(front).await;
        let thread = acquire(Arc::clone(&self.threads)).await;
        Ok(ThreadPermit { _thread: thread, _front: front, _waiting: waiting })
    }

    fn enter(self: &Arc<Self>, caller: Option<IpAddr>) -> Result<(Waiting, Arc<Semaphore>), Full> {
        let mut queues = self.queues.lock();
        if queues.waiting >= self.limits.total {
            return Err(Full::Total);
        }
        let one = queues
            .by_caller
            .entry(caller)
            .or_insert_with(|| Queue { front: Arc::new(Semaphore::new(self.count)), waiting: 0 });
        if one.waiting >= self.limits.per_address {
            return Err(Full::PerAddress);
        }
        one.waiting += 1;
        let front = Arc::clone(&one.front);
        queues.waiting += 1;
        Ok((Waiting { queue: Arc::clone(self), caller }, front))
    }

    #[cfg(test)]
    pub(super) fn waiting(&self) -> (usize, usize) {
        let queues = self.queues.lock();
        (queues.waiting, queues.by_caller.len())
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        let mut queues = self.queue.queues.lock();
        queues.waiting -= 1;
        if let Entry::Occupied(mut one) = queues.by_caller.entry(self.caller) {
            one.get_mut().waiting -= 1;
            if one.get().waiting == 0 {
                one.remove();
            }
        }
    }
}

/// Cannot fail: these semaphores are never closed.
pub(super) async fn acquire(semaphore: Arc<Semaphore>) -> OwnedSemaphorePermit {
    match semaphore.acquire_owned().await {
        Ok(permit) => permit,
        Err(_) => std::future::pending().await,
    }
}

/// The queue key: an IPv4 address, or the /64 of an IPv6 address, since one host can own all of it.
fn queue_key(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let network = address.to_bits() >> 64 << 64;
            IpAddr::V6(Ipv6Addr::from_bits(network))
        }
        v4 @ IpAddr::V4(_) => v4,
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;
    use std::sync::Arc;
    use std::time::Duration;

    use parking_lot::Mutex;

    use super::{FairQueue, Full, Limits, queue_key};

    const LIMITS: Limits = Limits { per_address: 10, total: 15 };

    fn address(text: &str) -> Option<IpAddr> {
        Some(text.parse().unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn the_long_queue_of_one_caller_does_not_delay_another() {
        let queue = FairQueue::new(1, LIMITS);
        let order = Arc::new(Mutex::new(Vec::new()));
        let mut tasks = Vec::new();
        for (client, at) in ["10.0.0.1"; 10].iter().chain(["10.0.0.2"; 2].iter()).zip(0..) {
            let queue = Arc::clone(&queue);
            let order = Arc::clone(&order);
            tasks.push(tokio::spawn(async move {
                // All tasks queue in this order before the first finishes.
                tokio::time::sleep(Duration::from_millis(at)).await;
                let permit = queue.take(address(client)).await.unwrap();
                tokio::time::sleep(Duration::from_secs(1)).await;
                order.lock().push(*client);
                drop(permit);
            }));
        }
        for task in tasks {
            task.await.unwrap();
        }
        let order = order.lock();
        let last = order.iter().rposition(|client| *client == "10.0.0.2").unwrap();
        assert!(last <= 4, "the second caller's two waited for {order:?}");
        assert_eq!(queue.waiting(), (0, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn no_more_run_than_there_are_threads() {
        let queue = FairQueue::new(3, LIMITS);
        let running = Arc::new(Mutex::new((0, 0)));
        let tasks: Vec<_> = (0..9)
            .map(|_| {
                let queue = Arc::clone(&queue);
                let running = Arc::clone(&running);
                tokio::spawn(async move {
                    let permit = queue.take(None).await.unwrap();
                    {
                        let mut running = running.lock();
                        running.0 += 1;
                        running.1 = running.0.max(running.1);
                    }
                    tokio::time::sleep(Duration::from_secs(1)).await;
                    running.lock().0 -= 1;
                    drop(permit);
                })
            })
            .collect();
        for task in tasks {
            task.await.unwrap();
        }
        assert_eq!(*running.lock(), (0, 3));
    }

    #[tokio::test(start_paused = true)]
    async fn queues_are_limited_and_canceling_frees_a_slot() {
        let queue = FairQueue::new(1, LIMITS);
        let held = queue.take(address("10.0.0.1")).await.unwrap();
        let mut waiting = Vec::new();
        let wait = |client: &'static str| {
            let queue = Arc::clone(&queue);
            tokio::spawn(async move { queue.take(address(client)).await })
        };
        waiting.extend((0..9).map(|_| wait("10.0.0.1")));
        tokio::time::sleep(Duration::from_millis(1)).await;
        assert_eq!(queue.take(address("10.0.0.1")).await.unwrap_err(), Full::PerAddress);
        waiting.extend((0..5).map(|_| wait("10.0.0.2")));
        tokio::time::sleep(Duration::from_millis(1)).await;
        assert_eq!(queue.waiting(), (15, 2));
        assert_eq!(queue.take(address("10.0.0.3")).await.unwrap_err(), Full::Total);
        for task in waiting {
            task.abort();
            assert!(task.await.is_err());
        }
        assert_eq!(queue.waiting(), (1, 1));
        drop(held);
        assert_eq!(queue.waiting(), (0, 0));
        let free = queue.take(address("10.0.0.3"));
        assert!(tokio::time::timeout(Duration::from_secs(1), free).await.unwrap().is_ok());
    }

    #[test]
    fn callers_are_counted_by_address_or_network() {
        for (one, other, same) in [
            ("10.0.0.1", "10.0.0.1", true),
            ("10.0.0.1", "::ffff:10.0.0.1", true),
            ("10.0.0.1", "10.0.0.2", false),
            ("2001:db8:1:2:3::4", "2001:db8:1:2:ffff::", true),
            ("2001:db8:1:2::", "2001:db8:1:3::", false),
        ] {
            let [one, other] = [one, other].map(|text| queue_key(text.parse().unwrap()));
            assert_eq!(one == other, same, "{one} {other}");
        }
    }
}
