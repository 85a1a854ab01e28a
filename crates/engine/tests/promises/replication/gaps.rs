//! Busy members that cannot reach each other take turns, on a slow journal too.

use std::sync::Arc;
use std::time::Duration;

use engine::replication::Role;
use futures::future::{join, join_all};
use journal::Journal;
use parking_lot::Mutex;
use state::{Command, Epoch, LeaseId, MemberId};
use tokio::time::{Instant, sleep, timeout};

use super::cluster::{Cluster, TestMember};
use super::distant_database::DistantDatabase;
use super::slow_journal::SlowJournal;
use crate::support::put;

/// The moments at which a member has acknowledged a write.
#[derive(Clone, Default)]
struct Writes(Arc<Mutex<Vec<Instant>>>);

impl Writes {
    /// Begins 25 writes a second, whether or not earlier ones have ended.
    fn through(member: &TestMember) -> Self {
        let writes = Self::default();
        let engine = member.engine.clone();
        let noted = writes.clone();
        tokio::spawn(async move {
            // The load ends with the caller's interest in it.
            while Arc::strong_count(&noted.0) > 1 {
                let engine = engine.clone();
                let noted = Arc::downgrade(&noted.0);
                tokio::spawn(async move {
                    if engine.commit(put("key", "")).await.is_ok()
                        && let Some(noted) = noted.upgrade()
                    {
                        noted.lock().push(Instant::now());
                    }
                });
                sleep(Duration::from_millis(40)).await;
            }
        });
        writes
    }

    /// The longest time without a write from `since` until now.
    fn longest_pause(&self, since: Instant) -> Duration {
        let mut moments = vec![since];
        moments.extend(self.0.lock().iter().filter(|at| **at > since));
        moments.push(Instant::now());
        moments.array_windows().map(|[before, after]| *after - *before).max().unwrap()
    }
}

async fn under_load(journal: impl Journal, size: u64) -> (Cluster, Vec<TestMember>, Vec<Writes>) {
    let cluster = Cluster::new(Arc::new(journal));
    let mut members = Vec::new();
    for n in 1..=size {
        members.push(cluster.start(n).await);
    }
    // The gaps that follow the beginning of an epoch are over.
    sleep(Duration::from_secs(10)).await;
    let writes = members.iter().map(Writes::through).collect();
    sleep(Duration::from_secs(3)).await;
    (cluster, members, writes)
}

/// Renews a lease as etcd's client does, until `end`. False if the client or the store gave it up.
async fn keeps_lease(member: &TestMember, end: Instant) -> bool {
    let id = LeaseId((member.member.0 % 1000) as i64);
    let granted = member.engine.commit(Command::LeaseGrant { id, ttl: 10 }).await;
    assert!(granted.unwrap().result.is_ok());
    let ttl = Duration::from_secs(10);
    while Instant::now() < end {
        sleep(ttl / 3).await;
        if timeout(ttl * 2 / 3, member.engine.leases().keep_alive(id)).await != Ok(Ok(10)) {
            return false;
        }
    }
    true
}

/// The longest pauses of any member's writes, in milliseconds.
#[derive(Debug)]
struct Pauses {
    at_first: u128,
    later: u128,
}

/// Cuts the member `alone` off from the rest of `size` busy ones, none of which may lose its lease.
async fn partition(journal: impl Journal, size: u64, alone: u64) -> Pauses {
    let (cluster, members, writes) = under_load(journal, size).await;
    // One abandoned lease ends in each second of the partition.
    let abandon =
        |ttl| members[0].engine.commit(Command::LeaseGrant { id: LeaseId(1000 + ttl), ttl });
    assert!(join_all((5..40).map(abandon)).await.iter().all(Result::is_ok));

    let epoch = members[0].engine.epoch();
    let began = Instant::now();
    let settled = began + Duration::from_secs(15);
    let end = settled + Duration::from_secs(25);

    let leases = members.iter().map(|member| keeps_lease(member, end));
    let cut = async {
        sleep(Duration::from_secs(2)).await;
        for other in (1..=size).filter(|n| *n != alone) {
            cluster.network.cut(MemberId(alone), MemberId(other), true);
        }
    };
    let (kept, ()) = join(join_all(leases), cut).await;
    assert!(kept.iter().all(|kept| *kept), "{kept:?}");
    assert!(members.iter().any(|member| member.engine.cluster().role() == Role::Detached));
    assert_eq!(members[1].engine.epoch(), Epoch(epoch.0 + 1));

    let longest = |since| writes.iter().map(|it| it.longest_pause(since)).max().unwrap();
    Pauses { at_first: longest(began).as_millis(), later: longest(settled).as_millis() }
}

#[tokio::test(start_paused = true)]
async fn all_members_take_turns_after_the_leader_is_cut_off() {
    let pauses = partition(DistantDatabase::new(Duration::from_millis(100), 1), 3, 1).await;
    assert!(pauses.at_first < 2500 && pauses.later < 1600, "{pauses:?}");
}

#[tokio::test(start_paused = true)]
async fn all_members_take_turns_after_a_follower_is_cut_off() {
    let pauses = partition(DistantDatabase::new(Duration::from_millis(250), 1), 3, 3).await;
    assert!(pauses.at_first < 6500 && pauses.later < 3800, "{pauses:?}");
}

#[tokio::test(start_paused = true)]
async fn all_members_take_turns_on_a_near_database() {
    let pauses = partition(DistantDatabase::new(Duration::from_millis(10), 1), 3, 3).await;
    assert!(pauses.at_first < 1500, "{pauses:?}");
}

#[tokio::test(start_paused = true)]
async fn all_members_take_turns_on_a_distant_bucket() {
    let pauses = partition(SlowJournal::bucket(Duration::from_millis(150)), 3, 3).await;
    assert!(pauses.at_first < 6000 && pauses.later < 3600, "{pauses:?}");
}

#[tokio::test(start_paused = true)]
async fn five_members_take_turns() {
    let pauses = partition(DistantDatabase::new(Duration::from_millis(100), 1), 5, 3).await;
    assert!(pauses.at_first < 4000, "{pauses:?}");
}

#[tokio::test(start_paused = true)]
async fn the_gaps_for_a_dead_member_cause_no_election_and_come_to_an_end() {
    let round_trip = Duration::from_millis(500);
    let (_cluster, mut members, writes) = under_load(SlowJournal::bucket(round_trip), 3).await;
    let epoch = members[0].engine.epoch();
    let began = Instant::now();
    members.remove(2).kill().await;
    sleep(Duration::from_secs(35)).await;

    let pause = writes[1].longest_pause(began);
    assert!(pause < Duration::from_secs(3) + 3 * round_trip, "{pause:?}");
    assert_eq!(members[1].engine.epoch(), epoch);

    let calm = Instant::now();
    sleep(Duration::from_secs(10)).await;
    let pause = writes[1].longest_pause(calm);
    assert!(pause < 3 * round_trip, "{pause:?}");
}
