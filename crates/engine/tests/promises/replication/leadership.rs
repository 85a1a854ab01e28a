//! Forwarding to the leader, failover and leadership transfer.

use std::sync::Arc;
use std::time::Duration;

use engine::EngineError;
use engine::replication::Role;
use journal::faulty::Odds;
use journal::{Faulty, Journal, MemoryJournal};
use state::MemberId;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::cluster::{Cluster, TestMember, assert_agree, wait_for_leader};
use crate::support::{get, put};

/// Starts clients that each update one key through a member. A put that timed out may take effect
/// at most once.
fn clients(at: &TestMember, clients: usize, puts: i64) -> Vec<JoinHandle<i64>> {
    let client = |n: usize| {
        let engine = at.engine.clone();
        let member = at.member;
        tokio::spawn(async move {
            let key = format!("{member}-{n}");
            let mut least = 0;
            let mut most = 0;
            for n in 0..puts {
                match engine.commit_for_response(put(&key, &n.to_string())).await {
                    Ok(outcome) => {
                        let before = crate::support::replaced_version(&outcome);
                        assert!(
                            (least..=most).contains(&before),
                            "{key}: {before} puts took effect"
                        );
                        (least, most) = (before + 1, before + 1);
                    }
                    Err(EngineError::Timeout | EngineError::Unavailable(_)) => most += 1,
                    Err(error) => panic!("{error}"),
                }
                tokio::time::sleep(Duration::from_millis(3)).await;
            }
            let version = get(&engine, &key).map_or(0, |kv| kv.version);
            assert!((least..=most).contains(&version), "{key}: {version} puts took effect");
            version
        })
    };
    (0..clients).map(client).collect()
}

async fn finish(all: Vec<JoinHandle<i64>>) {
    for client in futures::future::join_all(all).await {
        assert!(client.expect("no client has failed") > 0);
    }
}

#[tokio::test(start_paused = true)]
async fn forwarded_commands_take_effect_once() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    let epoch = first.engine.epoch();
    let all = [&first, &second, &third].map(|one| clients(one, 4, 100));
    finish(all.into_iter().flatten().collect()).await;
    assert_eq!(first.engine.epoch(), epoch, "the leader must not change");
    let roles = [&first, &second, &third].map(|one| one.engine.cluster().role());
    assert_eq!(roles, [Role::Leader, Role::Follower, Role::Follower]);
    assert_eq!(third.engine.status().leader, MemberId(1));
    assert_agree(&[&first, &second, &third]).await;
}

#[tokio::test(start_paused = true)]
async fn dead_leader_is_replaced_within_a_second() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    let all = [&second, &third].map(|one| clients(one, 4, 400));
    tokio::time::sleep(Duration::from_millis(300)).await;
    let began = Instant::now();
    first.kill().await;
    second.engine.commit(put("after", "")).await.unwrap();
    assert!(began.elapsed() < Duration::from_secs(1), "{:?}", began.elapsed());
    finish(all.into_iter().flatten().collect()).await;
    let again = cluster.start(1).await;
    assert_eq!(again.member, MemberId(1));
    assert_agree(&[&again, &second, &third]).await;
    assert_ne!(wait_for_leader(&[&again, &second, &third]).await, MemberId(1));
}

#[tokio::test(start_paused = true)]
async fn partitioned_leader_appends_as_a_detached_member() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    let all = [&first, &second, &third].map(|one| clients(one, 3, 3_000));
    for other in [2, 3] {
        cluster.network.cut(MemberId(1), MemberId(other), true);
    }
    tokio::time::sleep(Duration::from_secs(4)).await;
    let epoch = second.engine.epoch();
    first.engine.commit(put("from", "outside")).await.unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(first.engine.cluster().role(), Role::Detached);
    assert_eq!(second.engine.epoch(), epoch, "leadership must not flap");
    for other in [2, 3] {
        cluster.network.cut(MemberId(1), MemberId(other), false);
    }
    finish(all.into_iter().flatten().collect()).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(first.engine.cluster().role(), Role::Follower);
    assert_agree(&[&first, &second, &third]).await;
}

#[tokio::test(start_paused = true)]
async fn leadership_transfer_causes_no_pause() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    let all = [&first, &second, &third].map(|one| clients(one, 4, 500));
    for (from, to) in [(&first, 3), (&third, 2), (&second, 1)] {
        tokio::time::sleep(Duration::from_millis(200)).await;
        let began = Instant::now();
        assert_eq!(
            from.engine.cluster().transfer_leadership(Some(MemberId(to))).await,
            Ok(MemberId(to))
        );
        let transferred = began.elapsed();
        from.engine.commit(put("handed", "over")).await.unwrap();
        assert!(
            began.elapsed() < Duration::from_millis(50),
            "{to} {transferred:?} {:?}",
            began.elapsed()
        );
    }
    finish(all.into_iter().flatten().collect()).await;
    assert_eq!(wait_for_leader(&[&first, &second, &third]).await, MemberId(1));
    let refused = second.engine.cluster().transfer_leadership(None).await;
    assert_eq!(refused, Err(EngineError::Unavailable("this member is not the leader".to_owned())));
    assert_agree(&[&first, &second, &third]).await;
}

#[tokio::test(start_paused = true)]
async fn stopping_leader_transfers_pending_commands() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    let all = [&second, &third].map(|one| clients(one, 4, 200));
    tokio::time::sleep(Duration::from_millis(100)).await;
    first.engine.cluster().transfer_leadership(None).await.unwrap();
    first.stop().await;
    finish(all.into_iter().flatten().collect()).await;
    assert_agree(&[&second, &third]).await;
}

#[tokio::test(start_paused = true)]
async fn members_agree_under_rotating_partitions() {
    for seed in 0..8 {
        let odds = Odds { append: 0, other: 200, stall: 3 };
        let journal = Arc::new(Faulty::seeded(MemoryJournal::default(), seed, odds));
        let cluster = Cluster::new(Arc::<Faulty<MemoryJournal>>::clone(&journal));
        let [first, second, third] = cluster.three().await;
        let all = [&first, &second, &third].map(|one| clients(one, 2, 60));
        for round in 0..6 {
            let one = MemberId(1 + round % 3);
            let other = MemberId(1 + (round + 1) % 3);
            cluster.network.cut(one, other, true);
            tokio::time::sleep(Duration::from_millis(700)).await;
            cluster.network.cut(one, other, false);
        }
        journal.heal();
        finish(all.into_iter().flatten().collect()).await;
        assert_agree(&[&first, &second, &third]).await;
        for one in [first, second, third] {
            one.stop().await;
        }
        assert!(journal.inner().tail().await.is_ok());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn members_on_many_threads_agree() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    let all = [&first, &second, &third].map(|one| clients(one, 4, 200));
    tokio::time::sleep(Duration::from_millis(100)).await;
    first.engine.cluster().transfer_leadership(Some(MemberId(2))).await.unwrap();
    cluster.network.cut(MemberId(2), MemberId(3), true);
    finish(all.into_iter().flatten().collect()).await;
    cluster.network.cut(MemberId(2), MemberId(3), false);
    assert_agree(&[&first, &second, &third]).await;
}
