//! Keeps the journal from being trimmed past the archive.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{Append, Body, Journal, JournalError, Nonce, Record, Slot, Successor};
use parking_lot::Mutex;

/// A journal that postpones trims until the archive has the entries. It starts by holding all
/// entries, so a restart or a leader change needs no stored state. The newest archived entry stays
/// too: the next leader finds its timeline by it.
pub struct HeldJournal {
    inner: Arc<dyn Journal>,
    bounds: Mutex<Bounds>,
    last_error: Mutex<Option<String>>,
}

#[derive(Default)]
struct Bounds {
    /// The newest slot that is known to be archived.
    archived: Slot,
    /// The newest trim that has not been carried out in full.
    postponed: Option<Slot>,
}

impl HeldJournal {
    /// Wraps the journal that the engine is going to use.
    #[must_use]
    pub fn new(inner: Arc<dyn Journal>) -> Self {
        Self { inner, bounds: Mutex::default(), last_error: Mutex::default() }
    }

    /// The newest slot that is known to be archived.
    #[must_use]
    pub fn archived(&self) -> Slot {
        self.bounds.lock().archived
    }

    /// The archiver's last failure, unless it has uploaded something since.
    #[must_use]
    pub fn last_error(&self) -> Option<String> {
        self.last_error.lock().clone()
    }

    pub(super) fn set_last_error(&self, error: Option<String>) {
        *self.last_error.lock() = error;
    }

    /// Allows trims of the slots before `archived`.
    pub(super) fn release(&self, archived: Slot) {
        self.bounds.lock().archived = archived;
    }

    /// Carries out the postponed trim once its entries are archived. After an error, the engine's
    /// next trim covers it.
    pub(super) async fn trim_postponed(&self) -> Result<(), JournalError> {
        let due = {
            let Bounds { archived, postponed } = &mut *self.bounds.lock();
            // A trim that would also take the newest archived entry is carried out without it.
            postponed
                .take_if(|before| *before <= archived.next())
                .map(|before| before.min(*archived))
        };
        match due {
            Some(before) => self.inner.trim(before).await,
            None => Ok(()),
        }
    }
}

impl Journal for HeldJournal {
    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        let mut bounds = self.bounds.lock();
        let allowed = before.min(bounds.archived);
        // The engine does not repeat a trim, so the rest is remembered. Without that, an idle store
        // would keep those entries until its next checkpoint.
        bounds.postponed = (allowed < before).then_some(before);
        drop(bounds);

        if allowed > Slot(1) { self.inner.trim(allowed) } else { async { Ok(()) }.boxed() }
    }

    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        self.inner.append(slot, nonce, body)
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        self.inner.read(from, limit)
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.inner.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.inner.tail()
    }

    fn ping(&self) -> BoxFuture<'_, Result<Duration, JournalError>> {
        self.inner.ping()
    }

    fn serve(&self, writers: journal::Writers) {
        self.inner.serve(writers);
    }

    fn gathers_for(&self) -> Option<Duration> {
        self.inner.gathers_for()
    }

    fn start_segment(&self) {
        self.inner.start_segment();
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.inner.seal(successor)
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        self.inner.successor()
    }
}
