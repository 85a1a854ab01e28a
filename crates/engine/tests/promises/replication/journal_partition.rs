//! A leader that reaches its peers but not the journal.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use engine::replication::Role;
use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{Append, Body, Journal, JournalError, MemoryJournal, Nonce, Record, Slot, Successor};
use state::MemberId;
use tokio::time::Instant;

use super::cluster::{Cluster, TestMember, assert_agree};
use crate::support::put;

/// One member's link to the journal.
struct JournalLink {
    journal: MemoryJournal,
    cut: AtomicBool,
}

impl JournalLink {
    fn new(journal: &MemoryJournal) -> Arc<Self> {
        Arc::new(Self { journal: journal.clone(), cut: AtomicBool::new(false) })
    }

    fn set_cut(&self, cut: bool) {
        self.cut.store(cut, Ordering::Relaxed);
    }

    /// Runs a request, or fails after a delay while the link is cut.
    fn call<'a, T: Send + 'a>(
        &'a self,
        request: impl Future<Output = Result<T, JournalError>> + Send + 'a,
    ) -> BoxFuture<'a, Result<T, JournalError>> {
        async move {
            if self.cut.load(Ordering::Relaxed) {
                tokio::time::sleep(Duration::from_millis(50)).await;
                return Err(JournalError::Unavailable("cut off".to_owned()));
            }
            request.await
        }
        .boxed()
    }
}

impl Journal for JournalLink {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        let appended = async move { Ok(self.journal.append(slot, nonce, body).await) };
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
async fn three() -> (Cluster, [Arc<JournalLink>; 3], [TestMember; 3]) {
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

#[tokio::test(start_paused = true)]
async fn leader_partitioned_from_the_journal_is_replaced() {
    let (_cluster, links, [first, second, third]) = three().await;
    assert_eq!(first.engine.cluster().role(), Role::Leader);
    links[0].set_cut(true);
    let began = Instant::now();
    second.engine.commit(put("meanwhile", "")).await.unwrap();
    third.engine.commit(put("meanwhile", "")).await.unwrap();
    assert!(began.elapsed() < Duration::from_secs(4), "{:?}", began.elapsed());
    assert_ne!(second.engine.status().leader, MemberId(1));
    links[0].set_cut(false);
    first.engine.commit(put("back", "")).await.unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(first.engine.cluster().role(), Role::Follower);
    assert_agree(&[&first, &second, &third]).await;
}

#[tokio::test(start_paused = true)]
async fn journal_outage_causes_no_election() {
    let (_cluster, links, [first, second, third]) = three().await;
    let epoch = first.engine.epoch();
    links.iter().for_each(|link| link.set_cut(true));
    let engine = second.engine.clone();
    let pending = tokio::spawn(async move { engine.commit(put("meanwhile", "")).await });
    tokio::time::sleep(Duration::from_secs(6)).await;
    links.iter().for_each(|link| link.set_cut(false));
    pending.await.unwrap().unwrap();
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert_eq!(second.engine.epoch(), epoch, "the leader must not change");
    assert_agree(&[&first, &second, &third]).await;
}
