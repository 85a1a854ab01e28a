//! Each entry crosses to a region once, and no member depends on its relay.

use std::time::Duration;

use tokio::time::sleep;

use super::atlas::Party;
use super::fixture::{FAR, FAR_OBSERVER, HOME, ROUND_TRIPS, Regions, SETTLING, Seat, party};
use crate::replication::cluster::assert_agree;
use crate::support::put;

const SEATS: [Seat; 4] = [HOME, FAR, FAR, FAR_OBSERVER];
const VALUE_BYTES: usize = 10_000;
const PUTS: usize = 100;

/// Puts values at home for three seconds, while clients read at `readers`. Returns how often each
/// value has crossed to the far region.
async fn crossings(regions: &Regions, readers: &[u64]) -> f64 {
    let _load = regions.load(readers);
    let value = "v".repeat(VALUE_BYTES);
    regions.atlas.take_crossed();
    for _ in 0..PUTS {
        regions.engine(1).commit(put("key", &value)).await.unwrap();
        sleep(Duration::from_millis(30)).await;
    }
    sleep(Duration::from_secs(1)).await;
    regions.atlas.take_crossed() as f64 / (PUTS * VALUE_BYTES) as f64
}

/// The far member that relays, and the two behind it.
fn relay_and_others(regions: &Regions) -> (u64, Vec<u64>) {
    let (relays, others): (Vec<u64>, Vec<u64>) =
        (2..=4).partition(|n| regions.standing(*n).relay.is_none());
    assert_eq!(relays.len(), 1, "one member takes the entries from the leader");
    (relays[0], others)
}

#[tokio::test(start_paused = true)]
async fn an_entry_crosses_once_to_a_region_with_three_members() {
    for round_trip in ROUND_TRIPS {
        let regions = Regions::settled(round_trip, &SEATS).await;
        let crossings = crossings(&regions, &[2, 3, 4]).await;
        assert!((1.0..1.05).contains(&crossings), "{crossings} times at {round_trip:?}");
        assert_agree(&regions.members()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn another_member_relays_when_the_relay_is_killed() {
    let round_trip = ROUND_TRIPS[0];
    let mut regions = Regions::settled(round_trip, &SEATS).await;
    let (relay, others) = relay_and_others(&regions);
    let epoch = regions.epoch();

    regions.kill(relay).await;
    for n in &others {
        let took = regions.time_put(*n).await;
        assert!(took <= 5 * round_trip, "{took:?}");
    }

    sleep(SETTLING).await;
    let crossings = crossings(&regions, &others).await;
    assert!((1.0..1.05).contains(&crossings), "{crossings} times");
    assert_eq!(regions.epoch(), epoch);
}

#[tokio::test(start_paused = true)]
async fn members_go_on_when_their_relay_is_cut_from_them_or_from_home() {
    for is_cut_from_home in [false, true] {
        let regions = Regions::settled(ROUND_TRIPS[0], &SEATS).await;
        let (relay, others) = relay_and_others(&regions);
        let parties = if is_cut_from_home {
            [party(1), Party::Journal]
        } else {
            [party(others[0]), party(others[1])]
        };
        for other in parties {
            regions.atlas.cut(party(relay), other);
        }

        let took = regions.time_put(others[0]).await;
        assert!(took <= Duration::from_secs(2), "{took:?}");

        // They do not return to it again and again.
        sleep(Duration::from_secs(3)).await;
        for nth in 0..200 {
            let took = regions.time_put(others[nth % 2]).await;
            assert!(took <= 2 * ROUND_TRIPS[0], "{took:?}, cut from home: {is_cut_from_home}");
        }
    }
}
