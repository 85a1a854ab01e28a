//! A journal whose calls block while it is paused, as if its process were suspended.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{Append, Body, Journal, JournalError, Nonce, Record, Slot, Successor};
use tokio::sync::watch;

pub(crate) struct PausableJournal {
    pub(crate) inner: Arc<dyn Journal>,
    pub(crate) paused: watch::Sender<bool>,
}

impl PausableJournal {
    pub(crate) fn over(inner: &Arc<dyn Journal>) -> Self {
        Self { inner: Arc::clone(inner), paused: watch::channel(false).0 }
    }

    async fn resumed(&self) {
        drop(self.paused.subscribe().wait_for(|paused| !paused).await);
    }
}

impl Journal for PausableJournal {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        async move {
            self.resumed().await;
            self.inner.append(slot, nonce, body).await
        }
        .boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        async move {
            self.resumed().await;
            self.inner.read(from, limit).await
        }
        .boxed()
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.inner.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        async move {
            self.resumed().await;
            self.inner.tail().await
        }
        .boxed()
    }

    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        self.inner.trim(before)
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.inner.seal(successor)
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        self.inner.successor()
    }
}
