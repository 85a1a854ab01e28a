//! Histories that follow one another, and clusters that are not related.

use encryption::Encryption;
use journal::Objects;
use state::{Command, Revision, Timeline, Timestamp};
use storage::DiskPath;
use storage::checkpoint::base::Bases;

use super::support::{Fault, Member, World, contents, pass, simulate};
use crate::{Error, Selection, Target, TimelineId};

#[test]
fn a_restored_store_starts_a_timeline() {
    simulate(async |world| {
        let old = world.start().await.write("old", 5).await;
        let before = world.now();
        pass(1).await;
        let new = world.restored(2).await.start().await.write("new", 7).await;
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
fn only_a_restored_cluster_may_share_the_archive() {
    simulate(async |world| {
        world.start().await;
        let before = world.archive.list().await;
        let mut other = world.restored(2).await;
        let inherited = std::mem::take(&mut other.local);
        assert!(matches!(other.bind().await, Err(Error::Foreign)));
        assert_eq!(world.archive.list().await, before);
        other.local = inherited;
        assert!(other.bind().await.is_ok());
    });
}

#[test]
fn a_revision_is_found_in_the_timeline_that_has_not_jumped_over_it() {
    simulate(async |world| {
        let first = world.start().await;
        first.write("common", 1).await;
        let lost = first.write("lost", 3).await;
        drop(first);

        let second = world.restored(2).await.start().await;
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
    let bases = Bases::new(
        &DiskPath::real(world.checkpoints.as_ref().unwrap()),
        None,
        &Encryption::default(),
    );
    let engine = member.engine.clone();

    world.fail(Fault::Outage);
    member.write("unarchived", 2).await;
    let first = state::first_revision(engine.clock().wall(), engine.view().revision()).revision;
    let work = move || engine.roll_back(&bases, &earlier, first, || true).map(drop);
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

        world.journal = Default::default();
        let _member = world.start().await;
        assert_eq!(world.catalog().await.last_id(), TimelineId(2));
    });
}

#[test]
fn the_lag_covers_a_rollback_until_its_checkpoint_is_stored() {
    simulate(async |mut world| {
        let folder = tempfile::tempdir().unwrap();
        world.checkpoints = Some(folder.path().join("checkpoints"));
        let member = world.start().await;
        let good = member.write("good", 1).await;
        member.write("bad", 1).await;
        roll_back(&world, &member, good.0).await;
        world.fail(Fault::None);
        member.stop().await.unwrap();

        // Neither a restart nor the time in between hides that a restore gives the mistake.
        world.fail(Fault::OutageAfterUploads(0));
        pass(100).await;
        let member = world.start().await;
        assert!(member.archiver.lag().as_secs() >= 100);

        world.fail(Fault::None);
        pass(10).await;
        assert!(member.archiver.lag().is_zero());
        assert_eq!(world.restore(Target::Latest).await, Ok(member.contents().await));
    });
}
