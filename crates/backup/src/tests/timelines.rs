//! Histories that fork, and clusters that are not related.

use encryption::Encryption;
use engine::timeline::Bases;
use journal::{Append, Journal, MemoryJournal, MemoryObjects, Objects, Slot};
use state::{Command, Revision, Timeline, Timestamp};

use super::support::{Fault, Member, World, contents, pass, simulate};
use crate::owner::{self, Owner};
use crate::{Error, Selection, Target, TimelineId};

async fn copy_of(journal: &MemoryJournal) -> MemoryJournal {
    let copy = MemoryJournal::default();
    for record in journal.read(Slot(1), usize::MAX).await.unwrap() {
        let appended = copy.append(record.slot, record.nonce, record.body).await;
        assert!(matches!(appended, Append::Committed));
    }
    copy
}

async fn lost_revision(world: &World) -> Option<Revision> {
    crate::lost_revision(&world.catalog().await, &world.journal).await.unwrap()
}

#[test]
fn a_journal_that_was_rolled_back_starts_a_timeline() {
    simulate(async |world| {
        let old = world.start().await.write("old", 5).await;
        let before = world.now();
        pass(1).await;
        // The restart fills the slot again, with another entry.
        world.journal.forget(Slot(6));
        let new = world.start().await.write("new", 3).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(new));
        assert_eq!(world.restore(Target::Time(before)).await, Ok(old));
        let target = Target::Revision(old.0);
        assert!(world.restore(target).await.unwrap_err().to_string().contains("--timeline"));
        let restored =
            world.select(Selection { target, timeline: Some(TimelineId(1)) }).await.unwrap();
        assert_eq!((contents(&restored.state), restored.highest_revision), (old, Revision(8)));
        assert_eq!(world.problems().await, "");
    });
}

#[test]
fn two_running_copies_of_a_cluster_are_not_mixed() {
    simulate(async |mut world| {
        let original = world.start().await;
        original.write("common", 2).await;
        world.journal = copy_of(&world.journal).await;
        let copy = world.start().await;
        copy.write("copy", 2).await;
        let ahead = original.write("original", 5).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(ahead));
        pass(400).await;
        for (id, member) in [(1, &original), (2, &copy)] {
            let expected = member.write("later", 1).await;
            let selection = Selection { target: Target::Latest, timeline: Some(TimelineId(id)) };
            assert_eq!(contents(&world.select(selection).await.unwrap().state), expected);
        }
        assert!(
            world.restore(Target::Latest).await.unwrap_err().to_string().contains("--timeline")
        );
    });
}

#[test]
fn only_a_restored_cluster_may_share_the_archive() {
    simulate(async |world| {
        world.start().await;
        let before = world.archive.list().await;
        let other = MemoryObjects::default();
        assert!(matches!(owner::bind(&world.store, &other, "url").await, Err(Error::Refused(_))));
        assert_eq!(world.archive.list().await, before);
        Owner::of(&world.store).await.unwrap().unwrap().copy_to(&other).await.unwrap();
        owner::bind(&world.store, &other, "url").await.unwrap();
    });
}

#[test]
fn a_drill_does_not_count_once_the_store_has_written_beside_it() {
    simulate(async |mut world| {
        let original = world.start().await;
        original.write("common", 2).await;
        let old_copy = copy_of(&world.journal).await;
        original.write("original", 1).await;

        let journal = std::mem::replace(&mut world.journal, old_copy);
        assert_eq!(lost_revision(&world).await, Some(Revision(4)));
        let drilled = world.start().await.write("drill", 20).await;
        world.journal = journal;
        assert!(drilled.0 > original.contents().await.0);
        assert_eq!(lost_revision(&world).await, Some(drilled.0), "it may be the successor");

        let expected = original.write("later", 5).await;
        assert_eq!(lost_revision(&world).await, None);
        let time = world.now();
        pass(1).await;
        original.write("last", 1).await;
        let (found, warnings) = world.at(Timestamp(time.0 - 1)).await;
        assert_eq!(found, expected);
        assert!(warnings.contains("--timeline 2"), "{warnings}");
    });
}

