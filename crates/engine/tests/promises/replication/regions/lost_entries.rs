//! A far member takes reads and entries from its leader, and must still notice that the journal has
//! lost what it has applied.

use std::time::Duration;

use engine::StopReason;
use journal::{Journal, MemoryJournal, Nonce, Slot};
use tokio::time::sleep;

use super::atlas::Party;
use super::fixture::{FAR, HOME, HOME_OBSERVER, ROUND_TRIPS, Regions, SETTLING, party};
use crate::support::put;

/// Has the leader commit `count` entries, and gives the far members time to receive them.
async fn commit_entries(regions: &Regions, count: usize) {
    for nth in 0..count {
        regions.engine(1).commit(put(&format!("key{nth}"), "")).await.unwrap();
    }
    sleep(ROUND_TRIPS[0]).await;
}

async fn assert_diverges(regions: &Regions, n: u64) {
    sleep(Duration::from_secs(10)).await;
    assert_eq!(regions.engine(n).status().stop_reason, Some(StopReason::Diverged));
}

#[tokio::test(start_paused = true)]
async fn a_far_read_fails_after_the_journal_has_lost_entries() {
    let regions = Regions::settled(ROUND_TRIPS[0], &[HOME, FAR, FAR]).await;
    commit_entries(&regions, 5).await;
    regions.journal.forget(regions.engine(2).status().applied);

    let (one, other) =
        tokio::join!(regions.engine(2).linearizable_view(), regions.engine(3).linearizable_view());
    assert!(one.is_err() && other.is_err(), "a read returned a lost entry");
    assert_diverges(&regions, 2).await;
}

/// The leader is sound here, so its word for the end of the journal says nothing about this
/// member's entries. It may be behind the member, level with it, or ahead.
#[tokio::test(start_paused = true)]
async fn a_far_read_fails_on_an_entry_that_the_leader_never_had() {
    for later_entries in [0, 1, 3] {
        let regions = Regions::settled(ROUND_TRIPS[0], &[HOME, FAR]).await;
        commit_entries(&regions, 1).await;
        let last = regions.engine(2).status().applied;

        // An entry as a detached member would append it, which only the far member reads.
        regions.atlas.cut(party(1), Party::Journal);
        let journal = regions.journal.clone();
        let body = journal.read(last, 1).await.unwrap().remove(0).body;
        journal.append(last.next(), Nonce(1), body).await;
        regions.engine(2).linearizable_view().await.unwrap();
        assert_eq!(regions.engine(2).status().applied, last.next());

        regions.journal.forget(last.next());
        regions.atlas.heal();
        regions.atlas.cut(party(2), Party::Journal);
        commit_entries(&regions, later_entries).await;

        let read = regions.engine(2).linearizable_view().await;
        assert!(read.is_err(), "it served another history, {later_entries} entries later");
        assert_eq!(regions.engine(2).status().applied, last.next());
        regions.atlas.heal();
        assert_diverges(&regions, 2).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_far_member_is_not_supplied_with_the_history_of_a_restarted_leader() {
    for lost in [1, 3] {
        let mut regions = Regions::settled(ROUND_TRIPS[0], &[HOME, FAR, FAR]).await;
        commit_entries(&regions, 5).await;
        let last = regions.engine(2).status().applied;

        regions.atlas.cut_regions_apart();
        regions.kill(1).await;
        regions.journal.forget(Slot(last.next().0 - lost));
        regions.start(1).await;
        commit_entries(&regions, 10).await;

        // Only the leader can tell them of the other history.
        regions.atlas.heal();
        for n in [2, 3] {
            regions.atlas.cut(party(n), Party::Journal);
        }
        commit_entries(&regions, 10).await;
        for n in [2, 3] {
            assert!(regions.engine(n).linearizable_view().await.is_err());
            assert_eq!(regions.engine(n).status().applied, last, "with {lost} lost entries");
        }

        regions.atlas.heal();
        assert_diverges(&regions, 2).await;
    }
}

/// A standby was promoted while its primary works, and a member that restarts has found it.
#[tokio::test(start_paused = true)]
async fn a_member_on_a_second_primary_serves_no_stale_read() {
    let mut regions = Regions::settled(ROUND_TRIPS[0], &[HOME, HOME_OBSERVER]).await;
    regions.kill(2).await;
    let promoted = MemoryJournal::default();
    for record in regions.journal.read(Slot(1), usize::MAX).await.unwrap() {
        promoted.append(record.slot, record.nonce, record.body).await;
    }
    regions.journal = promoted;
    regions.start(2).await;

    sleep(SETTLING).await;
    commit_entries(&regions, 1).await;
    assert!(regions.engine(2).linearizable_view().await.is_err());
    assert!(!regions.engine(2).cluster().has_leader());
}
