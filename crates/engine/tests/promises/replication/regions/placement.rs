//! The leader is beside the journal, and stays there.

use std::time::Duration;

use state::Epoch;
use tokio::time::sleep;

use super::atlas::{Party, Region};
use super::fixture::{FAR, HOME, ROUND_TRIPS, Regions, SETTLING, party};

/// A put at home takes no longer than this, unless it goes to the far region.
const HOME_PUT: Duration = Duration::from_millis(10);

/// The far member has the lowest id, by which it would be the first to claim and to be chosen.
#[tokio::test(start_paused = true)]
async fn a_home_leader_that_restarts_is_followed_by_the_other_home_member() {
    for round_trip in ROUND_TRIPS {
        let mut regions = Regions::settled(round_trip, &[FAR, HOME, HOME]).await;
        for _ in 0..2 {
            let leader = regions.leaders()[0];
            let other = if leader == 2 { 3 } else { 2 };
            let epoch = regions.epoch();

            regions.terminate(leader).await;
            assert!(regions.time_put(other).await <= HOME_PUT);
            regions.start(leader).await;
            sleep(SETTLING).await;

            assert_eq!(regions.leaders(), [other]);
            assert_eq!(regions.epoch(), Epoch(epoch.0 + 1));
            assert!(regions.time_put(leader).await <= HOME_PUT);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_home_leader_that_is_killed_is_followed_by_the_other_home_member() {
    for round_trip in ROUND_TRIPS {
        let mut regions = Regions::settled(round_trip, &[FAR, FAR, HOME, HOME]).await;
        let leader = regions.leaders()[0];
        let other = if leader == 3 { 4 } else { 3 };
        let epoch = regions.epoch();

        regions.kill(leader).await;
        sleep(SETTLING).await;
        assert_eq!(regions.leaders(), [other]);
        assert_eq!(regions.epoch(), Epoch(epoch.0 + 1));
    }
}

#[tokio::test(start_paused = true)]
async fn the_leadership_returns_with_the_only_home_member() {
    for round_trip in ROUND_TRIPS {
        let mut regions = Regions::settled(round_trip, &[FAR, HOME]).await;
        assert_eq!(regions.leaders(), [2]);

        regions.kill(2).await;
        regions.time_put(1).await;
        assert_eq!(regions.leaders(), [1]);

        let _load = regions.load(&[1]);
        regions.start(2).await;
        sleep(SETTLING).await;
        assert_eq!(regions.leaders(), [2]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_leadership_follows_a_journal_that_moves() {
    for round_trip in ROUND_TRIPS {
        let regions = Regions::settled(round_trip, &[HOME, FAR]).await;
        let _load = regions.load(&[1, 2]);
        for (region, beside) in [(Region::Far, 2), (Region::Home, 1)] {
            let epoch = regions.epoch();
            regions.atlas.put(Party::Journal, region);
            sleep(SETTLING).await;

            assert_eq!(regions.leaders(), [beside]);
            assert_eq!(regions.epoch(), Epoch(epoch.0 + 1));
        }
    }
}

/// A member that took itself for far would wait five round trips before it claims.
#[tokio::test(start_paused = true)]
async fn one_slow_ping_does_not_delay_the_member_beside_a_promoted_journal() {
    let round_trip = ROUND_TRIPS[1];
    let mut regions = Regions::settled(round_trip, &[HOME, FAR]).await;
    regions.atlas.cut_regions_apart();
    regions.kill(1).await;
    sleep(SETTLING).await;

    *regions.clients[&2].slow_ping.lock() = Some(round_trip / 2);
    regions.atlas.put(Party::Journal, Region::Far);
    regions.atlas.heal();
    regions.atlas.cut(party(1), party(2));

    let took = regions.time_put(2).await;
    assert!(took <= 3 * round_trip, "{took:?}");
    assert_eq!(regions.leaders(), [2]);
}

/// Many requests take longer than the way to the far region, as on a database that is busy.
#[tokio::test(start_paused = true)]
async fn noisy_distances_do_not_move_the_leadership() {
    let regions = Regions::settled(ROUND_TRIPS[0], &[HOME, HOME, FAR]).await;
    let epoch = regions.epoch();
    let noises: [&[u64]; 3] = [&[0, 120, 5, 40, 2, 300, 8], &[3, 0, 90, 6, 150], &[0, 1, 30]];
    for (client, noise) in regions.clients.values().zip(noises) {
        *client.noise.lock() = noise.iter().copied().map(Duration::from_millis).collect();
    }

    sleep(Duration::from_secs(120)).await;
    assert_eq!(regions.epoch(), epoch);
}

/// An idle leader appends nothing, so a claim from before the healing would find its slot free.
#[tokio::test(start_paused = true)]
async fn a_far_member_that_was_cut_off_does_not_depose_an_idle_leader() {
    for round_trip in ROUND_TRIPS {
        let regions = Regions::settled(round_trip, &[HOME, FAR, FAR]).await;
        let epoch = regions.epoch();
        for millis in [900, 1_300, 2_100, 4_500, 20_000] {
            regions.atlas.cut_regions_apart();
            sleep(Duration::from_millis(millis)).await;
            regions.atlas.heal();
            sleep(Duration::from_secs(5)).await;

            assert_eq!(regions.epoch(), epoch, "after a cut of {millis} ms at {round_trip:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_leaders_overview_shows_at_once_that_a_follower_has_stopped() {
    let mut regions = Regions::settled(ROUND_TRIPS[0], &[HOME, HOME, HOME]).await;
    for (stopped, left) in [(3, 2), (2, 1)] {
        regions.terminate(stopped).await;
        sleep(HOME_PUT).await;
        let overview = regions.engine(1).cluster().overview();
        assert_eq!(overview.iter().filter(|it| it.is_connected).count(), left);
    }
}
