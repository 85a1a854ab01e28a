//! A full journal: writes fail with no partial effect, reads continue, and writes resume when there
//! is space.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engine::{EngineError, Options, WritesRefused};
use futures::FutureExt;
use journal::faulty::{AppendFault, Effect, Reported};
use journal::{Faulty, Journal, MemoryJournal, Successor};
use state::LeaseId;

use crate::support::{Node, TestJournal, memory, put_on, replay, until};

#[tokio::test(start_paused = true)]
async fn a_full_journal_refuses_writes_until_there_is_room() {
    let backend = Arc::new(TestJournal::memory());
    let node = Node::start(Arc::<TestJournal>::clone(&backend), Options::default()).await;
    node.put("a", "1").await.unwrap();
    backend.full.store(true, Ordering::SeqCst);
    for _ in 0..3 {
        assert_eq!(node.put("a", "2").await, Err(EngineError::NoSpace));
        assert_eq!(node.get("a").unwrap().value, "1");
        assert_eq!(node.engine.linearizable_view().await.unwrap().revision().0, 2);
    }
    backend.full.store(false, Ordering::SeqCst);
    assert_eq!(node.put("a", "3").await.unwrap().revision.0, 3);
    let (slot, digest) = node.digest().await;
    assert_eq!(replay(&*backend.inner, slot).await.digest(), digest);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_full_journal_is_reported_until_it_takes_an_entry_or_nobody_has_tried_for_a_while() {
    let backend = Arc::new(TestJournal::memory());
    let node = Node::start(Arc::<TestJournal>::clone(&backend), Options::default()).await;
    let refused = || WritesRefused::of(&node.engine.status());
    let fill = async || {
        backend.full.store(true, Ordering::SeqCst);
        assert_eq!(node.put("a", "1").await, Err(EngineError::NoSpace));
        assert_eq!(refused(), Some(WritesRefused::Journal));
        backend.full.store(false, Ordering::SeqCst);
    };

    fill().await;
    node.put("a", "1").await.unwrap();
    assert_eq!(refused(), None);

    fill().await;
    node.clock.advance(Duration::from_secs(60));
    assert_eq!(refused(), None);
    node.stop().await;
}

/// Several batches are in flight when the journal fills up; all must fail promptly.
#[tokio::test(start_paused = true)]
async fn a_pipeline_that_is_refused_starts_again_at_its_first_slot() {
    let backend = Arc::new(TestJournal::memory());
    let options = Options { max_batch_bytes: 256 << 10, ..Options::default() };
    let node = Node::start(Arc::<TestJournal>::clone(&backend), options).await;
    backend.full.store(true, Ordering::SeqCst);
    let value = "v".repeat(256 << 10);
    let puts: Vec<_> = (0..10).map(|_| node.put("k", &value).boxed()).collect();
    let started = tokio::time::Instant::now();
    for outcome in futures::future::join_all(puts).await {
        assert_eq!(outcome, Err(EngineError::NoSpace));
    }
    assert!(started.elapsed() < Duration::from_secs(1));
    backend.full.store(false, Ordering::SeqCst);
    assert_eq!(node.put("k", "now").await.unwrap().revision.0, 2);
    node.stop().await;
}

/// The first batch is refused and later ones wait for its slot, which an empty entry then fills.
#[tokio::test(start_paused = true)]
async fn empty_entry_fills_a_refused_slot() {
    let refused = AppendFault { effect: Effect::NotWritten, reported: Reported::Refused, stall: 0 };
    let script = [
        AppendFault::NONE,
        refused,
        AppendFault::NONE,
        AppendFault::NONE,
        AppendFault::NONE,
        refused,
    ];
    let journal = Arc::new(Faulty::scripted(MemoryJournal::default(), script));
    let options = Options { max_batch_bytes: 256 << 10, ..Options::default() };
    let node = Node::start(Arc::<Faulty<MemoryJournal>>::clone(&journal), options).await;
    let value = "v".repeat(256 << 10);
    let puts: Vec<_> = (0..8).map(|n| node.put(&format!("k{n}"), &value).boxed()).collect();
    let outcomes = futures::future::join_all(puts).await;
    let succeeded: Vec<_> = outcomes.iter().map(Result::is_ok).collect();
    assert_eq!(succeeded, [false, true, true, true, true, true, true, true]);
    assert!(node.get("k0").is_none(), "the refused put took effect");
    let (slot, digest) = node.digest().await;
    assert_eq!(replay(journal.inner(), slot).await.digest(), digest);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn refused_lease_expiry_is_retried() {
    let backend = Arc::new(TestJournal::memory());
    let node = Node::start(Arc::<TestJournal>::clone(&backend), Options::default()).await;
    node.grant(7, 10).await;
    node.engine.commit(put_on("a", 7)).await.unwrap();
    backend.full.store(true, Ordering::SeqCst);
    node.clock.advance(Duration::from_secs(11));
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(node.get("a").is_some());
    backend.full.store(false, Ordering::SeqCst);
    node.clock.advance(Duration::from_secs(4));
    until("the lease ends", || node.engine.leases().by_expiry().is_empty()).await;
    assert!(node.get("a").is_none());
    assert_eq!(node.engine.leases().keep_alive(LeaseId(7)).await, Ok(0));
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn sealed_journal_stops_the_engine_and_fails_requests() {
    let journal = memory();
    let node = Node::start(Arc::<MemoryJournal>::clone(&journal), Options::default()).await;
    node.put("a", "1").await.unwrap();
    journal.seal(Successor("elsewhere".to_owned())).await.unwrap();
    let puts: Vec<_> = (0..10).map(|_| node.put("a", "2").boxed()).collect();
    for outcome in futures::future::join_all(puts).await {
        assert!(matches!(outcome, Err(EngineError::Unavailable(_))), "{outcome:?}");
    }
    assert_eq!(node.put("a", "3").await, Err(EngineError::Stopped));
    assert_eq!(node.get("a").unwrap().value, "1");
    node.stop().await;
}
