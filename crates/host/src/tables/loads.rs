//! Lets only a few accounts load at a time.

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::sleep;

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
}

impl Loads {
    /// For a host with `room` bytes for its accounts.
    pub(crate) fn new(room: u64) -> Self {
        let at_a_time = (room / ROOM_PER_LOAD).clamp(MIN_LOADS, MAX_LOADS) as u32;
        Self {
            turns: Semaphore::new(at_a_time as usize),
            spare_turns: Semaphore::new(at_a_time as usize / 2),
            at_a_time,
        }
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
