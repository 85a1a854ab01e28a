//! Two engines compete for one journal: each acknowledged write is applied once, and both agree.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engine::Options;
use journal::faulty::Odds;
use journal::{Append, Faulty, Journal, MemoryJournal, Nonce};
use state::{Command, Entry, LeaseId, Timestamp};

use crate::support::{Node, TestJournal, memory, put, put_on, replay, until};

/// Both write to their own keys at once and claim the journal from each other as they go.
async fn contend(journal: Arc<dyn Journal>, puts: i64) -> (Node, Node) {
    let options = Options { max_batch_bytes: 200, ..Options::default() };
    let first = Node::start(Arc::clone(&journal), options.clone()).await;
    let second = Node::start(Arc::clone(&journal), options).await;
    let clients = [&first, &second].into_iter().enumerate().flat_map(|(side, node)| {
        (0..4).map(move |client| {
            let engine = node.engine.clone();
            tokio::spawn(async move {
                let key = format!("side{side}client{client}");
                for n in 0..puts {
                    let outcome =
                        engine.commit_for_response(put(&key, &n.to_string())).await.unwrap();
                    assert_eq!(
                        crate::support::replaced_version(&outcome),
                        n,
                        "each takes effect once"
                    );
                    tokio::time::sleep(Duration::from_micros(100)).await;
                }
            })
        })
    });
    for client in futures::future::join_all(clients).await {
        client.unwrap();
    }
    (first, second)
}

async fn assert_agree(journal: &dyn Journal, first: Node, second: Node, puts: i64) {
    // A write makes each engine apply all earlier entries.
    second.put("last", "second").await.unwrap();
    first.put("last", "first").await.unwrap();
    for node in [first, second] {
        let (slot, digest) = node.digest().await;
        assert_eq!(replay(journal, slot).await.digest(), digest);
        let view = node.engine.view();
        for (side, client) in (0..2).flat_map(|side| (0..4).map(move |client| (side, client))) {
            let key = format!("side{side}client{client}");
            assert_eq!(view.get(key.as_bytes()).unwrap().version, puts);
        }
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn two_engines_over_one_journal_agree() {
    let journal = memory();
    let (first, second) = contend(Arc::<MemoryJournal>::clone(&journal), 100).await;
    assert!(first.engine.status().epoch.0 > 2, "leadership must have changed");
    assert_agree(&*journal, first, second, 100).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn two_engines_on_two_threads_agree() {
    let journal = memory();
    let (first, second) = contend(Arc::<MemoryJournal>::clone(&journal), 100).await;
    assert_agree(&*journal, first, second, 100).await;
}

#[tokio::test(start_paused = true)]
async fn two_engines_over_a_faulty_journal_agree() {
    for seed in 0..6 {
        // No append faults, because refusals would reach the clients. The engines must hide all
        // others.
        let odds = Odds { append: 0, other: 300, stall: 3 };
        let journal = Arc::new(Faulty::seeded(MemoryJournal::default(), seed, odds));
        let (first, second) = contend(Arc::<Faulty<MemoryJournal>>::clone(&journal), 20).await;
        journal.heal();
        assert_agree(journal.inner(), first, second, 20).await;
    }
}

#[tokio::test(start_paused = true)]
async fn stale_leader_expires_no_lease() {
    let journal = memory();
    let old = Node::start(Arc::<MemoryJournal>::clone(&journal), Options::default()).await;
    old.grant(7, 10).await;
    old.engine.commit(put_on("a", 7)).await.unwrap();
    let new = Node::start(Arc::<MemoryJournal>::clone(&journal), Options::default()).await;
    // The lease is due on the old leader, while the new one has just reset its TTL.
    old.clock.advance(Duration::from_secs(11));
    until("the old leader sees the new epoch", || old.engine.status().epoch.0 == 2).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(new.engine.leases().keep_alive(LeaseId(7)).await, Ok(10));
    new.put("b", "1").await.unwrap();
    assert!(new.get("a").is_some());
    assert_eq!(new.engine.status().epoch.0, 2, "an expiry must not cause a claim");
    // When the old leader takes over again, the lease gets its full TTL.
    old.put("c", "1").await.unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(old.get("a").is_some());
    old.clock.advance(Duration::from_secs(11));
    until("the lease ends", || old.get("a").is_none()).await;
    old.stop().await;
    new.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_member_that_loses_a_slot_and_then_its_database_waits_for_the_database() {
    let inner = memory();
    let backend = Arc::new(TestJournal::over(Arc::<MemoryJournal>::clone(&inner)));
    let old = Node::start(Arc::<TestJournal>::clone(&backend), Options::default()).await;
    backend.unreadable.store(true, Ordering::SeqCst);
    let new = Node::start(inner, Options::default()).await;
    new.put("a", "1").await.unwrap();

    let engine = old.engine.clone();
    let waiting = tokio::spawn(async move { engine.commit(put("b", "1")).await });
    tokio::time::sleep(Duration::from_mins(10)).await;
    assert_eq!(old.engine.status().stop_reason, None);

    backend.unreadable.store(false, Ordering::SeqCst);
    assert!(waiting.await.unwrap().unwrap().result.is_ok());
    assert!(old.get("a").is_some());
    assert_eq!(old.get("b").unwrap().version, 1);
    old.stop().await;
    new.stop().await;
}

/// If another member commits a renewal in this leader's epoch, no expiry that was decided without
/// it may follow.
#[tokio::test(start_paused = true)]
async fn committed_renewal_cancels_an_expiry_in_flight() {
    let inner = memory();
    let backend = Arc::new(TestJournal::over(Arc::<MemoryJournal>::clone(&inner)));
    let options = Options { request_timeout: Duration::from_secs(60), ..Options::default() };
    let node = Node::start(Arc::<TestJournal>::clone(&backend), options).await;
    node.grant(7, 10).await;
    node.engine.commit(put_on("a", 7)).await.unwrap();
    let slot = inner.tail().await.unwrap();
    backend.unwritten.store(true, Ordering::SeqCst);
    backend.stuck.send_replace(true);
    let large = "v".repeat(600 << 10);
    let small = put("small", "v");
    let large = put("large", &large);
    let engine = node.engine.clone();
    let first = tokio::spawn(async move { engine.commit(small).await });
    until("the append is in flight", || backend.in_flight.load(Ordering::SeqCst) == 1).await;
    // The lease becomes due, and a large batch is appended without waiting for the one in flight.
    node.clock.advance(Duration::from_secs(11));
    tokio::time::sleep(Duration::from_secs(1)).await;
    let engine = node.engine.clone();
    let second = tokio::spawn(async move { engine.commit(large).await });
    tokio::time::sleep(Duration::from_secs(1)).await;
    let epoch = node.engine.status().epoch;
    let commands = vec![Command::LeaseRenew { ids: vec![LeaseId(7)] }];
    let renewal = Entry { epoch, clock: Timestamp(0), commands, origins: Vec::new() };
    let committed = inner.append(slot, Nonce(77), renewal.encode()).await;
    assert!(matches!(committed, Append::Committed), "the renewal takes the slot");
    backend.stuck.send_replace(false);
    for put in [first, second] {
        assert!(put.await.unwrap().unwrap().result.is_ok());
    }
    node.clock.advance(Duration::from_secs(9));
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(node.get("a").is_some(), "it was renewed nine seconds ago");
    assert_eq!(node.engine.leases().keep_alive(LeaseId(7)).await, Ok(10));
    node.clock.advance(Duration::from_secs(11));
    until("the lease ends", || node.get("a").is_none()).await;
    node.stop().await;
}
