//! The time of a request at a far member, in round trips between the regions.

use std::time::Duration;

use engine::watch::Create;
use state::{Command, KeyRange, LeaseId, MemberId};
use tokio::time::sleep;

use super::atlas::Party;
use super::fixture::{FAR, FAR_OBSERVER, HOME, ROUND_TRIPS, Regions, Seat, party, slowest, timed};
use crate::support::put;

/// Of the far members, one takes its entries from the other.
const SEATS: [Seat; 4] = [HOME, HOME, FAR, FAR_OBSERVER];
const FAR_MEMBERS: [u64; 2] = [3, 4];

#[track_caller]
fn assert_within(took: Duration, round_trips: f64, round_trip: Duration) {
    let needed = took.div_duration_f64(round_trip);
    assert!(needed <= round_trips, "{took:?} are {needed:.2} round trips of {round_trip:?}");
}

#[tokio::test(start_paused = true)]
async fn a_far_put_takes_one_round_trip() {
    for round_trip in ROUND_TRIPS {
        let regions = Regions::settled(round_trip, &SEATS).await;
        for n in FAR_MEMBERS {
            let took = slowest(async || regions.time_put(n).await).await;
            assert!(took >= round_trip, "the member is far");
            assert_within(took, 1.1, round_trip);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_far_read_takes_one_round_trip_while_others_write_and_read() {
    for round_trip in ROUND_TRIPS {
        let regions = Regions::settled(round_trip, &SEATS).await;
        let _load = regions.load(&[1, 3, 4]);
        for n in FAR_MEMBERS {
            let read = async || regions.engine(n).linearizable_view().await.unwrap();
            assert_within(slowest(read).await, 1.2, round_trip);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_far_read_sees_the_put_that_was_just_acknowledged_at_home() {
    let regions = Regions::settled(ROUND_TRIPS[0], &SEATS).await;
    let _load = regions.load(&FAR_MEMBERS);
    for nth in 0..40 {
        let value = nth.to_string();
        regions.engine(1).commit(put("key", &value)).await.unwrap();
        let view = regions.engine(FAR_MEMBERS[nth % 2]).linearizable_view().await.unwrap();
        assert_eq!(view.get(b"key").unwrap().value, value.as_bytes());
    }
}

#[tokio::test(start_paused = true)]
async fn a_far_member_without_the_journal_still_reads_but_fails_its_check() {
    let regions = Regions::settled(ROUND_TRIPS[0], &[HOME, FAR]).await;
    regions.engine(2).check_journal().await.unwrap();

    regions.atlas.cut(party(2), Party::Journal);
    regions.engine(2).linearizable_view().await.unwrap();
    regions.engine(2).check_journal().await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_was_replaced_reports_no_stale_time_to_live() {
    let regions = Regions::settled(ROUND_TRIPS[0], &[HOME, HOME]).await;
    let id = LeaseId(7);
    regions.engine(1).commit(Command::LeaseGrant { id, ttl: 60 }).await.unwrap();
    sleep(Duration::from_secs(30)).await;

    regions.atlas.cut(party(1), party(2));
    regions.atlas.cut(party(1), Party::Journal);
    regions.engine(2).commit(put("key", "new")).await.unwrap();
    assert_eq!(regions.engine(2).leases().keep_alive(id).await, Ok(60));
    sleep(Duration::from_secs(3)).await;

    let heal = async {
        sleep(Duration::from_millis(100)).await;
        regions.atlas.heal();
    };
    let (status, ()) = tokio::join!(regions.engine(1).leases().time_to_live(id, false), heal);
    let ttl = status.unwrap().unwrap().ttl;
    assert!((54..=57).contains(&ttl), "{ttl}");
}

/// The far member still has its connection to the old leader, which knows nothing of the put.
#[tokio::test(start_paused = true)]
async fn a_leader_that_was_replaced_confirms_no_stale_read() {
    let regions = Regions::settled(ROUND_TRIPS[0], &[HOME, HOME, FAR]).await;
    regions.atlas.cut(party(1), party(2));
    regions.atlas.cut(party(1), Party::Journal);
    regions.engine(2).commit(put("key", "new")).await.unwrap();
    assert_eq!(regions.engine(3).status().leader, MemberId(1));

    let view = regions.engine(3).linearizable_view().await.unwrap();
    assert_eq!(view.get(b"key").unwrap().value, b"new");
}

#[tokio::test(start_paused = true)]
async fn a_far_keep_alive_takes_one_round_trip_while_others_write_and_read() {
    for round_trip in ROUND_TRIPS {
        let regions = Regions::settled(round_trip, &SEATS).await;
        let id = LeaseId(7);
        regions.engine(3).commit(Command::LeaseGrant { id, ttl: 60 }).await.unwrap();

        let _load = regions.load(&[1, 3, 4]);
        for n in FAR_MEMBERS {
            let renew =
                async || assert_eq!(regions.engine(n).leases().keep_alive(id).await, Ok(60));
            assert_within(slowest(renew).await, 1.2, round_trip);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_far_watcher_has_an_event_half_a_round_trip_after_its_commit() {
    for round_trip in ROUND_TRIPS {
        let regions = Regions::settled(round_trip, &SEATS).await;
        for n in FAR_MEMBERS {
            let key = format!("watched at {n}");
            let mut stream = regions.engine(n).watch();
            stream
                .create(Create { range: KeyRange::point(key.clone().into()), ..Create::default() });
            assert!(stream.next().await.unwrap().copied().unwrap().created);

            for _ in 0..10 {
                regions.engine(1).commit(put(&key, "")).await.unwrap();
                let event = async {
                    assert_eq!(stream.next().await.unwrap().copied().unwrap().events.len(), 1);
                };
                assert_within(timed(event).await, 0.55, round_trip);
            }
        }
    }
}

/// The cuts end at different stages of the far members' attempts to connect.
#[tokio::test(start_paused = true)]
async fn the_first_write_after_a_healed_cut_takes_five_round_trips() {
    for round_trip in ROUND_TRIPS {
        let regions = Regions::settled(round_trip, &SEATS).await;
        let _load = regions.load(&[1]);
        for millis in [1_500, 3_300, 6_700] {
            regions.atlas.cut_regions_apart();
            sleep(Duration::from_millis(millis)).await;
            regions.atlas.heal();

            let (one, other) = tokio::join!(regions.time_put(3), regions.time_put(4));
            assert_within(one.max(other), 5.0, round_trip);
            sleep(Duration::from_secs(4)).await;
        }
    }
}
