//! Entries are compressed only where every member can read them.

use compression::Compression;
use journal::Slot;
use state::{Entry, Level};

use super::cluster::{Cluster, TestMember, assert_agree};
use crate::support::{get, memory, put, until};

/// Writes a value that compresses well, and returns the bytes of the largest entry.
async fn stored_bytes(cluster: &Cluster, member: &TestMember) -> usize {
    member.engine.commit(put("key", &"v".repeat(100_000))).await.unwrap();
    let records = cluster.journal.read(Slot(1), usize::MAX).await.unwrap();
    let written = records.iter().rfind(|record| Entry::expanded_len(&record.body) > 100_000);
    written.unwrap().body.len()
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_are_compressed_once_the_last_old_member_is_replaced() {
    let mut cluster = Cluster::new(memory());
    cluster.initial_members = 2;
    let first = cluster.start(1).await;
    let old = cluster.start_at(2, Level(6)).await;
    assert!(stored_bytes(&cluster, &first).await > 100_000);

    old.stop().await;
    let second = cluster.start(2).await;
    until("the level", || first.engine.status().cluster.level() == Level::NEWEST).await;
    second.stop().await;
    assert!(stored_bytes(&cluster, &first).await < 1000);

    let second = cluster.start(2).await;
    assert_agree(&[&first, &second]).await;
    assert_eq!(get(&second.engine, "key").unwrap().value.len(), 100_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn compression_can_be_turned_off() {
    let mut cluster = Cluster::new(memory());
    cluster.initial_members = 1;
    cluster.options.compression = Compression::None;
    let member = cluster.start(1).await;
    until("the level", || member.engine.status().cluster.level() == Level::NEWEST).await;
    assert!(stored_bytes(&cluster, &member).await > 100_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_catches_up_with_entries_that_stand_for_far_more_than_a_read() {
    let mut cluster = Cluster::new(memory());
    cluster.initial_members = 2;
    let [first, second] = [cluster.start(1).await, cluster.start(2).await];
    until("the level", || first.engine.status().cluster.level() == Level::NEWEST).await;

    cluster.network.cut(first.engine.status().member, second.engine.status().member, true);
    for _ in 0..40 {
        first.engine.commit(put("key", &"v".repeat(1 << 20))).await.unwrap();
    }
    assert_agree(&[&first, &second]).await;
}
