//! Members that are gone leave the list by themselves, and no others do.

use std::sync::Arc;
use std::time::Duration;

use engine::replication::Role;
use engine::{EngineError, StopReason};
use futures::FutureExt;
use state::{Command, Level, MemberId};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use super::cluster::local_member;
use super::pausable_journal::PausableJournal;
use super::pod::{Pod, RETIRE_AFTER, at, cluster, listed};
use crate::support::put;

const MARGIN: Duration = Duration::from_secs(5);

#[tokio::test(start_paused = true)]
async fn a_silent_member_is_retired_and_returns_with_its_id() {
    let cluster = cluster();
    let leader = Pod::new("a", 1).start(&cluster).await;
    let _idle = Pod::new("b", 2).start(&cluster).await;
    let gone = Pod::new("c", 3).start(&cluster).await;
    let id = gone.member;
    gone.kill().await;

    sleep(RETIRE_AFTER - MARGIN).await;
    assert_eq!(listed(&leader).await.len(), 3);
    sleep(2 * MARGIN).await;
    assert_eq!(listed(&leader).await, [at("a", 1), at("b", 2)]);
    assert!(leader.engine.status().cluster.removed().is_empty());

    let returned = Pod::new("c", 3).with_directory(id).start(&cluster).await;
    assert_eq!(returned.member, id);
    returned.engine.commit(put("key", "value")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_member_is_retired_whose_last_connection_was_dropped_as_it_opened() {
    let cluster = cluster();
    let leader = Pod::new("a", 1).start(&cluster).await;
    let gone = Pod::new("b", 2).start(&cluster).await;
    let hello = gone.hello();
    gone.kill().await;

    let (_to_leader, from_follower) = mpsc::channel(1);
    let (to_follower, _from_leader) = mpsc::channel(1);
    let serving = leader.engine.cluster().serve_follower(hello, MARGIN, from_follower, to_follower);
    assert!(serving.now_or_never().is_none());

    sleep(RETIRE_AFTER + MARGIN).await;
    assert_eq!(listed(&leader).await, [at("a", 1)]);
}

#[tokio::test(start_paused = true)]
async fn a_member_that_is_retired_while_cut_off_opens_again_and_joins() {
    let cluster = cluster();
    let leader = Pod::new("a", 1).start(&cluster).await;
    let journal = Arc::new(PausableJournal::over(&cluster.journal));
    let mut pod = Pod::new("b", 2);
    pod.journal = Some(journal.clone());
    cluster.network.cut(leader.member, MemberId(2), true);
    let member = pod.start(&cluster).await;

    journal.paused.send_replace(true);
    sleep(RETIRE_AFTER + MARGIN).await;
    leader.engine.commit(put("key", "value")).await.unwrap();
    assert_eq!(listed(&leader).await, [at("a", 1)]);

    journal.paused.send_replace(false);
    cluster.network.cut(leader.member, MemberId(2), false);
    sleep(MARGIN).await;
    assert_eq!(member.engine.status().stop_reason, Some(StopReason::Overtaken));
    let _again = pod.with_directory(member.member).start(&cluster).await;
    assert_eq!(listed(&leader).await, [at("a", 1), at("b", 2)]);
}

#[tokio::test(start_paused = true)]
async fn a_read_that_waits_for_a_retired_member_ends_when_that_stops() {
    let cluster = cluster();
    let leader = Pod::new("a", 1).start(&cluster).await;
    let journal = Arc::new(PausableJournal::over(&cluster.journal));
    let mut pod = Pod::new("b", 2);
    pod.journal = Some(journal.clone());
    cluster.network.cut(leader.member, MemberId(2), true);
    let member = pod.start(&cluster).await;

    journal.paused.send_replace(true);
    sleep(RETIRE_AFTER + MARGIN).await;
    leader.engine.commit(put("key", "value")).await.unwrap();

    journal.paused.send_replace(false);
    let read = member.engine.linearizable_view().await;
    assert!(matches!(read, Err(EngineError::Stopped)), "{:?}", read.map(drop));
}

#[tokio::test(start_paused = true)]
async fn neither_an_outage_nor_a_stopped_cluster_counts_as_silence() {
    let mut cluster = cluster();
    let journal = Arc::new(PausableJournal::over(&cluster.journal));
    cluster.journal = journal.clone();
    let leader = Pod::new("a", 1).start(&cluster).await;
    Pod::new("b", 2).start(&cluster).await.kill().await;

    sleep(MARGIN).await;
    journal.paused.send_replace(true);
    sleep(2 * RETIRE_AFTER).await;
    journal.paused.send_replace(false);
    sleep(RETIRE_AFTER / 2).await;
    assert_eq!(listed(&leader).await.len(), 2);

    let id = leader.member;
    leader.stop().await;
    sleep(2 * RETIRE_AFTER).await;
    let leader = Pod::new("a", 1).with_directory(id).start(&cluster).await;
    sleep(RETIRE_AFTER / 2).await;
    assert_eq!(listed(&leader).await.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn members_that_an_operator_has_listed_stay() {
    let mut cluster = cluster();
    cluster.initial_members = 2;
    let leader = Pod::new("a", 1).start(&cluster).await;
    let initial = Pod::new("b", 2).start(&cluster).await;
    for n in [3, 4] {
        let add = Command::MemberAdd {
            member: MemberId(n),
            peer_urls: local_member(n).peer_urls,
            learner: false,
        };
        leader.engine.commit(add).await.unwrap().result.unwrap();
    }
    let added = Pod::new("c", 3).start(&cluster).await;

    // A restart does not make it an ordinary member.
    added.kill().await;
    Pod::new("c", 3).start(&cluster).await.kill().await;
    initial.kill().await;
    sleep(2 * RETIRE_AFTER).await;
    assert_eq!(listed(&leader).await, [at("", 4), at("a", 1), at("b", 2), at("c", 3)]);
}

#[tokio::test(start_paused = true)]
async fn a_member_that_reaches_only_the_journal_stays() {
    let cluster = cluster();
    let first = Pod::new("a", 1).start(&cluster).await;
    let mut pod = Pod::new("b", 2);
    pod.joining.retire_after = Some(MARGIN);
    let second = pod.start(&cluster).await;

    // The second takes the lead, and the first is then detached until it claims an epoch itself.
    cluster.network.cut(first.member, MemberId(2), true);
    cluster.network.cut(second.member, MemberId(1), true);
    let mut was_detached = false;
    for _ in 0..300 {
        second.engine.commit(put("key", "value")).await.unwrap();
        was_detached |= first.engine.cluster().role() == Role::Detached;
        sleep(Duration::from_millis(100)).await;
    }
    assert!(was_detached);
    assert_eq!(listed(&first).await.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_silent_member_stops_holding_the_level_but_a_running_one_does_not() {
    let cluster = cluster();
    let gone = Pod::new("a", 1).at_level(Level(2)).start(&cluster).await;
    let leader = Pod::new("b", 2).start(&cluster).await;
    let holder = Pod::new("c", 3).at_level(Level(2)).start(&cluster).await;
    let id = gone.member;
    gone.engine.cluster().transfer_leadership(Some(leader.member)).await.unwrap();
    gone.kill().await;

    sleep(2 * RETIRE_AFTER).await;
    assert_eq!(leader.engine.status().cluster.level(), Level(2));
    assert_eq!(listed(&leader).await.len(), 3);

    holder.kill().await;
    let _upgraded = Pod::new("c", 3).start(&cluster).await;
    sleep(RETIRE_AFTER + MARGIN).await;
    assert_eq!(leader.engine.status().cluster.level(), Level::NEWEST);
    assert_eq!(listed(&leader).await, [at("b", 2), at("c", 3)]);

    assert_eq!(Pod::new("a", 1).with_directory(id).start(&cluster).await.member, id);
}

#[tokio::test(start_paused = true)]
async fn short_lived_pods_start_without_end_although_no_leader_outlives_them() {
    let cluster = cluster();
    for n in 1..=110 {
        Pod::new(&format!("pod{n}"), n).start(&cluster).await.kill().await;
    }

    let last = Pod::new("last", 111).start(&cluster).await;
    sleep(RETIRE_AFTER + MARGIN).await;
    assert_eq!(listed(&last).await, [at("last", 111)]);
    assert!(last.engine.status().cluster.removed().is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_list_does_not_fill_up_while_the_level_is_held() {
    let cluster = cluster();
    let leader = Pod::new("leader", 1).at_level(Level(2)).start(&cluster).await;
    for n in 2..=110 {
        Pod::new(&format!("pod{n}"), n).start(&cluster).await.kill().await;
    }
    assert_eq!(leader.engine.status().cluster.level(), Level(2));
}

#[tokio::test(start_paused = true)]
async fn an_expected_member_holds_the_level_until_it_is_forgotten_or_replaced() {
    const OLD: Level = Level(5);
    for is_replaced in [false, true] {
        let names = watch::Sender::new(["a", "new", "old"].map(String::from).into());
        let mut cluster = cluster();
        cluster.options.expected = Some(names.subscribe());
        let old = Pod::new("old", 1).at_level(OLD).start(&cluster).await;
        let leader = Pod::new("a", 2).start(&cluster).await;
        Pod::new("new", 3).start(&cluster).await.kill().await;
        old.kill().await;

        sleep(2 * RETIRE_AFTER).await;
        assert_eq!(listed(&leader).await, [at("a", 2), at("old", 1)]);
        assert_eq!(leader.engine.cluster().level_in_force(), OLD);

        let _successor = if is_replaced {
            Some(Pod::new("old", 4).start(&cluster).await)
        } else {
            names.send_if_modified(|names| names.remove("old"));
            None
        };
        sleep(3 * MARGIN).await;
        assert_eq!(leader.engine.cluster().level_in_force(), Level::NEWEST);
    }
}
