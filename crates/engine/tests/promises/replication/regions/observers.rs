//! An observer serves everything, never leads, and delays nobody.

use std::sync::atomic::Ordering;
use std::time::Duration;

use state::{Epoch, MemberId};
use tokio::time::sleep;

use super::atlas::LOCAL_HOP;
use super::fixture::{
    FAR, FAR_OBSERVER, HOME, HOME_OBSERVER, ROUND_TRIPS, Regions, SETTLING, party,
};
use crate::support::put;

#[tokio::test(start_paused = true)]
async fn an_observer_does_not_lead_even_as_the_nearest_or_the_last_member() {
    let mut regions = Regions::settled(ROUND_TRIPS[0], &[FAR, HOME_OBSERVER]).await;
    let epoch = regions.epoch();
    let appends = regions.clients[&2].appends.load(Ordering::Relaxed);
    assert_eq!(regions.leaders(), [1]);
    for to in [None, Some(MemberId(2))] {
        assert!(regions.engine(1).cluster().transfer_leadership(to).await.is_err());
    }

    regions.engine(2).commit(put("key", "value")).await.unwrap();
    regions.kill(1).await;
    assert!(regions.engine(2).commit(put("key", "without a leader")).await.is_err());
    sleep(Duration::from_secs(30)).await;

    // Reads need only the journal.
    let view = regions.engine(2).linearizable_view().await.unwrap();
    assert_eq!(view.get(b"key").unwrap().value, b"value");
    assert_eq!(regions.epoch(), epoch);
    assert_eq!(regions.clients[&2].appends.load(Ordering::Relaxed), appends);
}

#[tokio::test(start_paused = true)]
async fn an_observer_that_starts_first_leaves_the_lead_to_another() {
    let regions = Regions::settled(ROUND_TRIPS[0], &[HOME_OBSERVER, FAR]).await;
    assert_eq!(regions.leaders(), [2]);
    assert_eq!(regions.epoch(), Epoch(1));
    regions.time_put(1).await;
}

/// For any other member that is gone, the leader pauses four times a second.
#[tokio::test(start_paused = true)]
async fn an_observer_that_is_dead_or_cut_off_causes_no_pause() {
    for is_dead in [true, false] {
        let mut regions = Regions::settled(ROUND_TRIPS[0], &[HOME, FAR_OBSERVER]).await;
        let epoch = regions.epoch();
        if is_dead {
            regions.kill(2).await;
        } else {
            regions.atlas.cut(party(1), party(2));
        }

        for _ in 0..500 {
            assert_eq!(regions.time_put(1).await, 2 * LOCAL_HOP);
            sleep(Duration::from_millis(5)).await;
        }
        assert_eq!(regions.epoch(), epoch);
    }
}

/// Its clients must move to another member, or their leases would run out.
#[tokio::test(start_paused = true)]
async fn a_member_that_can_neither_forward_nor_append_reports_no_leader() {
    for seat in [FAR, FAR_OBSERVER, HOME_OBSERVER] {
        let regions = Regions::settled(ROUND_TRIPS[0], &[HOME, seat]).await;
        let _load = regions.load(&[1]);
        regions.atlas.cut(party(1), party(2));
        sleep(SETTLING).await;
        assert_eq!(regions.leaders(), [1]);
        assert!(!regions.engine(2).cluster().has_leader());

        regions.atlas.heal();
        sleep(Duration::from_secs(2)).await;
        assert!(regions.engine(2).cluster().has_leader());
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_restarted_as_an_observer_leads_no_more() {
    let mut regions = Regions::settled(ROUND_TRIPS[0], &[HOME, HOME]).await;
    regions.kill(2).await;
    regions.kill(1).await;
    regions.seats[0] = HOME_OBSERVER;
    regions.start(1).await;
    assert!(regions.engine(1).commit(put("key", "")).await.is_err());
    assert!(regions.leaders().is_empty() && !regions.engine(1).cluster().has_leader());

    regions.start(2).await;
    sleep(SETTLING).await;
    assert_eq!(regions.leaders(), [2]);
    regions.time_put(1).await;
}
