//! A journal that alters the entries that it returns.

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{Append, Body, Journal, JournalError, MemoryJournal, Nonce, Record, Slot, Successor};

/// Passes each body that is read through a function, in deliberate violation of the contract.
pub(crate) struct AlteredJournal(pub(crate) MemoryJournal, pub(crate) fn(&Bytes) -> Bytes);

impl Journal for AlteredJournal {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        self.0.append(slot, nonce, body)
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        let records = self.0.read(from, limit);
        let alter = self.1;
        async move {
            let mut records = records.await?;
            for record in &mut records {
                record.body = alter(&record.body);
            }
            Ok(records)
        }
        .boxed()
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.0.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.0.tail()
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
