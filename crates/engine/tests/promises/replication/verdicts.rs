//! Members whose hosts watch each other and the journal for them.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use engine::Options;
use engine::replication::{Joining, OwnFault, PeerFault, Role, Verdicts};
use journal::MemoryJournal;
use state::{Command, LeaseId};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, Network, TestMember, local_member};
use super::hosted::rests;
use super::journal_link::JournalLink;
use crate::support::put;

/// Far less than any time-out of the members' own.
const AT_ONCE: Duration = Duration::from_millis(300);

struct Hosted {
    member: TestMember,
    link: Arc<JournalLink>,
    network: Arc<Network>,
    verdicts: watch::Sender<Verdicts>,
}

/// A leader and its follower, both at rest.
async fn pair() -> [Hosted; 2] {
    let journal = MemoryJournal::default();
    let mut cluster = Cluster::new(Arc::new(journal.clone()));
    cluster.initial_members = 1;
    *cluster.network.heartbeat.lock() = Some(Duration::from_secs(10));
    let start = async |host| {
        let link = JournalLink::new(&journal);
        let verdicts = watch::Sender::default();
        let options = Options {
            may_rest: Some(watch::channel(true).1),
            verdicts: Some(verdicts.subscribe()),
            ..cluster.options.clone()
        };
        let joining = Joining { takes_over: true, ..Joining::default() };
        let own = Arc::<JournalLink>::clone(&link);
        let started = cluster.try_start_as(own, host, options, local_member(host), joining);
        let network = Arc::clone(&cluster.network);
        Hosted { member: started.await.expect("starts"), link, network, verdicts }
    };

    let pair = [start(1).await, start(2).await];
    sleep(Duration::from_secs(15)).await;
    for one in &pair {
        rests(&one.member).await;
    }
    pair
}

#[tokio::test(start_paused = true)]
async fn idle_members_leave_the_journal_alone_and_wake_for_a_verdict() {
    let [first, second] = pair().await;
    let requests = || first.link.requests.load(Relaxed) + second.link.requests.load(Relaxed);
    let before = requests();
    sleep(Duration::from_secs(60)).await;
    assert_eq!(requests(), before);

    second.verdicts.send_modify(|it| it.peers = [("member1".into(), PeerFault::Unfit)].into());
    sleep(4 * AT_ONCE).await;
    assert_eq!(second.member.engine.cluster().role(), Role::Leader);
    assert_eq!(first.member.engine.cluster().role(), Role::Follower);
}

#[tokio::test(start_paused = true)]
async fn a_leader_without_the_journal_finishes_its_calls_once_through_the_next() {
    for has_landed in [false, true] {
        let [first, second] = pair().await;
        let engine = &first.member.engine;
        engine.commit(Command::LeaseGrant { id: LeaseId(7), ttl: 60 }).await.unwrap();
        let revision = engine.status().revision.next();

        first.link.cuts_after_append.store(has_landed, Relaxed);
        first.link.set_cut(!has_landed);
        let read = async {
            sleep(AT_ONCE / 2).await;
            engine.linearizable_view().await
        };
        let verdicts = async {
            sleep(AT_ONCE).await;
            first.verdicts.send_modify(|it| it.own = Some(OwnFault::Backend));
            second
                .verdicts
                .send_modify(|it| it.peers = [("member1".into(), PeerFault::Unfit)].into());
        };
        let calls = async { tokio::join!(engine.commit(put("key", "")), read, verdicts) };
        let (written, read, ()) = timeout(5 * AT_ONCE, calls).await.unwrap();
        assert_eq!(written.unwrap().revision, revision, "{has_landed}");
        read.unwrap();

        // Streams that require a leader stay open for as long as the fault lasts.
        timeout(Duration::from_secs(30), engine.cluster().leader_gone()).await.unwrap_err();
        assert_eq!(engine.leases().keep_alive(LeaseId(7)).await, Ok(60));
        first.link.set_cut(false);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(second.member.engine.linearizable_view().await.unwrap().revision(), revision);
    }
}

#[tokio::test(start_paused = true)]
async fn a_short_silence_moves_the_lead_only_for_a_write_that_waits() {
    let [first, second] = pair().await;
    second.verdicts.send_modify(|it| it.peers = [("member1".into(), PeerFault::Silent)].into());
    sleep(Duration::from_millis(2500)).await;
    assert_eq!(second.member.engine.cluster().role(), Role::Follower);

    first.link.set_cut(true);
    timeout(AT_ONCE, second.member.engine.commit(put("key", ""))).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_slow_connection_to_a_host_that_answers_is_waited_for() {
    let [first, second] = pair().await;
    *first.network.extra_connect_time.lock() = Duration::from_secs(3);
    first.member.engine.cluster().transfer_leadership(None).await.unwrap();

    sleep(Duration::from_millis(2500)).await;
    assert_eq!(first.member.engine.cluster().role(), Role::Follower);
    first.member.engine.commit(put("key", "")).await.unwrap();
    assert_eq!(second.member.engine.cluster().role(), Role::Leader);
}

#[tokio::test(start_paused = true)]
async fn an_idle_follower_takes_over_in_the_end_and_never_reports_no_leader() {
    let [first, second] = pair().await;
    first.member.kill().await;
    second.verdicts.send_modify(|it| it.peers = [("member1".into(), PeerFault::Silent)].into());

    let cluster = second.member.engine.cluster();
    timeout(Duration::from_secs(7), cluster.leader_gone()).await.unwrap_err();
    assert_eq!(cluster.role(), Role::Leader);
}
