//! Invariant 2: applied ≤ durable ≤ tail at every observable moment.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engine::Options;

use crate::support::{Node, TestJournal, put, reopen, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn applied_never_runs_ahead_of_durable() {
    let dir = tempfile::tempdir().unwrap();
    let backend = Arc::new(TestJournal::over(reopen(dir.path())));
    let node = Node::start(Arc::<TestJournal>::clone(&backend), Options::default()).await;
    let engine = node.engine.clone();
    let seen = Arc::clone(&backend);
    let (shown_last, mut observed) = tokio::sync::watch::channel(0);
    let observer = std::thread::spawn(move || {
        while !engine.stopping() {
            // Read the visible state first: the durable slot can only have grown since.
            let status = engine.status();
            let view = engine.view();
            let committed = seen.committed.load(Ordering::SeqCst);
            let puts = seen.puts.load(Ordering::SeqCst);
            assert!(status.applied <= status.durable);
            assert!(status.durable.0 <= committed, "{} shown, {committed} durable", status.durable);
            let shown = u64::try_from(view.revision().0).unwrap() - 1;
            assert!(shown <= puts, "revision of {shown} puts shown, {puts} durable");
            assert!(shown >= shown_last.send_replace(shown), "the visible revision went backwards");
        }
    });
    let clients = (0..64).map(|client| {
        let engine = node.engine.clone();
        let backend = Arc::clone(&backend);
        tokio::spawn(async move {
            for n in 0..50 {
                let outcome =
                    engine.commit(put(&format!("k{client}"), &n.to_string())).await.unwrap();
                let shown = engine.view().revision();
                assert!(
                    outcome.revision <= shown,
                    "the response arrived before its revision was visible"
                );
                let durable = backend.puts.load(Ordering::SeqCst);
                assert!(u64::try_from(outcome.revision.0).unwrap() - 1 <= durable);
                assert!(engine.status().revision >= outcome.revision);
            }
        })
    });
    for client in futures::future::join_all(clients).await {
        client.unwrap();
    }
    assert_eq!(node.engine.view().revision().0, 1 + 64 * 50);
    observed.wait_for(|shown| *shown == 64 * 50).await.expect("the observer sees the last put");
    node.stop().await;
    observer.join().unwrap();
}

#[tokio::test]
async fn commit_times_record_each_stage() {
    let backend = Arc::new(TestJournal::memory());
    let node = Node::start(Arc::<TestJournal>::clone(&backend), Options::default()).await;
    let second = Duration::from_secs(1);
    node.clock.advance(second);
    backend.stuck.send_replace(true);
    let engine = node.engine.clone();
    let commit = tokio::spawn(async move { engine.commit_timed(put("k", "v")).await });
    until("the append is in flight", || backend.in_flight.load(Ordering::SeqCst) == 1).await;
    node.clock.advance(second * 3);
    backend.stuck.send_replace(false);
    let (outcome, times) = commit.await.unwrap();
    assert_eq!(outcome.unwrap().outcome.revision.0, 2);
    let times = times.expect("it was applied");
    assert_eq!((times.queued, times.sent), (second, second));
    assert_eq!((times.durable, times.applied), (second * 4, second * 4));
    let engine = node.engine.clone();
    node.stop().await;
    let (outcome, times) = engine.commit_timed(put("k", "v")).await;
    assert!(outcome.is_err() && times.is_none());
}
