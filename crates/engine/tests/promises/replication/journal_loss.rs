//! The journal's database loses acknowledged entries, as after a failover to a lagging standby or a
//! restore from backup.

use std::time::Duration;

use engine::{EngineError, StopReason};
use futures::future::join_all;
use journal::{Journal, JournalError, MemoryJournal, MemoryObjects, Nonce, Slot};
use storage::OpenError;

use super::cluster::{Cluster, TestMember, assert_agree};
use super::journal_link;
use crate::support::put;

/// Three members, each with its own client of the journal, that have applied the same entries.
async fn three(cluster: &Cluster, journal: &MemoryJournal) -> Vec<TestMember> {
    let mut all = Vec::new();
    for n in 1..=3 {
        let client = std::sync::Arc::new(journal.clone());
        all.push(cluster.try_start_on(client, n).await.expect("starts"));
    }
    for n in 0..9 {
        all[n % 3].engine.commit(put(&format!("key{n}"), "")).await.expect("committed");
    }
    for one in &all {
        one.engine.linearizable_view().await.expect("a view");
    }
    all
}

fn tail(of: &TestMember) -> Slot {
    Slot(of.engine.status().applied.0).next()
}

/// Waits until a member has stopped by itself, and checks that it refuses reads and writes.
async fn assert_stopped(one: &TestMember) {
    for _ in 0..10_000 {
        if one.engine.status().stop_reason.is_some() {
            break;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let engine = &one.engine;
    assert_eq!(engine.status().stop_reason, Some(StopReason::Diverged));
    assert!(engine.stopping() && engine.diverged().is_some());
    assert!(matches!(engine.serializable_view(), Err(EngineError::Unavailable(_))));
    let read = engine.linearizable_view().await.err();
    assert!(matches!(read, Some(EngineError::Unavailable(_))), "{read:?}");
    let written = engine.commit(put("too late", "")).await;
    assert!(written.is_err(), "{written:?}");
}

#[tokio::test(start_paused = true)]
async fn every_member_stops_before_it_answers_again() {
    let journal = MemoryJournal::default();
    let cluster = Cluster::new(std::sync::Arc::new(journal.clone()));
    let all = three(&cluster, &journal).await;
    journal.forget(Slot(tail(&all[0]).0 - 4));
    // Read from all members at once, before any has noticed the loss.
    let reads = join_all(all.iter().map(|one| one.engine.linearizable_view())).await;
    assert!(reads.iter().all(Result::is_err), "a read returned a lost entry");
    for one in &all {
        assert_stopped(one).await;
    }
}

#[tokio::test(start_paused = true)]
async fn writes_in_flight_fail_and_idle_members_notice_the_loss() {
    let journal = MemoryJournal::default();
    let cluster = Cluster::new(std::sync::Arc::new(journal.clone()));
    let all = three(&cluster, &journal).await;
    journal.forget(Slot(tail(&all[0]).0 - 1));
    let writes = (0..30).map(|n| all[n % 3].engine.commit(put("under way", "")));
    for written in join_all(writes).await {
        assert!(written.is_err(), "{written:?}");
    }
    for one in &all {
        assert_stopped(one).await;
    }
}

/// The other history is as long as the lost one: only the nonces tell them apart.
#[tokio::test(start_paused = true)]
async fn another_history_of_the_same_length_is_noticed() {
    let journal = MemoryJournal::default();
    let cluster = Cluster::new(std::sync::Arc::new(journal.clone()));
    let all = three(&cluster, &journal).await;
    let end = tail(&all[0]);
    let kept = Slot(end.0 - 4);
    let lost = futures::executor::block_on(Journal::read(&journal.clone(), kept, 1 << 20));
    journal.forget(kept);
    let other = journal.clone();
    for record in lost.expect("read") {
        let nonce = Nonce(record.nonce.0 ^ 1);
        Journal::append(&other, record.slot, nonce, record.body).await;
    }
    for one in &all {
        assert_stopped(one).await;
    }
}

#[tokio::test(start_paused = true)]
async fn lost_entries_are_detected_after_a_member_restarts() {
    let dir = tempfile::tempdir().expect("a directory");
    let journal = MemoryJournal::default();
    let mut cluster = Cluster::new(std::sync::Arc::new(journal.clone()));
    cluster.folder = Some(dir.path().to_owned());
    let all = three(&cluster, &journal).await;
    let end = tail(&all[0]);
    for one in all {
        one.stop().await;
    }
    journal.forget(Slot(end.0 - 2));
    for n in [1, 2, 3, 1] {
        let client = std::sync::Arc::new(journal.clone());
        let refused = cluster.try_start_on(client, n).await.err();
        let diverged = matches!(refused, Some(OpenError::Journal(JournalError::Diverged(_))));
        assert!(diverged, "member {n}: {refused:?}");
    }
    // A member with an empty directory starts from the database's state.
    std::fs::remove_dir_all(dir.path().join("1")).expect("removed");
    let one = cluster.try_start_on(std::sync::Arc::new(journal.clone()), 1).await.expect("starts");
    one.engine.commit(put("anew", "")).await.expect("committed");
    // Now the journal is longer than what the others have applied, but has different entries.
    for n in 0..5 {
        one.engine.commit(put(&format!("anew{n}"), "")).await.expect("committed");
    }
    let refused = cluster.try_start_on(std::sync::Arc::new(journal.clone()), 2).await.err();
    assert!(matches!(refused, Some(OpenError::Journal(JournalError::Diverged(_)))), "{refused:?}");
    assert!(one.engine.linearizable_view().await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_killed_member_does_not_continue_its_checkpoint_with_another_history() {
    let dir = tempfile::tempdir().expect("a directory");
    let journal = MemoryJournal::default();
    let client = || std::sync::Arc::new(journal.clone());
    let mut cluster = Cluster::new(client());
    cluster.folder = Some(dir.path().to_owned());
    cluster.options.checkpoint_after = 20_000;
    cluster.options.record_applied_every = Duration::from_hours(1_000);

    let first = cluster.try_start_on(client(), 1).await.expect("starts");
    cluster.try_start_on(client(), 2).await.expect("starts").stop().await;
    commit_entries(&first, 3).await;
    let lost = tail(&first);
    first.engine.commit(put("lost", &"v".repeat(30_000))).await.expect("committed");
    while first.engine.status().checkpoint.0 < lost.0 {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    first.kill().await;

    journal.forget(lost);
    cluster.objects = MemoryObjects::default();
    let second = cluster.try_start_on(client(), 2).await.expect("starts");
    commit_entries(&second, 5).await;

    let refused = cluster.try_start_on(client(), 1).await.err();
    assert!(matches!(refused, Some(OpenError::Journal(JournalError::Diverged(_)))), "{refused:?}");
}

/// Has the leader commit `count` entries, and gives its followers time to receive them.
async fn commit_entries(leader: &TestMember, count: usize) {
    for n in 0..count {
        leader.engine.commit(put(&format!("key{n}"), "")).await.expect("committed");
    }
    tokio::time::sleep(Duration::from_millis(10)).await;
}

/// The follower learns of the other history only from its leader. Depending on the number of lost
/// entries, the first that it gets is before, at or behind its own next slot.
#[tokio::test(start_paused = true)]
async fn a_follower_does_not_continue_with_the_history_of_a_restarted_leader() {
    for lost in 1..=5 {
        let (cluster, links, [first, second, third]) = journal_link::three().await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        commit_entries(&first, 5).await;
        let end = tail(&third);

        links[2].set_cut(true);
        first.kill().await;
        second.kill().await;
        let journal = links[0].other_client();
        journal.forget(Slot(end.0 - lost));
        let first = cluster.try_start_on(std::sync::Arc::new(journal), 1).await.expect("starts");
        tokio::time::sleep(Duration::from_millis(100)).await;
        commit_entries(&first, 10).await;

        let reached = tail(&third);
        links[2].set_cut(false);
        assert_stopped(&third).await;
        assert_eq!(reached, end, "with {lost} lost entries");
    }
}

/// The leader never knew the lost entry, so it goes on in the same epoch and on the same
/// connection.
#[tokio::test(start_paused = true)]
async fn a_follower_does_not_continue_an_entry_that_its_leader_never_had() {
    let (_cluster, links, [first, _second, third]) = journal_link::three().await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    commit_entries(&first, 1).await;
    let end = tail(&third);

    // An entry as a detached member would append it, which only the follower reads.
    links[0].set_cut(true);
    let journal = links[0].other_client();
    let last = journal.read(Slot(end.0 - 1), 1).await.expect("read").remove(0);
    journal.append(end, Nonce(1), last.body).await;
    third.engine.linearizable_view().await.expect("a view");

    links[2].set_cut(true);
    journal.forget(end);
    links[0].set_cut(false);
    commit_entries(&first, 5).await;

    let reached = tail(&third);
    links[2].set_cut(false);
    assert_stopped(&third).await;
    assert_eq!(reached, end.next());
}

/// Nothing is lost here, but the follower cannot know that. Its clients must not wait in vain.
#[tokio::test(start_paused = true)]
async fn a_follower_that_cannot_check_a_new_connection_reports_no_leader() {
    let (cluster, links, [first, second, third]) = journal_link::three().await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    commit_entries(&first, 1).await;

    // On the connection that it has, the follower needs no journal.
    links[2].set_cut(true);
    tokio::time::sleep(Duration::from_secs(10)).await;
    commit_entries(&first, 3).await;
    assert_eq!(tail(&third), tail(&first));
    assert!(third.engine.cluster().has_leader());

    for is_cut in [true, false] {
        cluster.network.cut(first.member, third.member, is_cut);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    commit_entries(&first, 3).await;
    assert!(!third.engine.cluster().has_leader());

    links[2].set_cut(false);
    assert_agree(&[&first, &second, &third]).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(third.engine.cluster().has_leader());
}
