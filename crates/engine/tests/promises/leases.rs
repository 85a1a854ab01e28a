//! Leases expire on time, as real deletes, and without blocking other requests.

use std::sync::Arc;
use std::time::Duration;

use engine::{EngineError, Options};
use futures::FutureExt;
use journal::MemoryJournal;
use state::{Command, LeaseId, Reply, Revision};
use tokio::time::Instant;

use crate::support::{Node, TestJournal, memory, put_on, until};

#[tokio::test(start_paused = true)]
async fn lease_expiry_is_a_delete_with_its_own_revision() {
    let node = Node::start(memory(), Options::default()).await;
    for lease in [7, 8] {
        node.grant(lease, 10).await;
        node.engine.commit(put_on(&format!("a{lease}"), lease)).await.unwrap();
        node.engine.commit(put_on(&format!("b{lease}"), lease)).await.unwrap();
    }
    assert_eq!(node.engine.view().revision().0, 5);
    node.clock.advance(Duration::from_millis(10_001));
    until("both end", || node.engine.leases().by_expiry().is_empty()).await;
    let view = node.engine.view();
    assert_eq!(view.revision().0, 7, "one revision for each lease");
    let events: Vec<_> = view
        .events(Revision(6))
        .unwrap()
        .map(|event| (event.mod_revision.0, String::from_utf8_lossy(event.key).into_owned()))
        .collect();
    let expected = [(6, "a7"), (6, "b7"), (7, "a8"), (7, "b8")];
    assert_eq!(events, expected.map(|(revision, key)| (revision, key.to_owned())));
    assert_eq!(node.engine.status().leases, 0);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn keep_alive_extends_the_lease() {
    let node = Node::start(memory(), Options::default()).await;
    node.grant(7, 10).await;
    for _ in 0..5 {
        node.clock.advance(Duration::from_secs(9));
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(node.engine.leases().keep_alive(LeaseId(7)).await, Ok(10));
    }
    node.clock.advance(Duration::from_secs(4));
    let status = node.engine.leases().time_to_live(LeaseId(7), true).await.unwrap().unwrap();
    assert_eq!((status.ttl, status.granted_ttl), (6, 10));
    assert!(matches!(status.keys, engine::LeaseKeys::Copied(keys) if keys.is_empty()));
    node.engine.commit(put_on("a", 7)).await.unwrap();
    let status = node.engine.leases().time_to_live(LeaseId(7), true).await.unwrap().unwrap();
    assert!(matches!(status.keys, engine::LeaseKeys::Copied(keys) if keys == ["a"]));
    assert!(node.engine.leases().time_to_live(LeaseId(9), true).await.unwrap().is_none());
    assert_eq!(node.engine.leases().keep_alive(LeaseId(9)).await, Ok(0));
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn keep_alive_of_an_expired_lease_waits_for_the_revoke() {
    let backend = Arc::new(TestJournal::memory());
    let node = Node::start(Arc::<TestJournal>::clone(&backend), Options::default()).await;
    node.grant(7, 10).await;
    backend.stuck.send_replace(true);
    node.clock.advance(Duration::from_secs(11));
    let engine = node.engine.clone();
    let renewal = tokio::spawn(async move { engine.leases().keep_alive(LeaseId(7)).await });
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(!renewal.is_finished());
    backend.stuck.send_replace(false);
    assert_eq!(renewal.await.unwrap(), Ok(0));
    // If the revoke does not become durable, the keep-alive times out.
    node.grant(8, 10).await;
    backend.stuck.send_replace(true);
    node.clock.advance(Duration::from_secs(11));
    assert_eq!(node.engine.leases().keep_alive(LeaseId(8)).await, Err(EngineError::Timeout));
    backend.stuck.send_replace(false);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn restart_resets_leases_to_their_full_ttl() {
    let journal = memory();
    let node = Node::start(Arc::<MemoryJournal>::clone(&journal), Options::default()).await;
    node.grant(7, 100).await;
    node.clock.advance(Duration::from_secs(90));
    node.stop().await;
    let node = Node::start(journal, Options::default()).await;
    node.clock.advance(Duration::from_secs(99));
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(node.engine.leases().by_expiry(), [LeaseId(7)]);
    node.clock.advance(Duration::from_secs(2));
    until("it ends", || node.engine.leases().by_expiry().is_empty()).await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn leases_are_listed_by_expiry() {
    let node = Node::start(memory(), Options::default()).await;
    for (id, ttl) in [(1, 30), (2, 10), (3, 20)] {
        node.grant(id, ttl).await;
    }
    assert_eq!(node.engine.leases().by_expiry(), [LeaseId(2), LeaseId(3), LeaseId(1)]);
    node.clock.advance(Duration::from_secs(5));
    node.engine.leases().keep_alive(LeaseId(2)).await.unwrap();
    node.clock.advance(Duration::from_secs(4));
    node.engine.leases().keep_alive(LeaseId(3)).await.unwrap();
    assert_eq!(node.engine.leases().by_expiry(), [LeaseId(2), LeaseId(3), LeaseId(1)]);
    node.engine.leases().keep_alive(LeaseId(2)).await.unwrap();
    let revoked = node.engine.commit(Command::LeaseRevoke { id: LeaseId(1) }).await.unwrap();
    assert_eq!(revoked.result, Ok(Reply::LeaseRevoke));
    assert_eq!(node.engine.leases().by_expiry(), [LeaseId(2), LeaseId(3)]);
    node.stop().await;
}

/// A second revoke queued during the stall would delete a new lease with the same id.
#[tokio::test(start_paused = true)]
async fn stalled_journal_does_not_expire_a_lease_twice() {
    let backend = Arc::new(TestJournal::memory());
    let node = Node::start(Arc::<TestJournal>::clone(&backend), Options::default()).await;
    node.grant(7, 10).await;
    backend.stuck.send_replace(true);
    node.clock.advance(Duration::from_secs(11));
    for _ in 0..20 {
        node.clock.advance(Duration::from_secs(1));
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
    assert_eq!(node.engine.status().pending, 1);
    let mut grant = node.engine.commit(Command::LeaseGrant { id: LeaseId(7), ttl: 60 }).boxed();
    assert!(grant.as_mut().now_or_never().is_none());
    backend.stuck.send_replace(false);
    assert!(grant.await.unwrap().result.is_ok());
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(node.engine.leases().keep_alive(LeaseId(7)).await, Ok(60));
    node.stop().await;
}

/// Mass expiry shares the journal with other requests. An append takes 1 ms of virtual time.
#[tokio::test(start_paused = true)]
async fn a_mass_expiry_does_not_stop_the_traffic() {
    let backend =
        Arc::new(TestJournal { delay: Duration::from_millis(1), ..TestJournal::memory() });
    let node = Node::start(Arc::<TestJournal>::clone(&backend), Options::default()).await;
    let engine = &node.engine;
    let grants = (1..=10_000).map(|n| async move {
        engine.commit(Command::LeaseGrant { id: LeaseId(n), ttl: 10 }).await?;
        engine.commit(put_on(&format!("k{n}"), n)).await
    });
    for granted in futures::future::join_all(grants).await {
        assert!(granted.unwrap().result.is_ok());
    }
    node.clock.advance(Duration::from_secs(11));
    let mut worst = Duration::ZERO;
    let mut puts = 0;
    while engine.status().leases > 0 {
        let started = Instant::now();
        node.put("traffic", "v").await.unwrap();
        worst = worst.max(started.elapsed());
        puts += 1;
        assert!(puts < 100_000, "leases do not end");
    }
    assert!(puts >= 20, "{puts} puts while 10,000 leases ended");
    assert!(worst < Duration::from_millis(10), "a put took {worst:?}");
    assert_eq!(engine.view().len(), 1);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_suspended_member_ends_no_lease_that_is_renewed_afterwards() {
    let node = Node::start(memory(), Options::default()).await;
    node.grant(7, 5).await;
    node.grant(8, 5).await;

    // Both clocks move, and no task runs meanwhile.
    node.clock.advance(Duration::from_secs(60));
    tokio::time::advance(Duration::from_secs(60)).await;
    assert_eq!(node.engine.leases().keep_alive(LeaseId(7)).await, Ok(5));
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(node.engine.leases().keep_alive(LeaseId(8)).await, Ok(5));

    node.clock.advance(Duration::from_millis(5_001));
    until("both end", || node.engine.leases().by_expiry().is_empty()).await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_revocation_that_waits_for_the_disk_ends_no_other_lease() {
    let backend = Arc::new(TestJournal::memory());
    let node = Node::start(Arc::<TestJournal>::clone(&backend), Options::default()).await;
    node.grant(7, 1).await;
    node.grant(8, 5).await;

    // A client that renews both on one stream would be waiting for the end of the first.
    backend.stuck.send_replace(true);
    for _ in 0..60 {
        node.clock.advance(Duration::from_millis(100));
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    backend.stuck.send_replace(false);

    assert_eq!(node.engine.leases().keep_alive(LeaseId(7)).await, Ok(0));
    assert_eq!(node.engine.leases().keep_alive(LeaseId(8)).await, Ok(5));
    node.stop().await;
}
