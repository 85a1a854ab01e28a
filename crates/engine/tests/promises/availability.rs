//! Reads see acknowledged writes, and background work does not block requests. No time is measured:
//! the tests assert that requests complete while that work is unfinished.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use engine::Options;
use state::{Command, Revision};

use crate::support::{Node, TestJournal, memory, put, until};

/// The view is chosen when the read runs, not when its future is created.
#[tokio::test(start_paused = true)]
async fn a_paused_reader_sees_what_was_acknowledged_meanwhile() {
    let node = Node::start(memory(), Options::default()).await;
    node.put("a", "1").await.unwrap();
    let paused = node.engine.linearizable_view();
    let acknowledged = node.put("a", "2").await.unwrap().revision;
    tokio::time::sleep(Duration::from_secs(3600)).await;
    let view = paused.await.unwrap();
    assert!(view.revision() >= acknowledged);
    assert_eq!(view.get(b"a").unwrap().value, b"2");
    node.stop().await;
}

/// A read on any thread sees a write that was acknowledged before it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn read_after_write_sees_the_write() {
    let node = Node::start(memory(), Options::default()).await;
    let clients = (0..8).map(|client| {
        let engine = node.engine.clone();
        tokio::spawn(async move {
            for n in 0..500 {
                let key = format!("k{client}");
                let value = n.to_string();
                let answered = engine.commit(put(&key, &value)).await.unwrap().revision;
                let view = engine.linearizable_view().await.unwrap();
                assert!(view.revision() >= answered, "{} < {answered}", view.revision());
                assert_eq!(view.get(key.as_bytes()).unwrap().value, value.as_bytes());
            }
        })
    });
    for client in futures::future::join_all(clients).await {
        client.unwrap();
    }
    node.stop().await;
}

/// Compaction runs in steps, with puts in between.
#[tokio::test(start_paused = true)]
async fn puts_are_answered_in_the_middle_of_a_compaction() {
    let node = Node::start(memory(), Options { quota: None, ..Options::default() }).await;
    for round in 0..100 {
        let puts = (0..1_000).map(|n| node.engine.commit(put(&format!("k{n}"), "v")));
        let outcomes = futures::future::join_all(puts).await;
        assert!(outcomes.iter().all(Result::is_ok), "round {round}");
    }
    let revision = node.engine.view().revision();
    node.engine.commit(Command::Compact { revision }).await.unwrap().result.unwrap();
    // The compaction is in effect, but nearly all of its work remains.
    assert_eq!(node.engine.view().compact_revision(), revision);
    for n in 0..10 {
        node.put("beside", &n.to_string()).await.unwrap();
    }
    let unfinished = node.engine.inspect(state::State::needs_maintenance).await.unwrap();
    assert!(unfinished, "ten puts did not wait for 100,000 dead versions");
    node.engine.wait_for_compaction().await.unwrap();
    assert_eq!(node.engine.view().len(), 1_001);
    assert_eq!(node.engine.view().revision(), Revision(revision.0 + 10));
    node.stop().await;
}

/// Puts continue however long a checkpoint takes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn puts_are_answered_in_the_middle_of_a_checkpoint() {
    let dir = tempfile::tempdir().unwrap();
    let gate = Arc::new((Mutex::new(false), Condvar::new()));
    let began = Arc::new(AtomicBool::new(false));
    let held = Arc::clone(&gate);
    let seen = Arc::clone(&began);
    // The checkpoint thread ends by trimming the journal; block it there.
    let on_trim = Box::new(move |_| {
        seen.store(true, Ordering::SeqCst);
        let open = held.0.lock().unwrap();
        let limit = Duration::from_secs(120);
        drop(held.1.wait_timeout_while(open, limit, |open| !*open).unwrap());
    });
    let backend = Arc::new(TestJournal { on_trim, ..TestJournal::memory() });
    let options = Options { checkpoint_after: 4 << 10, ..Options::default() };
    let node = Node::try_start(backend, Some(dir.path().into()), options).await.unwrap();
    let value = "v".repeat(100);
    for _ in 0..100 {
        node.put("k", &value).await.unwrap();
    }
    until("a checkpoint is in progress", || began.load(Ordering::SeqCst)).await;
    for n in 0..500 {
        let answered = tokio::time::timeout(Duration::from_secs(30), node.put("k", &value)).await;
        answered.unwrap_or_else(|_| panic!("put {n} waits for the checkpoint")).unwrap();
    }
    assert_eq!(node.engine.status().checkpoint.0, 0, "it is still being written");
    *gate.0.lock().unwrap() = true;
    gate.1.notify_all();
    until("the checkpoint finishes", || node.engine.status().checkpoint.0 > 0).await;
    node.stop().await;
}
