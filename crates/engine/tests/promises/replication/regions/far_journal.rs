//! A member's client of a journal that may be in another region.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{Append, Body, Journal, JournalError, MemoryJournal, Nonce, Record, Slot, Successor};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::atlas::{Atlas, Party};

/// A request that has no answer by then fails.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The way of one process to the journal.
pub(super) struct FarJournal {
    journal: MemoryJournal,
    atlas: Arc<Atlas>,
    member: Party,
    /// Delays that are added to the requests, each in turn.
    pub(super) noise: Mutex<Vec<Duration>>,
    /// A delay that is added to the next ping only.
    pub(super) slow_ping: Mutex<Option<Duration>>,
    requests: AtomicUsize,
    pub(super) appends: AtomicUsize,
}

impl FarJournal {
    pub(super) fn new(journal: &MemoryJournal, atlas: &Arc<Atlas>, member: Party) -> Self {
        Self {
            journal: journal.clone(),
            atlas: Arc::clone(atlas),
            member,
            noise: Mutex::default(),
            slow_ping: Mutex::default(),
            requests: AtomicUsize::default(),
            appends: AtomicUsize::default(),
        }
    }

    /// Carries out `request` half a round trip from now, and answers after the other half.
    fn call<'a, T: Send + 'a>(
        &'a self,
        request: impl Future<Output = Result<T, JournalError>> + Send + 'a,
    ) -> BoxFuture<'a, Result<T, JournalError>> {
        let answer = async move {
            self.atlas.travel(self.member, Party::Journal).await;
            let answer = request.await;
            if let Some(noise) = self.next_noise() {
                sleep(noise).await;
            }
            self.atlas.travel(Party::Journal, self.member).await;
            answer
        };
        let timed_out = |_| Err(JournalError::Unavailable("timed out".to_owned()));
        async move { timeout(REQUEST_TIMEOUT, answer).await.unwrap_or_else(timed_out) }.boxed()
    }

    fn next_noise(&self) -> Option<Duration> {
        let noise = self.noise.lock();
        let turn = self.requests.fetch_add(1, Ordering::Relaxed).checked_rem(noise.len())?;
        Some(noise[turn])
    }
}

impl Journal for FarJournal {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        self.appends.fetch_add(1, Ordering::Relaxed);
        let appended = async move { Ok(self.journal.append(slot, nonce, body).await) };
        self.call(appended).map(|appended| appended.unwrap_or_else(Append::Unknown)).boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        self.call(async move {
            let records = self.journal.read(from, limit).await?;
            let bytes = records.iter().map(|record| record.body.len()).sum();
            self.atlas.count(Party::Journal, self.member, bytes);
            Ok(records)
        })
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.journal.remember(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        self.call(async move { self.journal.tail().await })
    }

    fn ping(&self) -> BoxFuture<'_, Result<Duration, JournalError>> {
        Box::pin(async {
            let began = Instant::now();
            self.tail().await?;
            let delay = self.slow_ping.lock().take();
            if let Some(delay) = delay {
                sleep(delay).await;
            }
            Ok(began.elapsed())
        })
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
