//! While the journal is away, members report no leader and leases do not run out. A slow journal is
//! not away.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engine::replication::Role;
use futures::FutureExt;
use futures::future::join_all;
use state::{Command, LeaseId};
use tokio::time::{Instant, sleep, timeout};

use super::cluster::{TestMember, assert_agree};
use super::journal_link::{Delays, JournalLink, three};
use crate::support::put;

const SECOND: Duration = Duration::from_secs(1);
/// One idle read, four election time-outs, and the ticks and delays of the test's journal.
const NOTICED_WITHIN: Duration = Duration::from_millis(5_200);

fn has_leader(member: &TestMember) -> bool {
    member.engine.cluster().has_leader()
}

fn set_cut(links: &[Arc<JournalLink>], cut: bool) {
    links.iter().for_each(|link| link.set_cut(cut));
}

async fn grant(at: &TestMember, id: i64, ttl: i64) {
    at.engine.commit(Command::LeaseGrant { id: LeaseId(id), ttl }).await.unwrap().result.unwrap();
}

/// Panics if a member reports no leader at any time during `work`.
async fn with_a_leader(members: &[TestMember], work: impl Future<Output = ()>) {
    let watch = async {
        while members.iter().all(has_leader) {
            sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        () = work => {}
        () = watch => panic!("a member reports no leader"),
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_leader_without_the_journal_says_so_and_is_replaced() {
    let (_cluster, links, [first, second, third]) = three().await;
    links[0].set_cut(true);

    timeout(NOTICED_WITHIN, first.engine.cluster().leader_gone()).await.unwrap();
    assert!(!has_leader(&first));
    assert_eq!(first.engine.cluster().role(), Role::Candidate);
    sleep(SECOND).await;
    assert_eq!(third.engine.status().leader, second.member);

    links[0].set_cut(false);
    while !has_leader(&first) {
        sleep(Duration::from_millis(1)).await;
    }
    assert_eq!(first.engine.status().leader, second.member, "it never again claims to lead");
    assert_agree(&[&first, &second, &third]).await;
}

#[tokio::test(start_paused = true)]
async fn all_members_report_no_leader_while_the_journal_is_away() {
    let (_cluster, links, members) = three().await;
    let epoch = members[0].engine.epoch();
    set_cut(&links, true);

    let gone = join_all(members.iter().map(|member| member.engine.cluster().leader_gone()));
    timeout(NOTICED_WITHIN, gone).await.unwrap();
    sleep(60 * SECOND).await;
    assert!(!members.iter().any(has_leader));

    set_cut(&links, false);
    sleep(2 * SECOND).await;
    for member in &members {
        assert_eq!(
            (member.engine.status().leader, member.engine.epoch()),
            (members[0].member, epoch)
        );
        assert_eq!(member.engine.cluster().leader_gone().now_or_never(), None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_can_read_but_not_append_says_so() {
    let (_cluster, links, [first, _second, _third]) = three().await;
    links[0].delays.lock().every_append = 3600 * SECOND;

    first.engine.commit(put("key", "")).await.unwrap_err();
    timeout(2 * SECOND, first.engine.cluster().leader_gone()).await.unwrap();
    for _ in 0..100 {
        sleep(SECOND / 10).await;
        assert!(!has_leader(&first));
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_journal_does_not_cost_the_leader() {
    let (_cluster, links, members) = three().await;
    let leader = &members[0].engine;
    let follower = &members[1].engine;
    let epoch = leader.epoch();

    links.iter().for_each(|link| link.delays.lock().every_request = 3 * SECOND);
    let idle_then_busy = async {
        sleep(20 * SECOND).await;
        for _ in 0..10 {
            leader.commit(put("key", "")).await.unwrap();
            follower.commit(put("key", "")).await.unwrap();
        }
    };
    with_a_leader(&members, idle_then_busy).await;

    // At 1 Mbit/s this takes longer than its client waits.
    let delays = Delays { per_appended_byte: Duration::from_micros(8), ..Delays::default() };
    links.iter().for_each(|link| *link.delays.lock() = delays);
    let large = async {
        // These digits do not compress to less than half.
        let digits = (0..100_000).map(|_| format!("{:032x}", rand::random::<u128>()));
        follower.commit(put("large", &digits.collect::<String>())).await.unwrap_err();
        sleep(10 * SECOND).await;
    };
    with_a_leader(&members, large).await;
    assert!(crate::support::get(leader, "large").is_some());
    assert_eq!(leader.epoch(), epoch);
}

#[tokio::test(start_paused = true)]
async fn a_journal_that_was_slow_before_gets_more_time() {
    let (_cluster, links, members) = three().await;
    for seconds in [2, 5] {
        links.iter().for_each(|link| link.delays.lock().every_request = seconds * SECOND);
        with_a_leader(&members, sleep(20 * SECOND)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_member_reads_every_second_and_pings_every_other() {
    let (_cluster, links, members) = three().await;
    grant(&members[0], 7, 3600).await;
    sleep(SECOND).await;

    links.iter().for_each(|link| link.requests.store(0, Ordering::Relaxed));
    sleep(50 * SECOND).await;
    for link in &links {
        let requests = link.requests.load(Ordering::Relaxed);
        assert!((66..=75).contains(&requests), "{requests}");
    }
}

#[tokio::test(start_paused = true)]
async fn no_lease_ends_because_the_journal_was_away() {
    let (_cluster, links, [first, second, _third]) = three().await;
    // The outages begin at different points between two idle reads.
    for (id, millis) in (1..).zip([2_100, 3_300, 6_500, 30_700, 2_900]) {
        grant(&first, id, 2).await;
        sleep(SECOND).await;
        set_cut(&links, true);
        sleep(Duration::from_millis(millis)).await;
        set_cut(&links, false);

        sleep(SECOND).await;
        assert_eq!(second.engine.leases().keep_alive(LeaseId(id)).await, Ok(2), "{millis} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lease_that_nobody_renews_ends_in_spite_of_repeated_outages() {
    for outage in [2 * SECOND, 6 * SECOND] {
        let (_cluster, links, [first, _second, _third]) = three().await;
        grant(&first, 7, 10).await;

        let mut rounds = 0;
        while first.engine.status().leases > 0 {
            set_cut(&links, true);
            sleep(outage).await;
            set_cut(&links, false);
            sleep(2 * SECOND).await;

            // The TTL and the grace are ten rounds, but the end of each outage is noticed up to a
            // second late.
            rounds += 1;
            assert!(rounds <= 20, "{outage:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_leader_ends_a_lease_on_time() {
    let (_cluster, _links, [first, _second, _third]) = three().await;
    for id in 1..8 {
        grant(&first, id, 2).await;
        let granted = Instant::now();
        while first.engine.status().leases > 0 {
            sleep(Duration::from_millis(10)).await;
        }
        assert!(
            (2 * SECOND..SECOND * 5 / 2).contains(&granted.elapsed()),
            "{:?}",
            granted.elapsed()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_suspended_leader_blames_neither_the_journal_nor_the_leases() {
    let journal = Arc::new(JournalLink::default());
    let mut cluster = super::cluster::Cluster::new(Arc::<JournalLink>::clone(&journal));
    cluster.initial_members = 1;
    let members = [cluster.start(1).await];
    grant(&members[0], 7, 5).await;
    let changes = members[0].engine.status().leader_changes;

    // A read is in flight, and no task runs while the time advances.
    journal.delays.lock().every_request = 2 * SECOND;
    sleep(SECOND * 3 / 2).await;
    journal.delays.lock().every_request = Duration::ZERO;
    tokio::time::advance(60 * SECOND).await;

    sleep(SECOND).await;
    assert_eq!(members[0].engine.leases().keep_alive(LeaseId(7)).await, Ok(5));
    assert_eq!(members[0].engine.status().leader_changes, changes);
}
