//! A journal that takes as many round trips as the client of a distant PostgreSQL does.

use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{Append, Body, Journal, JournalError, MemoryJournal, Nonce, Record, Slot, Successor};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;

pub(crate) struct DistantDatabase {
    entries: MemoryJournal,
    round_trip: Duration,
    random: Mutex<StdRng>,
}

impl DistantDatabase {
    pub(crate) fn new(round_trip: Duration, seed: u64) -> Self {
        let random = Mutex::new(StdRng::seed_from_u64(seed));
        Self { entries: MemoryJournal::default(), round_trip, random }
    }

    async fn request<T, F: Future<Output = T>>(&self, effect: impl FnOnce() -> F) -> T {
        sleep(self.round_trip / 2).await;
        let response = effect().await;
        sleep(self.round_trip / 2).await;
        response
    }

    /// A member's reads go one after the other, so every other one waits for the one before it.
    async fn queue(&self) {
        let share = self.random.lock().random_range(-1.0..1.0_f64).max(0.0);
        sleep(self.round_trip.mul_f64(share)).await;
    }
}

impl Journal for DistantDatabase {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        async move {
            let outcome = self.request(|| self.entries.append(slot, nonce, body)).await;
            // Only a read tells whose entry has the slot.
            if matches!(outcome, Append::Lost) {
                self.queue().await;
                sleep(self.round_trip).await;
            }
            outcome
        }
        .boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        async move {
            self.queue().await;
            self.request(|| self.entries.read(from, limit)).await
        }
        .boxed()
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.entries.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.request(|| self.entries.tail()).boxed()
    }

    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        self.entries.trim(before)
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.entries.seal(successor)
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        self.entries.successor()
    }
}
