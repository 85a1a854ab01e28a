//! Cluster membership.

use std::sync::Arc;
use std::time::Duration;

use engine::StopReason;
use engine::replication::{LeaderMessage, Role};
use journal::{MemoryJournal, Objects};
use state::{Command, Epoch, Level, MemberId, Refusal};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::cluster::{Cluster, assert_agree};
use super::pausable_journal::PausableJournal;
use super::slow_journal::SlowJournal;
use crate::support::put;

#[tokio::test(start_paused = true)]
async fn initial_members_get_their_ids_and_a_fourth_joins() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    assert_eq!([first.member, second.member, third.member], [1, 2, 3].map(MemberId));
    let fourth = cluster.start(4).await;
    fourth.engine.commit(put("from", "the fourth")).await.unwrap();
    assert_agree(&[&first, &second, &third, &fourth]).await;
    let known = first.engine.status().cluster;
    let names: Vec<_> = known.members().values().map(|member| member.name.as_str()).collect();
    assert_eq!(names.len(), 4);
    assert!((1..=4).all(|n| names.contains(&format!("member{n}").as_str())), "{names:?}");
    assert!(!known.members()[&fourth.member].learner);
}

#[tokio::test(start_paused = true)]
async fn removed_member_stops_and_cannot_be_removed_again() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    let remove = Command::MemberRemove { member: third.member };
    second.engine.commit(remove.clone()).await.unwrap().result.unwrap();
    let again = second.engine.commit(remove).await.unwrap();
    assert_eq!(again.result, Err(Refusal::MemberNotFound));
    let refused = loop {
        match third.engine.commit(put("too", "late")).await {
            Err(error) => break error.to_string(),
            Ok(_) => tokio::task::yield_now().await,
        }
    };
    assert!(refused.contains("stopping") || refused.contains("removed"), "{refused}");
    assert_agree(&[&first, &second]).await;
}

