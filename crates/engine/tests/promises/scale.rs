//! Scale: many queued inspections do not block writes, and a start handles a million leases.

use std::sync::Arc;
use std::time::Duration;

use engine::Options;
use futures::FutureExt;
use journal::{Journal, MemoryJournal, Nonce, Slot};
use state::{Command, Entry, Epoch, LeaseId, Timestamp};

use crate::support::{Node, memory};

#[tokio::test(start_paused = true)]
async fn inspections_do_not_block_writes() {
    let node = Node::start(memory(), Options::default()).await;
    let engine = node.engine.clone();
    let mut inspections: Vec<_> =
        (0..9_000).map(|_| engine.inspect(|state| state.slot()).boxed()).collect();
    for inspection in &mut inspections {
        assert!(inspection.as_mut().now_or_never().is_none());
    }
    node.put("a", "1").await.unwrap();
    let waiting = inspections.iter_mut().filter_map(|inspection| inspection.now_or_never());
    let answered = waiting.filter(Result::is_ok).count();
    assert!(answered < 9_000, "the put must complete before the last inspection");
    node.stop().await;
}

/// Generous: with quadratic cost, a million leases would take days.
const LIMIT: Duration = Duration::from_secs(600);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_million_leases_do_not_stall_a_start() {
    let journal = Arc::new(MemoryJournal::default());
    for batch in 0..1_000 {
        let id = |n: i64| LeaseId(batch * 1_000 + n);
        let commands = (1..=1_000).map(|n| Command::LeaseGrant { id: id(n), ttl: 60 }).collect();
        let entry = Entry { epoch: Epoch(0), clock: Timestamp(1), commands, origins: Vec::new() };
        let slot = Slot(u64::try_from(batch).unwrap() + 1);
        journal.append(slot, Nonce(u128::from(slot.0)), entry.encode()).await;
    }
    let started = tokio::time::timeout(LIMIT, Node::start(journal, Options::default()));
    let node = started.await.expect("a start in time");
    assert_eq!(node.engine.status().leases, 1_000_000);
    node.put("a", "1").await.unwrap();
    assert_eq!(node.engine.leases().keep_alive(LeaseId(500_000)).await, Ok(60));
    node.stop().await;
}
