//! Which member a starting process becomes, and that a member has only one.

use std::time::Duration;

use engine::StopReason;
use engine::replication::Role;
use state::{AuthChange, Command, LeaseId, Level, PasswordHash};
use tokio::time::sleep;

use super::cluster::{TestMember, assert_agree, local_member};
use super::pod::{Pod, at, cluster, listed};
use crate::support::put;

/// Longer than the interval at which an idle member reads the journal.
const NOTICE: Duration = Duration::from_secs(2);

fn is_displaced(member: &TestMember) -> bool {
    member.engine.status().stop_reason == Some(StopReason::Displaced)
}

#[tokio::test(start_paused = true)]
async fn a_second_process_of_the_leader_ends_the_first_at_every_level() {
    for level in [Level::FIRST, Level::NEWEST] {
        let cluster = cluster();
        let older = Pod::new("a", 1).at_level(level).start(&cluster).await;
        let lease = LeaseId(7);
        older.engine.commit(Command::LeaseGrant { id: lease, ttl: 60 }).await.unwrap();

        let newer = Pod::new("a", 1).at_level(level).start(&cluster).await;
        assert_eq!(newer.member, older.member);
        older.engine.leases().keep_alive(lease).await.unwrap_err();
        older.engine.commit(put("key", "older")).await.unwrap_err();
        assert!(is_displaced(&older), "at level {level}");

        assert_eq!(newer.engine.leases().keep_alive(lease).await, Ok(60));
        assert_eq!(newer.engine.cluster().role(), Role::Leader);
    }
}

#[tokio::test(start_paused = true)]
async fn a_second_process_of_a_follower_ends_the_first() {
    let cluster = cluster();
    let leader = Pod::new("a", 1).start(&cluster).await;
    let older = Pod::new("b", 2).start(&cluster).await;

    let newer = Pod::new("b", 2).with_directory(older.member).start(&cluster).await;
    older.engine.commit(put("key", "older")).await.unwrap_err();
    assert!(is_displaced(&older));

    newer.engine.commit(put("key", "newer")).await.unwrap();
    assert_agree(&[&leader, &newer]).await;
}

#[tokio::test(start_paused = true)]
async fn two_processes_that_restart_in_turn_apply_each_write_once() {
    let cluster = cluster();
    let mut running = Pod::new("a", 1).start(&cluster).await;
    let other = Pod::new("b", 3).start(&cluster).await;
    let before = other.engine.status().revision.0;

    for turn in 1..=6 {
        let next = Pod::new("a", 1 + turn % 2).with_directory(running.member).start(&cluster).await;
        running.engine.commit(put("key", "older")).await.unwrap_err();
        next.engine.commit(put("key", "newer")).await.unwrap();
        other.engine.commit(put("key", "other")).await.unwrap();
        assert!(is_displaced(&running));
        running = next;
    }

    assert_agree(&[&running, &other]).await;
    let revisions = other.engine.status().revision.0 - before;
    assert!(
        (12..=18).contains(&revisions),
        "{revisions}: a write that failed may have taken effect"
    );
    assert_eq!(listed(&other).await, [at("a", 1), at("b", 3)]);
}