#[test]
fn a_revision_is_found_in_the_timeline_that_has_not_jumped_over_it() {
    simulate(async |mut world| {
        let first = world.start().await;
        first.write("common", 1).await;
        let old_copy = copy_of(&world.journal).await;
        let lost = first.write("lost", 3).await;
        drop(first);

        world.journal = old_copy;
        let second = world.start().await;
        let jump = Timeline { first: Revision(1_800_000_000_000_000), base: None };
        second.engine.commit_internal(Command::Timeline(jump)).await.unwrap().result.unwrap();
        let new = second.write("new", 1).await;

        assert_eq!(world.catalog().await.timelines().count(), 2);
        assert_eq!(world.restore(Target::Revision(lost.0)).await, Ok(lost));
        assert_eq!(world.restore(Target::Revision(new.0)).await, Ok(new));
        assert_eq!(world.problems().await, "");
    });
}

/// Rolls the member's store back to a revision of its archive, which stops its engine.
async fn roll_back(world: &World, member: &Member, to: Revision) {
    let selection = Selection { target: Target::Revision(to), timeline: None };
    let earlier = world.select(selection).await.unwrap().state;
    let bases = Bases::new(world.checkpoints.as_ref().unwrap(), None, &Encryption::default());
    let engine = member.engine.clone();

    world.fail(Fault::Outage);
    member.write("unarchived", 2).await;
    let work = move || engine.roll_back(&bases, &earlier, || true).map(drop);
    tokio::task::spawn_blocking(work).await.unwrap().unwrap();
}

#[test]
fn a_rollback_ends_the_timeline_with_all_entries_before_it() {
    for is_flushed in [true, false] {
        simulate(async |mut world| {
            let folder = tempfile::tempdir().unwrap();
            world.checkpoints = Some(folder.path().join("checkpoints"));
            let member = world.start().await;
            let good = member.write("good", 1).await;
            let bad = member.write("bad", 1).await;
            let before = Timestamp(world.now().0 - 1000);
            let last = Revision(bad.0.0 + 2);
            roll_back(&world, &member, good.0).await;

            if is_flushed {
                world.fail(Fault::None);
                member.stop().await.unwrap();
                assert_eq!(world.catalog().await.highest_revision(), Some(last));
                world.fail(Fault::Outage);
            } else {
                drop(member);
            }

            // The new timeline counts as lag until it has its checkpoint, and covers the time since
            // it began.
            let member = world.start().await;
            let rolled_back = member.contents().await;
            let after = world.now();
            pass(60).await;
            assert!(member.archiver.lag().as_secs() >= 60);
            world.fail(Fault::None);
            pass(5).await;
            assert!(member.archiver.lag().is_zero());
            let latest = member.write("new", 1).await;

            assert_eq!(world.catalog().await.timelines().count(), 2);
            assert_eq!(world.restore(Target::Revision(last)).await.unwrap().0, last);
            assert_eq!(world.restore(Target::Time(before)).await, Ok(bad));
            assert_eq!(world.restore(Target::Time(after)).await, Ok(rolled_back));
            assert_eq!(world.restore(Target::Latest).await, Ok(latest));
            assert_eq!(world.problems().await, "");
        });
    }
}

#[test]
fn the_number_of_a_deleted_timeline_is_not_used_while_notes_date_it() {
    simulate(async |mut world| {
        world.start().await.write("a", 1).await;
        for name in world.names("").await {
            world.archive.delete(&name).await.unwrap();
        }

        world.journal = MemoryJournal::default();
        let _member = world.start().await;
        assert_eq!(world.catalog().await.last_id(), TimelineId(2));
    });
}

#[test]
fn a_store_that_went_back_while_the_archive_was_away_jumps_when_it_returns() {
    simulate(async |world| {
        let lost = world.start().await.write("lost", 5).await;
        world.journal.forget(Slot(3));
        world.fail(Fault::Outage);
        let member = world.start().await;
        member.archiver.check_start_later();
        assert!(member.write("again", 10).await.0 > lost.0);

        world.fail(Fault::None);
        pass(5).await;
        let latest = member.write("new", 1).await;
        assert!(latest.0 > Revision(1_700_000_000_000_000));
        assert_eq!(world.restore(Target::Latest).await, Ok(latest));
    });
}

#[test]
fn a_stop_does_not_hide_that_the_store_went_back_while_the_archive_was_away() {
    simulate(async |world| {
        let lost = world.start().await.write("lost", 5).await;
        world.journal.forget(Slot(3));
        world.fail(Fault::Outage);
        let member = world.start().await;
        member.archiver.check_start_later();
        assert!(member.write("again", 1).await.0 < lost.0);

        world.fail(Fault::None);
        member.stop().await.unwrap_err();
        assert_eq!(lost_revision(&world).await, Some(lost.0));
    });
}
