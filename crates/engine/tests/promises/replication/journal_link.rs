//! Members whose ways to the journal can be cut or slowed down one by one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{Append, Body, Journal, JournalError, MemoryJournal, Nonce, Record, Slot, Successor};
use parking_lot::Mutex;

use super::cluster::{Cluster, TestMember};
use crate::support::put;

/// The time that requests take.
#[derive(Clone, Copy, Default)]
pub(super) struct Delays {
    pub(super) every_request: Duration,
    pub(super) every_append: Duration,
    pub(super) per_appended_byte: Duration,
}

/// One member's link to the journal.
#[derive(Default)]
pub(super) struct JournalLink {
    journal: MemoryJournal,
    cut: AtomicBool,
    /// The link is cut when the next append has landed, and before its answer.
    pub(super) cuts_after_append: AtomicBool,
    pub(super) delays: Mutex<Delays>,
    pub(super) requests: AtomicUsize,
}

impl JournalLink {
    pub(super) fn new(journal: &MemoryJournal) -> Arc<Self> {
        Arc::new(Self { journal: journal.clone(), ..Self::default() })
    }

    /// Another client of the journal behind this link, which the link does not affect.
    pub(super) fn other_client(&self) -> MemoryJournal {
        self.journal.clone()
    }

    pub(super) fn set_cut(&self, cut: bool) {
        self.cut.store(cut, Ordering::Relaxed);
    }

    /// Runs a request, or fails after a delay while the link is cut.
    fn call<'a, T: Send + 'a>(
        &'a self,
        request: impl Future<Output = Result<T, JournalError>> + Send + 'a,
    ) -> BoxFuture<'a, Result<T, JournalError>> {
        async move {
            self.requests.fetch_add(1, Ordering::Relaxed);
            let delay = self.delays.lock().every_request;
            pass(delay).await;
            if self.cut.load(Ordering::Relaxed) {
                tokio::time::sleep(Duration::from_millis(50)).await;
                return Err(JournalError::Unavailable("cut off".to_owned()));
            }
            request.await
        }
        .boxed()
    }
}

async fn pass(time: Duration) {
    if !time.is_zero() {
        tokio::time::sleep(time).await;
    }
}

impl Journal for JournalLink {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        let appended = async move {
            let delays = *self.delays.lock();
            pass(delays.every_append + delays.per_appended_byte * body.len() as u32).await;
            let outcome = self.journal.append(slot, nonce, body).await;
            if self.cuts_after_append.swap(false, Ordering::Relaxed) {
                self.set_cut(true);
                return Err(JournalError::Unavailable("cut off".to_owned()));
            }
            Ok(outcome)
        };
        self.call(appended).map(|appended| appended.unwrap_or_else(Append::Unknown)).boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        self.call(async move { self.journal.read(from, limit).await })
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.journal.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.call(async move { self.journal.tail().await })
    }

    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        self.call(async move { self.journal.trim(before).await })
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.call(async move { self.journal.seal(successor).await })
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        self.call(async move { self.journal.successor().await })
    }
}

/// Starts three members, each with its own link.
pub(super) async fn three() -> (Cluster, [Arc<JournalLink>; 3], [TestMember; 3]) {
    let journal = MemoryJournal::default();
    let links = [(); 3].map(|()| JournalLink::new(&journal));
    let cluster = Cluster::new(Arc::new(journal));
    let mut all = Vec::new();
    for (n, link) in (1..).zip(&links) {
        all.push(cluster.try_start_on(Arc::<JournalLink>::clone(link), n).await.expect("starts"));
    }
    let all: [TestMember; 3] = all.try_into().ok().expect("three");
    for one in &all {
        one.engine.commit(put("started", "")).await.unwrap();
    }
    (cluster, links, all)
}