#[tokio::test(start_paused = true)]
async fn an_engine_that_opens_again_is_no_second_process_and_yields_to_one() {
    let cluster = cluster();
    let leader = Pod::new("a", 1).start(&cluster).await;
    let pod = Pod::new("b", 2);
    let first = pod.start(&cluster).await;
    let id = first.member;
    let pod = pod.with_directory(id);
    let registered = || leader.engine.status().cluster.members()[&id].start;
    let start = registered();

    first.stop().await;
    let again = pod.start(&cluster).await;
    assert_eq!(registered(), start);
    again.stop().await;

    let newer = Pod::new("b", 2).start(&cluster).await;
    let refusal = pod.refusal(&cluster).await;
    assert!(refusal.contains("a newer process"), "{refusal}");
    newer.engine.commit(put("key", "value")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_member_keeps_its_id_at_a_new_address_with_its_directory_or_its_name() {
    let cluster = cluster();
    let leader = Pod::new("a", 1).start(&cluster).await;
    let mut member = Pod::new("b", 2).start(&cluster).await;
    let id = member.member;

    let pods = [
        Pod::new("b", 3).with_directory(id),
        Pod::new("b", 4),
        Pod::new("c", 5).with_directory(id),
    ];
    for pod in pods {
        member.kill().await;
        member = pod.start(&cluster).await;
        assert_eq!(member.member, id);
        let own = format!("{}={}", pod.local.name, pod.local.peer_urls[0]);
        assert_eq!(listed(&leader).await, [at("a", 1), own]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_url_that_an_operator_has_set_outlasts_a_restart_with_the_same_flags() {
    let cluster = cluster();
    let member = Pod::new("a", 1).start(&cluster).await;
    let update =
        Command::MemberUpdate { member: member.member, peer_urls: local_member(9).peer_urls };
    member.engine.commit(update).await.unwrap().result.unwrap();

    let mut pod = Pod::new("a", 1).with_directory(member.member);
    pod.joining.keeps_peer_urls = true;
    member.stop().await;
    assert_eq!(listed(&pod.start(&cluster).await).await, [at("a", 9)]);
}

#[tokio::test(start_paused = true)]
async fn members_without_a_name_do_not_replace_one_another() {
    let cluster = cluster();
    let first = Pod::new("default", 1).start(&cluster).await;
    let _second = Pod::new("default", 2).start(&cluster).await;
    assert_eq!(listed(&first).await, [at("default", 1), at("default", 2)]);
}

#[tokio::test(start_paused = true)]
async fn the_address_of_another_member_is_taken_only_if_that_one_is_gone() {
    let cluster = cluster();
    let holder = Pod::new("a", 1).start(&cluster).await;
    let id = holder.member;

    let refusal = Pod::new("b", 1).refusal(&cluster).await;
    assert!(refusal.contains("belongs to member a"), "{refusal}");
    assert_eq!(listed(&holder).await, [at("a", 1)]);

    // It is the only voter, too.
    holder.kill().await;
    let successor = Pod::new("b", 1).start(&cluster).await;
    assert_eq!(listed(&successor).await, [at("b", 1)]);

    let returned = Pod::new("a", 2).with_directory(id).start(&cluster).await;
    assert_eq!(listed(&returned).await, [at("a", 2), at("b", 1)]);
}

#[tokio::test(start_paused = true)]
async fn a_copy_of_a_running_members_directory_is_refused_under_another_name() {
    let cluster = cluster();
    let original = Pod::new("a", 1).start(&cluster).await;

    let refusal = Pod::new("b", 2).with_directory(original.member).refusal(&cluster).await;
    assert!(refusal.contains("empty it"), "{refusal}");

    let _emptied = Pod::new("b", 2).start(&cluster).await;
    sleep(NOTICE).await;
    assert_eq!(listed(&original).await, [at("a", 1), at("b", 2)]);
}

#[tokio::test(start_paused = true)]
async fn members_join_and_move_while_authentication_is_on() {
    let cluster = cluster();
    let leader = Pod::new("a", 1).start(&cluster).await;
    let changes = [
        AuthChange::UserAdd {
            name: "root".into(),
            password: PasswordHash::default(),
            no_password: true,
        },
        AuthChange::UserGrantRole { user: "root".into(), role: "root".into() },
        AuthChange::Enable,
    ];
    for change in changes {
        leader.engine.commit(Command::Auth(change)).await.unwrap().result.unwrap();
    }

    Pod::new("b", 2).start(&cluster).await.kill().await;
    let _moved = Pod::new("b", 3).start(&cluster).await;
    assert_eq!(listed(&leader).await, [at("a", 1), at("b", 3)]);
}
