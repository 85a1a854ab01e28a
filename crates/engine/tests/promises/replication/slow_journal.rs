//! A journal with the latency of a database, so that the leader is always a round trip ahead of a
//! joining member.

use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{Append, Body, Journal, JournalError, MemoryJournal, Nonce, Record, Slot, Successor};
use tokio::time::sleep;

pub(crate) struct SlowJournal {
    entries: MemoryJournal,
    round_trip: Duration,
    /// The time until an append or a read takes effect.
    way_there: Duration,
    /// The time from then until its response.
    way_back: Duration,
}

impl Default for SlowJournal {
    fn default() -> Self {
        let round_trip = Duration::from_millis(3);
        Self { way_there: round_trip, way_back: Duration::ZERO, ..Self::database(round_trip) }
    }
}

impl SlowJournal {
    /// In a database, an append and a read take one round trip each.
    pub(crate) fn database(round_trip: Duration) -> Self {
        let way = round_trip / 2;
        Self { entries: MemoryJournal::default(), round_trip, way_there: way, way_back: way }
    }

    /// In a bucket, an append and a read take two round trips each.
    pub(crate) fn bucket(round_trip: Duration) -> Self {
        Self { way_there: round_trip * 3 / 2, ..Self::database(round_trip) }
    }

    /// The time of an append or a read.
    pub(crate) fn request_time(&self) -> Duration {
        self.way_there + self.way_back
    }

    async fn request<T, F: Future<Output = T>>(&self, effect: impl FnOnce() -> F) -> T {
        sleep(self.way_there).await;
        let response = effect().await;
        if !self.way_back.is_zero() {
            sleep(self.way_back).await;
        }
        response
    }
}

impl Journal for SlowJournal {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        self.request(move || self.entries.append(slot, nonce, body)).boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        self.request(move || self.entries.read(from, limit)).boxed()
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.entries.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        sleep(self.round_trip).then(move |()| self.entries.tail()).boxed()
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
