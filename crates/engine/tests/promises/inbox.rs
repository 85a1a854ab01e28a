//! Invariant 8 on the commit path: accepted and uncommitted requests are bounded, wherever they
//! wait.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engine::{EngineError, Options};
use futures::FutureExt;

use crate::support::{Node, TestJournal, put, until};

#[tokio::test(start_paused = true)]
async fn the_inbox_is_bounded() {
    let backend = Arc::new(TestJournal::memory());
    let request_timeout = Duration::from_secs(3600);
    let options = Options { max_waiting: 100, request_timeout, ..Options::default() };
    let node = Node::start(Arc::<TestJournal>::clone(&backend), options).await;
    backend.stuck.send_replace(true);
    let mut accepted = Vec::new();
    let mut refused = 0;
    for n in 0..400 {
        let mut commit = node.engine.commit(put(&format!("k{n}"), "v")).boxed();
        match commit.as_mut().now_or_never() {
            None => accepted.push(commit),
            Some(Err(EngineError::TooManyRequests)) => refused += 1,
            Some(other) => panic!("{other:?}"),
        }
        // Moving requests from the inbox to the commit loop must not free capacity.
        tokio::task::yield_now().await;
    }
    assert_eq!((accepted.len(), refused), (100, 300));
    assert!(node.engine.status().pending <= 101);
    backend.stuck.send_replace(false);
    for commit in accepted {
        commit.await.unwrap();
    }
    // The full capacity is available again.
    tokio::time::sleep(Duration::from_millis(1)).await;
    let again: Vec<_> =
        (0..100).map(|n| node.put(if n == 0 { "x" } else { "y" }, "v").boxed()).collect();
    for commit in futures::future::join_all(again).await {
        commit.unwrap();
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_inbox_is_bounded_in_bytes() {
    let backend = Arc::new(TestJournal::memory());
    let options = Options { max_waiting_bytes: 10_000, ..Options::default() };
    let node = Node::start(Arc::<TestJournal>::clone(&backend), options).await;
    backend.stuck.send_replace(true);
    let value = "v".repeat(900);
    let mut accepted = Vec::new();
    for _ in 0..40 {
        let mut commit = node.put("k", &value).boxed();
        if commit.as_mut().now_or_never().is_none() {
            accepted.push(commit);
        }
        tokio::task::yield_now().await;
    }
    assert_eq!(accepted.len(), 10);
    backend.stuck.send_replace(false);
    for commit in accepted {
        commit.await.unwrap();
    }
    // A single request may exceed the limit.
    node.put("k", &"v".repeat(20_000)).await.unwrap();
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn waiting_requests_time_out_and_keep_their_order() {
    let backend = Arc::new(TestJournal::memory());
    let node = Node::start(Arc::<TestJournal>::clone(&backend), Options::default()).await;
    backend.stuck.send_replace(true);
    let appended = node.put("k", "offered").boxed();
    let mut appended = appended;
    let mut queued = node.put("k", "waits").boxed();
    assert!(appended.as_mut().now_or_never().is_none());
    until("the append is in flight", || backend.in_flight.load(Ordering::SeqCst) == 1).await;
    assert!(queued.as_mut().now_or_never().is_none());
    node.clock.advance(Duration::from_secs(8));
    assert_eq!(appended.await, Err(EngineError::Timeout));
    assert_eq!(queued.await, Err(EngineError::Timeout), "queued requests time out too");
    let mut late = node.put("k", "late").boxed();
    assert!(late.as_mut().now_or_never().is_none());
    backend.stuck.send_replace(false);
    let outcome = late.await.unwrap();
    // The appended put took effect; the queued one was dropped.
    assert_eq!(outcome.revision.0, 3);
    assert_eq!(node.get("k").unwrap().value, "late");
    assert_eq!(node.engine.status().pending, 0);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_dropped_request_leaves_nothing_behind() {
    let backend = Arc::new(TestJournal::memory());
    let options = Options { max_waiting: 50, ..Options::default() };
    let node = Node::start(Arc::<TestJournal>::clone(&backend), options).await;
    backend.stuck.send_replace(true);
    let mut first = node.put("first", "v").boxed();
    assert!(first.as_mut().now_or_never().is_none());
    until("the append is in flight", || backend.in_flight.load(Ordering::SeqCst) == 1).await;
    for n in 0..49 {
        let mut cancelled = node.put(&format!("gone{n}"), "v").boxed();
        assert!(cancelled.as_mut().now_or_never().is_none());
    }
    backend.stuck.send_replace(false);
    first.await.unwrap();
    tokio::time::sleep(Duration::from_millis(1)).await;
    assert_eq!(node.engine.status().pending, 0);
    assert_eq!(node.engine.view().revision().0, 2, "cancelled requests must not be committed");
    let many: Vec<_> = (0..50).map(|_| node.put("k", "v").boxed()).collect();
    for commit in futures::future::join_all(many).await {
        commit.unwrap();
    }
    node.stop().await;
}

/// The next batch is filled and appended while one becomes durable.
#[tokio::test(start_paused = true)]
async fn batches_overlap_and_keep_their_order() {
    let backend =
        Arc::new(TestJournal { delay: Duration::from_millis(100), ..TestJournal::memory() });
    let options = Options { max_batch_bytes: 256 << 10, ..Options::default() };
    let node = Node::start(Arc::<TestJournal>::clone(&backend), options).await;
    let value = "v".repeat(256 << 10);
    let started = tokio::time::Instant::now();
    let puts: Vec<_> = (0..20).map(|n| node.put("k", &format!("{n}{value}")).boxed()).collect();
    let outcomes = futures::future::join_all(puts).await;
    let took = started.elapsed();
    for (n, outcome) in outcomes.into_iter().enumerate() {
        assert_eq!(outcome.unwrap().revision.0, 2 + n as i64, "submission order");
    }
    assert_eq!(backend.max_in_flight.load(Ordering::SeqCst), 4, "the pipeline depth");
    assert!(took < Duration::from_millis(700), "20 batches of 100 ms, 4 at once: {took:?}");
    node.stop().await;
}
