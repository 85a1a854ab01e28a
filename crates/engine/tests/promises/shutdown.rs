//! Shutdown: accepted requests get a response, later ones are refused, and a dead commit loop is
//! detected.

use std::sync::Arc;
use std::time::Duration;

use engine::{EngineError, Options};
use futures::FutureExt;
use journal::faulty::{AppendFault, Effect, Reported};
use journal::{Faulty, Journal, MemoryJournal};
use state::LeaseId;

use crate::support::{Node, TestJournal, memory, put, reopen};

#[tokio::test(start_paused = true)]
async fn a_stop_answers_everything_accepted() {
    let backend =
        Arc::new(TestJournal { delay: Duration::from_millis(10), ..TestJournal::memory() });
    let options = Options { max_batch_bytes: 300, ..Options::default() };
    let node = Node::start(Arc::<TestJournal>::clone(&backend), options).await;
    let engine = node.engine.clone();
    let mut commits: Vec<_> =
        (0..500).map(|n| engine.commit(put(&format!("k{n}"), "v")).boxed()).collect();
    for commit in &mut commits {
        assert!(commit.as_mut().now_or_never().is_none());
    }
    let inspection = engine.inspect(|state| state.slot());
    let stopped = node.stop();
    let (outcomes, answer, ()) =
        futures::future::join3(futures::future::join_all(commits), inspection, stopped).await;
    assert!(answer.is_ok());
    for outcome in outcomes {
        outcome.unwrap();
    }
    assert_eq!(engine.commit(put("late", "v")).await, Err(EngineError::Stopped));
    assert_eq!(engine.inspect(|_| ()).await, Err(EngineError::Stopped));
    assert_eq!(engine.leases().keep_alive(LeaseId(1)).await, Err(EngineError::Stopped));
    assert_eq!(
        engine.leases().time_to_live(LeaseId(1), true).await.err(),
        Some(EngineError::Stopped)
    );
    assert_eq!(engine.view().revision().0, 501);
}

/// The entry may still become durable; the next start recovers it.
#[tokio::test(start_paused = true)]
async fn a_stop_does_not_wait_for_a_journal_that_does_not_answer() {
    let never = AppendFault { effect: Effect::NotWritten, reported: Reported::Unknown, stall: 0 };
    let script = std::iter::once(AppendFault::NONE).chain(std::iter::repeat_n(never, 10_000));
    let silent = Arc::new(TestJournal::memory());
    let lost = Arc::new(Faulty::scripted(MemoryJournal::default(), script));
    for journal in [Arc::<TestJournal>::clone(&silent) as Arc<dyn Journal>, lost] {
        let node = Node::start(journal, Options::default()).await;
        silent.stuck.send_replace(true);
        let engine = node.engine.clone();
        let mut commit = engine.commit(put("k", "v")).boxed();
        assert!(commit.as_mut().now_or_never().is_none());
        let clock = Arc::clone(&node.clock);
        let time = async {
            loop {
                tokio::time::sleep(Duration::from_millis(100)).await;
                clock.advance(Duration::from_millis(100));
            }
        };
        tokio::select! {
            () = node.stop() => {}
            () = time => {}
            () = tokio::time::sleep(Duration::from_secs(4)) => panic!("the stop is still waiting"),
        }
        assert!(matches!(commit.await, Err(EngineError::Unavailable(_))));
    }
}

/// Requests race with the stop on other threads; each must succeed or fail.
#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn stop_under_load_answers_every_request() {
    for _ in 0..200 {
        let node = Node::start(memory(), Options::default()).await;
        let clients: Vec<_> = (0..4)
            .map(|_| {
                let engine = node.engine.clone();
                tokio::spawn(async move {
                    let mut last = 0;
                    loop {
                        match engine.commit(put("k", "v")).await {
                            Ok(outcome) => last = outcome.revision.0,
                            Err(EngineError::Stopped) => return last,
                            Err(other) => panic!("{other}"),
                        }
                    }
                })
            })
            .collect();
        tokio::time::sleep(Duration::from_micros(300)).await;
        let engine = node.engine.clone();
        tokio::time::timeout(Duration::from_secs(20), node.stop()).await.expect("it stops");
        for client in clients {
            let last = tokio::time::timeout(Duration::from_secs(20), client).await;
            assert!(
                last.expect("every client gets a response").unwrap() <= engine.view().revision().0
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn dead_commit_loop_fails_pending_requests() {
    let backend = Arc::new(TestJournal::memory());
    let node = Node::start(Arc::<TestJournal>::clone(&backend), Options::default()).await;
    backend.stuck.send_replace(true);
    let engine = node.engine.clone();
    let mut commits: Vec<_> = (0..10).map(|_| engine.commit(put("k", "v")).boxed()).collect();
    for commit in &mut commits {
        assert!(commit.as_mut().now_or_never().is_none());
        tokio::task::yield_now().await;
    }
    node.kill().await;
    for outcome in futures::future::join_all(commits).await {
        assert!(matches!(outcome, Err(EngineError::Unavailable(_))), "{outcome:?}");
    }
    assert_eq!(engine.commit(put("k", "v")).await, Err(EngineError::Stopped));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_engines_live_in_one_process() {
    let dirs: Vec<_> = (0..20).map(|_| tempfile::tempdir().unwrap()).collect();
    let nodes = dirs.iter().map(|dir| Node::start(reopen(dir.path()), Options::default()));
    let nodes = futures::future::join_all(nodes).await;
    let work = nodes.iter().enumerate().map(|(n, node)| async move {
        for round in 0..10 {
            node.put("k", &format!("{n}-{round}")).await.unwrap();
        }
    });
    futures::future::join_all(work).await;
    for (n, node) in nodes.into_iter().enumerate() {
        let kv = node.get("k").unwrap();
        assert_eq!((kv.value, kv.version), (format!("{n}-9").into(), 10));
        node.stop().await;
    }
}
