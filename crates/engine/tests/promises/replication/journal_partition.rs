//! A leader that reaches its peers but not the journal.

use std::time::Duration;

use engine::replication::Role;
use state::MemberId;
use tokio::time::Instant;

use super::cluster::assert_agree;
use super::journal_link::three;
use crate::support::put;

#[tokio::test(start_paused = true)]
async fn leader_partitioned_from_the_journal_is_replaced() {
    let (_cluster, links, [first, second, third]) = three().await;
    assert_eq!(first.engine.cluster().role(), Role::Leader);
    links[0].set_cut(true);
    let began = Instant::now();
    second.engine.commit(put("meanwhile", "")).await.unwrap();
    third.engine.commit(put("meanwhile", "")).await.unwrap();
    assert!(began.elapsed() < Duration::from_secs(4), "{:?}", began.elapsed());
    assert_ne!(second.engine.status().leader, MemberId(1));
    links[0].set_cut(false);
    first.engine.commit(put("back", "")).await.unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(first.engine.cluster().role(), Role::Follower);
    assert_agree(&[&first, &second, &third]).await;
}

#[tokio::test(start_paused = true)]
async fn journal_outage_causes_no_election() {
    let (_cluster, links, [first, second, third]) = three().await;
    let epoch = first.engine.epoch();
    links.iter().for_each(|link| link.set_cut(true));
    let engine = second.engine.clone();
    let pending = tokio::spawn(async move { engine.commit(put("meanwhile", "")).await });
    tokio::time::sleep(Duration::from_secs(6)).await;
    links.iter().for_each(|link| link.set_cut(false));
    pending.await.unwrap().unwrap();
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert_eq!(second.engine.epoch(), epoch, "the leader must not change");
    assert_agree(&[&first, &second, &third]).await;
}
