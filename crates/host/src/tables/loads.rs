//! Lets only a few accounts load at a time, and remembers those whose loads have ended a host.

use std::collections::BTreeMap;
use std::time::Duration;

use account::AccountId;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep};

/// A load has buffers beside its account's data. One runs for each so many bytes of the room.
const ROOM_PER_LOAD: u64 = 16 << 20;
const MIN_LOADS: u64 = 4;
const MAX_LOADS: u64 = 32;
/// A load keeps its turn for at most this long, so that a few which hang hold up no other.
const LONGEST_TURN: Duration = Duration::from_secs(10);

/// What the loads of one host share.
pub(crate) struct Loads {
    turns: Semaphore,
    /// Warm followers get only half of the turns, so that no account waits behind all of them.
    spare_turns: Semaphore,
    at_a_time: u32,
    /// Outlasts the task of an account, because that of a warm follower ends when it is refused.
    failed_trials: Mutex<BTreeMap<AccountId, FailedTrial>>,
}

/// The last load of an account during which a host has crashed.
struct FailedTrial {
    process: u64,
    /// When this host has learnt of it.
    seen: Instant,
}

impl Loads {
    /// For a host with `room` bytes for its accounts.
    pub(crate) fn new(room: u64) -> Self {
        let at_a_time = (room / ROOM_PER_LOAD).clamp(MIN_LOADS, MAX_LOADS) as u32;
        Self {
            turns: Semaphore::new(at_a_time as usize),
            spare_turns: Semaphore::new(at_a_time as usize / 2),
            at_a_time,
            failed_trials: Mutex::default(),
        }
    }

    /// The time since the first call for this account and the `process` that has crashed.
    pub(crate) fn since_failed_trial(&self, id: AccountId, process: u64) -> Duration {
        let mut all = self.failed_trials.lock();
        let known = all.get(&id).filter(|known| known.process == process);
        let seen = known.map_or_else(Instant::now, |known| known.seen);
        all.insert(id, FailedTrial { process, seen });
        seen.elapsed()
    }

    pub(crate) fn forget_failed_trial(&self, id: AccountId) {
        self.failed_trials.lock().remove(&id);
    }

    /// Waits for a turn beside other loads.
    pub(crate) async fn turn(&self) -> Turn<'_> {
        Turn([self.turns.acquire().await.ok(), None])
    }

    /// Waits for the turn of a warm follower.
    pub(crate) async fn spare_turn(&self) -> Turn<'_> {
        Turn([self.spare_turns.acquire().await.ok(), self.turns.acquire().await.ok()])
    }

    /// Waits until no other load runs.
    pub(crate) async fn turn_alone(&self) -> Turn<'_> {
        Turn([self.turns.acquire_many(self.at_a_time).await.ok(), None])
    }
}

/// One of the loads that run at a time.
pub(crate) struct Turn<'a>([Option<SemaphorePermit<'a>>; 2]);

impl Turn<'_> {
    /// Runs `load`, and gives the turn up when that ends or takes long.
    pub(crate) async fn run<T>(mut self, load: impl Future<Output = T>) -> T {
        let expire = async {
            sleep(LONGEST_TURN).await;
            self.0.fill_with(|| None);
            std::future::pending().await
        };
        tokio::select! {
            biased;
            loaded = load => loaded,
            never = expire => never,
        }
    }
}
