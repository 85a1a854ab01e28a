//! A busy leader leaves gaps for the members that cannot reach it, on a slow journal too.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use state::{Epoch, MemberId};
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, TestMember};
use super::slow_journal::SlowJournal;
use crate::support::put;

/// The moments at which a member has acknowledged a write.
#[derive(Clone, Default)]
struct Writes(Arc<Mutex<Vec<Instant>>>);

impl Writes {
    /// Begins two writes in each round trip, whether or not earlier ones have ended.
    fn through(member: &TestMember, round_trip: Duration) -> Self {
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
                sleep(round_trip / 2).await;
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

async fn three_under_load(round_trip: Duration) -> (Cluster, [TestMember; 3], [Writes; 3]) {
    let cluster = Cluster::new(Arc::new(SlowJournal::bucket(round_trip)));
    let members = cluster.three().await;
    // The pauses that follow the beginning of an epoch are over.
    sleep(Duration::from_secs(10)).await;
    let writes = members.each_ref().map(|member| Writes::through(member, round_trip));
    sleep(10 * round_trip).await;
    (cluster, members, writes)
}

#[tokio::test(start_paused = true)]
async fn every_member_writes_while_a_busy_leader_is_cut_off_from_the_others() {
    for round_trip in [100, 200].map(Duration::from_millis) {
        let (cluster, members, writes) = three_under_load(round_trip).await;
        let epoch = members[0].engine.epoch();
        let began = Instant::now();
        for other in [2, 3] {
            cluster.network.cut(MemberId(1), MemberId(other), true);
        }
        let limit = Duration::from_secs(3) + 40 * round_trip;
        sleep(3 * limit).await;

        let pauses = writes.each_ref().map(|writes| writes.longest_pause(began));
        assert!(pauses.iter().all(|pause| *pause < limit), "{round_trip:?}: {pauses:?}");
        assert_eq!(members[1].engine.epoch(), Epoch(epoch.0 + 1), "{round_trip:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_gaps_for_a_dead_member_cause_no_election_and_come_to_an_end() {
    let round_trip = Duration::from_millis(500);
    let (_cluster, [first, second, third], writes) = three_under_load(round_trip).await;
    let epoch = first.engine.epoch();
    let began = Instant::now();
    third.kill().await;
    sleep(Duration::from_secs(35)).await;

    let pause = writes[1].longest_pause(began);
    assert!(pause < Duration::from_secs(3) + 3 * round_trip, "{pause:?}");
    assert_eq!(second.engine.epoch(), epoch);

    let calm = Instant::now();
    sleep(Duration::from_secs(10)).await;
    let pause = writes[1].longest_pause(calm);
    assert!(pause < 3 * round_trip, "{pause:?}");
}
