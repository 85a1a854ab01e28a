//! A journal with the latency of a database, so that the leader is always a round trip ahead of a
//! joining member.

use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{Append, Body, Journal, JournalError, MemoryJournal, Nonce, Record, Slot, Successor};
use tokio::time::sleep;

const ROUND_TRIP: Duration = Duration::from_millis(3);

#[derive(Default)]
pub(crate) struct SlowJournal(MemoryJournal);

impl Journal for SlowJournal {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        sleep(ROUND_TRIP).then(move |()| self.0.append(slot, nonce, body)).boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        sleep(ROUND_TRIP).then(move |()| self.0.read(from, limit)).boxed()
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.0.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        sleep(ROUND_TRIP).then(move |()| self.0.tail()).boxed()
    }

    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        self.0.trim(before)
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.0.seal(successor)
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        self.0.successor()
    }
}
