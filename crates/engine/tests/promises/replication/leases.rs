//! Leases in a cluster, where only the leader tracks their deadlines.

use std::sync::Arc;
use std::time::Duration;

use engine::replication::Role;
use journal::MemoryJournal;
use state::{Command, LeaseId, MemberId};

use super::cluster::{Cluster, TestMember};
use super::pausable_journal::PausableJournal;
use crate::support::{get, put_on};

async fn grant(at: &TestMember, id: i64, ttl: i64) {
    at.engine.commit(Command::LeaseGrant { id: LeaseId(id), ttl }).await.unwrap().result.unwrap();
}

#[tokio::test(start_paused = true)]
async fn any_member_serves_keep_alive_and_time_to_live() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    grant(&third, 7, 10).await;
    third.engine.commit(put_on("key", 7)).await.unwrap();
    for _ in 0..6 {
        tokio::time::sleep(Duration::from_secs(4)).await;
        assert_eq!(second.engine.leases().keep_alive(LeaseId(7)).await, Ok(10));
    }
    tokio::time::sleep(Duration::from_secs(3)).await;
    let found = third.engine.leases().time_to_live(LeaseId(7), true).await.unwrap().unwrap();
    assert!((6..=7).contains(&found.ttl), "{found:?}");
    assert!(matches!(found.keys, engine::LeaseKeys::Copied(keys) if keys == ["key"]));
    assert_eq!(third.engine.leases().list().await, [LeaseId(7)]);
    assert_eq!(
        second.engine.leases().keep_alive(LeaseId(8)).await,
        Ok(0),
        "there is no such lease"
    );
    tokio::time::sleep(Duration::from_secs(12)).await;
    for one in [&first, &second, &third] {
        one.engine.linearizable_view().await.unwrap();
        assert_eq!(get(&one.engine, "key"), None, "the lease has expired on every member");
    }
}

#[tokio::test(start_paused = true)]
async fn leader_change_resets_leases_to_their_full_ttl() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    grant(&first, 7, 10).await;
    tokio::time::sleep(Duration::from_secs(8)).await;
    first.kill().await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    let found = second.engine.leases().time_to_live(LeaseId(7), false).await.unwrap().unwrap();
    assert!((4..=7).contains(&found.ttl), "{found:?}");
    assert_eq!(third.engine.leases().keep_alive(LeaseId(7)).await, Ok(10));
}

#[tokio::test(start_paused = true)]
async fn detached_member_renews_through_the_journal() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    grant(&first, 7, 5).await;
    for other in [2, 3] {
        cluster.network.cut(MemberId(1), MemberId(other), true);
    }
    for n in 0..20 {
        tokio::time::sleep(Duration::from_secs(2)).await;
        // Keep the leader active, so that the detached member does not take over.
        second.engine.commit(crate::support::put("key", &n.to_string())).await.unwrap();
        let renewed = first.engine.leases().keep_alive(LeaseId(7)).await;
        assert_eq!(renewed, Ok(5), "round {n}");
    }
    drop(third);
}

#[tokio::test(start_paused = true)]
async fn lagging_member_finds_a_newly_granted_lease() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    cluster.network.cut(MemberId(1), MemberId(3), true);
    tokio::time::sleep(Duration::from_millis(10)).await;
    for id in 1..20 {
        grant(&first, id, 10).await;
        let found = third.engine.leases().time_to_live(LeaseId(id), false).await.unwrap();
        assert!(found.is_some(), "lease {id}");
    }
    drop(second);
}

#[tokio::test(start_paused = true)]
async fn leader_renews_a_lease_granted_by_a_detached_member() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    cluster.network.cut(MemberId(1), MemberId(3), true);
    let roles = || (first.engine.cluster().role(), third.engine.cluster().role());
    for n in 0..100 {
        tokio::time::sleep(Duration::from_millis(50)).await;
        second.engine.commit(crate::support::put("key", &n.to_string())).await.unwrap();
    }
    assert_eq!(roles(), (Role::Detached, Role::Leader));
    for id in 1..20 {
        grant(&first, id, 10).await;
        assert_eq!(third.engine.leases().keep_alive(LeaseId(id)).await, Ok(10), "lease {id}");
    }
    let pairs = [(&third, &first), (&first, &third), (&first, &second)];
    for (id, (granter, lister)) in (20..50).zip(pairs.into_iter().cycle()) {
        grant(granter, id, 10).await;
        assert!(lister.engine.leases().list().await.contains(&LeaseId(id)), "lease {id}");
    }
}

#[tokio::test(start_paused = true)]
async fn renewal_by_a_stale_leader_counts() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    grant(&first, 7, 10).await;
    for other in [2, 3] {
        cluster.network.cut(MemberId(1), MemberId(other), true);
    }
    while second.engine.cluster().role() != Role::Leader {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert_eq!(first.engine.cluster().role(), Role::Leader, "the old leader is stale");
    assert_eq!(first.engine.leases().keep_alive(LeaseId(7)).await, Ok(10));
    tokio::time::sleep(Duration::from_millis(9_900)).await;
    let found = third.engine.leases().time_to_live(LeaseId(7), false).await.unwrap();
    assert!(found.is_some(), "the renewal must give the full TTL");
}

#[tokio::test(start_paused = true)]
async fn a_detached_member_tells_the_time_of_a_lease_that_is_renewed_at_the_leader() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, _second, third] = cluster.three().await;
    cluster.network.cut(MemberId(1), MemberId(3), true);
    tokio::time::sleep(Duration::from_secs(5)).await;

    grant(&third, 7, 60).await;
    for _ in 0..2 {
        tokio::time::sleep(Duration::from_millis(20_500)).await;
        let lease = first.engine.leases().time_to_live(LeaseId(7), false).await.unwrap();
        assert_eq!(lease.unwrap().ttl, 39);
        assert_eq!(first.engine.cluster().role(), Role::Detached);
        assert_eq!(third.engine.leases().keep_alive(LeaseId(7)).await, Ok(60));
    }
}

#[tokio::test(start_paused = true)]
async fn the_time_of_a_lease_includes_the_renewal_that_a_detached_member_has_just_made() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    cluster.network.cut(MemberId(1), MemberId(3), true);
    tokio::time::sleep(Duration::from_secs(5)).await;

    grant(&third, 7, 60).await;
    for asked in [&second, &third] {
        tokio::time::sleep(Duration::from_millis(20_510)).await;
        assert_eq!(first.engine.cluster().role(), Role::Detached);
        assert_eq!(first.engine.leases().keep_alive(LeaseId(7)).await, Ok(60));

        let lease = asked.engine.leases().time_to_live(LeaseId(7), false).await.unwrap();
        assert!(lease.as_ref().is_some_and(|it| it.ttl >= 59), "{lease:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_time_of_a_lease_does_not_count_the_outage_for_which_the_call_has_waited() {
    let inner: Arc<dyn journal::Journal> = Arc::new(MemoryJournal::default());
    let journal = Arc::new(PausableJournal::over(&inner));
    let cluster = Cluster::new(journal.clone());
    let [first, _second, _third] = cluster.three().await;
    grant(&first, 7, 14).await;

    journal.paused.send_replace(true);
    let back = async {
        tokio::time::sleep(Duration::from_millis(5_100)).await;
        journal.paused.send_replace(false);
    };
    let (lease, ()) = tokio::join!(first.engine.leases().time_to_live(LeaseId(7), false), back);
    let ttl = lease.unwrap().unwrap().ttl;
    assert!((12..=14).contains(&ttl), "{ttl}");
}
