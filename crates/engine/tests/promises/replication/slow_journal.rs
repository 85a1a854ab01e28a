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
    /// The time of an append or a read.
    request: Duration,
}

impl Default for SlowJournal {
    fn default() -> Self {
        let round_trip = Duration::from_millis(3);
        Self { entries: MemoryJournal::default(), round_trip, request: round_trip }
    }
}

impl SlowJournal {
    /// In a bucket, an append and a read take two round trips each.
    pub(crate) fn bucket(round_trip: Duration) -> Self {
        Self { entries: MemoryJournal::default(), round_trip, request: 2 * round_trip }
    }
}

impl Journal for SlowJournal {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        sleep(self.request).then(move |()| self.entries.append(slot, nonce, body)).boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        sleep(self.request).then(move |()| self.entries.read(from, limit)).boxed()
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