#[tokio::test(start_paused = true)]
async fn removed_leader_is_replaced() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, third] = cluster.three().await;
    assert_eq!(first.engine.cluster().role(), Role::Leader);
    let began = Instant::now();
    // The request may also go to the member that is removed.
    let remove = Command::MemberRemove { member: first.member };
    first.engine.commit(remove).await.unwrap().result.unwrap();
    for left in [&second, &third] {
        left.engine.commit(put("key", "value")).await.unwrap();
    }
    assert_eq!(first.engine.status().stop_reason, Some(StopReason::Removed));
    let next = second.engine.status().leader;
    let remove = Command::MemberRemove { member: next };
    second.engine.commit(remove).await.unwrap().result.unwrap();
    let last = if next == second.member { &third } else { &second };
    last.engine.commit(put("key", "value")).await.unwrap();
    assert_eq!(last.engine.epoch(), Epoch(3), "one epoch for each leadership transfer");
    assert!(began.elapsed() < Duration::from_millis(100), "{:?}", began.elapsed());
    // The last member cannot be removed and keeps serving.
    let remove = Command::MemberRemove { member: last.member };
    let refused = last.engine.commit(remove).await.unwrap().result;
    assert!(refused.is_err(), "{refused:?}");
    last.engine.commit(put("key", "value")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn late_member_starts_from_a_shared_checkpoint() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    cluster.folder = Some(folder.path().to_owned());
    cluster.options.checkpoint_after = 20_000;
    let [first, second, third] = cluster.three().await;
    let trimmed = async |before: u64| {
        loop {
            let read = cluster.journal.read(journal::Slot(before), 1).await;
            if matches!(read, Err(journal::JournalError::Trimmed { .. })) {
                return;
            }
            second.engine.commit(put("key", &"v".repeat(1_000))).await.unwrap();
        }
    };
    trimmed(1).await;
    let fourth = cluster.start(4).await;
    assert_agree(&[&first, &second, &third, &fourth]).await;
    // One member was down during a trim, and one has lost its disk.
    let third_id = third.member;
    third.stop().await;
    let applied = second.engine.status().applied.0;
    trimmed(applied + 1).await;
    let third = cluster.start(3).await;
    assert_eq!(third.member, third_id);
    fourth.stop().await;
    std::fs::remove_dir_all(folder.path().join("4")).unwrap();
    let fourth = cluster.start(4).await;
    assert_agree(&[&first, &second, &third, &fourth]).await;
    let names = cluster.objects.names().await.unwrap();
    let kept = names.iter().filter(|name| name.ends_with(".checkpoint")).count();
    assert!((1..=2).contains(&kept), "{kept} are kept");
    // The backend has lost its checkpoints.
    cluster.objects = journal::MemoryObjects::default();
    let refused = cluster.try_start(5).await.err().expect("no checkpoint is available");
    let message = refused.to_string();
    assert!(message.contains("no shared checkpoint lies between"), "{message}");
    // It is a copy whose checkpoints were taken long after its entries.
    let later = format!("{:020}.checkpoint", u32::MAX);
    cluster.objects.put(&later, Box::pin(futures::stream::empty())).await.unwrap();
    let message = cluster.try_start(5).await.err().expect("none fits").to_string();
    assert!(message.contains("from different moments"), "{message}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn member_paused_past_a_trim_restarts_from_a_checkpoint() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    cluster.folder = Some(folder.path().to_owned());
    cluster.options.checkpoint_after = 20_000;
    let first = cluster.start(1).await;
    let second = cluster.start(2).await;
    let pausable = Arc::new(PausableJournal::over(&cluster.journal));
    let third = cluster.try_start_on(Arc::<PausableJournal>::clone(&pausable), 3).await.unwrap();
    third.engine.commit(put("key", "before")).await.unwrap();
    pausable.paused.send_replace(true);
    for other in [first.member, second.member] {
        cluster.network.cut(third.member, other, true);
    }
    let applied = third.engine.status().applied;
    while cluster.journal.read(journal::Slot(applied.0 + 1), 1).await.is_ok() {
        second.engine.commit(put("key", &"v".repeat(1_000))).await.unwrap();
    }
    // Wait until the paused member tries to take over.
    while third.engine.cluster().role() != Role::Candidate {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    pausable.paused.send_replace(false);
    while third.engine.status().stop_reason.is_none() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(third.engine.status().stop_reason, Some(StopReason::Overtaken));
    // The member stays stopped regardless of the journal.
    tokio::time::sleep(Duration::from_millis(200)).await;
    for other in [first.member, second.member] {
        cluster.network.cut(third.member, other, false);
    }
    third.stop().await;
    let third = cluster.start(3).await;
    assert_agree(&[&first, &second, &third]).await;
    third.engine.commit(put("key", "after")).await.unwrap();
    assert_eq!(third.engine.status().stop_reason, None);
}

#[tokio::test(start_paused = true)]
async fn member_joins_and_publishes_while_the_leader_fills_every_slot() {
    let mut cluster = Cluster::new(Arc::new(SlowJournal::default()));
    cluster.options.level = Level::FIRST;
    let [first, second, third] = cluster.three().await;
    let client = |n: u64, engine: engine::Engine| async move {
        loop {
            // The leader pauses between appends only for smaller writes.
            drop(engine.commit(put(&format!("busy-{n}"), &"v".repeat(33_000))).await);
        }
    };
    let busy = [&first, &second].into_iter().flat_map(|one| (0..4).map(|_| one.engine.clone()));
    let busy: Vec<_> = (0..).zip(busy).map(|(n, engine)| tokio::spawn(client(n, engine))).collect();
    tokio::time::sleep(Duration::from_millis(500)).await;
    let limit = Duration::from_secs(3);
    // Without a peer connection to the leader, the new member never gets a slot.
    cluster.network.cut(first.member, MemberId(4), true);
    timeout(limit, cluster.start(4)).await.err().expect("it waits");
    cluster.network.cut(first.member, MemberId(4), false);
    let fourth = timeout(limit, cluster.start(4)).await.expect("it joins");
    // A member that publishes changed attributes.
    third.stop().await;
    let third = timeout(limit, cluster.start_at(3, Level(2))).await.expect("it publishes");
    busy.iter().for_each(tokio::task::JoinHandle::abort);
    assert_agree(&[&first, &second, &third, &fourth]).await;
    let known = first.engine.status().cluster;
    assert_eq!((known.members().len(), known.members()[&third.member].level), (4, Level(2)));
}

#[tokio::test(start_paused = true)]
async fn a_learner_follows_and_never_takes_over() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let first = {
        let cluster = Cluster { initial_members: 1, ..Cluster::new(Arc::clone(&cluster.journal)) };
        let cluster = Cluster { network: Arc::clone(&cluster.network), ..cluster };
        let first = cluster.start(1).await;
        let peer_urls = vec!["http://member2:2380".to_owned()];
        let add = Command::MemberAdd { member: MemberId(2), peer_urls, learner: true };
        first.engine.commit(add).await.unwrap().result.unwrap();
        let second = cluster.start(2).await;
        assert_eq!(second.member, MemberId(2), "a member is identified by its peer URL");
        second.engine.commit(put("key", "value")).await.unwrap();
        assert!(first.engine.cluster().transfer_leadership(Some(MemberId(2))).await.is_err());
        first.kill().await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(second.engine.cluster().role(), engine::replication::Role::Follower);
        cluster.start(1).await
    };
    first.engine.commit(put("key", "again")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_member_that_added_itself_through_the_journal_is_admitted_at_once() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, _second, _third] = cluster.three().await;
    cluster.network.cut(first.member, MemberId(4), true);
    let fourth = cluster.start(4).await;

    let hello = fourth.hello();
    assert!(first.engine.status().applied < hello.applied, "the leader has not seen it yet");
    assert!(first.engine.cluster().admits(hello).await);
}

#[tokio::test(start_paused = true)]
async fn an_idle_leader_sends_heartbeats_at_the_given_interval() {
    let cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    let [first, second, _third] = cluster.three().await;
    tokio::time::sleep(Duration::from_secs(1)).await;

    let hello = second.hello();
    for (millis, expected) in [(20, 50), (500, 2)] {
        let (_to_leader, from_follower) = mpsc::channel(1);
        let (to_follower, mut from_leader) = mpsc::channel(100);
        let heartbeat = Duration::from_millis(millis);
        let serving =
            first.engine.cluster().serve_follower(hello, heartbeat, from_follower, to_follower);
        timeout(Duration::from_millis(1_010), serving).await.unwrap_err();

        let messages: Vec<_> = std::iter::from_fn(|| from_leader.try_recv().ok()).collect();
        assert_eq!(messages, vec![LeaderMessage::Heartbeat; expected]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn many_small_entries_bring_shared_checkpoints_where_a_replay_is_slow() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    cluster.folder = Some(folder.path().to_owned());
    (cluster.options.checkpoint_after, cluster.options.checkpoint_entries) = (u64::MAX, Some(16));
    let [first, second, third] = cluster.three().await;

    let trimmed = async {
        while cluster.journal.read(journal::Slot(1), 1).await.is_ok() {
            first.engine.commit(put("key", "v")).await.unwrap();
        }
    };
    timeout(Duration::from_secs(120), trimmed).await.expect("the journal is trimmed");
    let fourth = cluster.start(4).await;
    assert_agree(&[&first, &second, &third, &fourth]).await;
}

#[tokio::test(start_paused = true)]
async fn the_leader_ends_an_alarm_that_a_follower_has_raised() {
    let mut cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    cluster.options.quota = Some(100_000);
    let members = cluster.three().await;
    let leader = super::cluster::wait_for_leader(&members.each_ref()).await;
    let follower = &members.iter().find(|it| it.member != leader).unwrap().engine;
    follower.commit(put("large", &"v".repeat(100_000))).await.unwrap();
    assert_eq!(follower.check_quota(10).await, Ok(false));

    follower.commit(crate::support::delete("large")).await.unwrap();
    crate::support::until("the alarm ends", || follower.status().alarms.is_empty()).await;
}
