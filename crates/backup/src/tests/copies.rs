//! A copy of a store neither serves in the place of a later state nor writes to the archive.

use journal::Objects;
use state::Revision;

use super::support::{Fault, pass, simulate};
use crate::{Refusal, Target, TimelineId};

/// The timelines that a refusal asks to abandon.
fn lacking(refusal: Option<Refusal>) -> Vec<u32> {
    match refusal {
        Some(Refusal::Behind { timelines, .. }) => timelines.iter().map(|id| id.0).collect(),
        other => panic!("the store is not behind: {other:?}"),
    }
}

#[test]
fn an_old_copy_is_refused_until_the_later_history_is_abandoned() {
    simulate(async |world| {
        let member = world.start().await;
        member.write("common", 2).await;
        let old = world.copy().await;
        let newest = member.write("later", 1).await;
        drop(member);

        let before = world.archive.list().await;
        assert_eq!(lacking(old.try_start().await.err()), [1]);
        assert_eq!(world.archive.list().await, before);
        assert_eq!(world.restore(Target::Latest).await, Ok(newest));

        world.abandon(1).await.unwrap();
        let asked = world.restore(Target::Latest).await.unwrap_err().to_string();
        assert!(asked.contains("timeline 1, which was abandoned"), "{asked}");
        assert_eq!(world.catalog().await.last_entries(), []);

        let kept = old.start().await.write("again", 1).await;
        assert!(kept.0 > Revision(800_000_000_000), "no revision is given out twice");
        assert_eq!(world.restore(Target::Latest).await, Ok(kept));
        assert_eq!(lacking(world.try_start().await.err()), [2], "the two have changed places");

        let catalog = world.catalog().await;
        let astray = catalog.timelines().map(|it| catalog.was_astray_at(it.end().time));
        assert_eq!(Vec::from_iter(astray), [true, false]);
    });
}

#[test]
fn a_copy_of_an_idle_store_ends_and_the_original_goes_on() {
    simulate(async |world| {
        let original = world.start().await;
        let expected = original.write("a", 2).await;

        let refusal = world.copy().await.try_start().await.err();
        assert_eq!(refusal, Some(Refusal::Copy(TimelineId(1))));
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));

        let expected = original.write("b", 1).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
        assert_eq!((world.current().await, original.archiver.stats().rival), (vec![1], None));
    });
}

#[test]
fn a_store_that_was_moved_to_another_disk_continues_its_timeline() {
    simulate(async |world| {
        world.start().await.write("a", 2).await;
        let expected = world.copy().await.start().await.write("b", 1).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
        assert_eq!(world.catalog().await.timelines().count(), 1);
    });
}

#[test]
fn an_original_that_could_not_answer_is_not_stopped_and_reports_the_fork() {
    simulate(async |world| {
        let original = world.start().await;
        original.write("common", 2).await;

        // The copy has the archive for itself, while the original has none.
        let mut copy = world.copy().await;
        copy.archive = Default::default();
        let volume = world.archive.mount(Default::default());
        copy.archive.mount(volume.clone());
        world.fail(Fault::Outage);
        copy.start().await.write("copy", 2).await;
        original.write("original", 1).await;

        world.archive.mount(volume);
        world.fail(Fault::None);
        pass(400).await;
        original.write("later", 1).await;
        assert!(original.archiver.refusal().is_none());
        assert_eq!(world.current().await, [1, 2]);
        assert!(original.archiver.stats().rival.is_some());
        assert!(
            world.restore(Target::Latest).await.unwrap_err().to_string().contains("--timeline")
        );
    });
}

#[test]
fn an_old_copy_that_started_during_an_outage_ends_when_the_archive_returns() {
    for is_stopping in [false, true] {
        simulate(async |world| {
            let member = world.start().await;
            let old = world.copy().await;
            let newest = member.write("lost", 5).await;
            drop(member);

            world.fail(Fault::Outage);
            let member = old.start().await;
            assert!(member.write("again", 10).await.0 > newest.0);
            world.fail(Fault::None);

            let archiver = member.archiver.clone();
            if is_stopping {
                member.stop().await.unwrap_err();
            } else {
                pass(5).await;
                assert!(member.engine.stopping());
            }
            assert_eq!(lacking(archiver.refusal()), [1]);
            assert_eq!(world.restore(Target::Latest).await, Ok(newest));
        });
    }
}

#[test]
fn an_archive_without_its_owner_is_not_taken() {
    simulate(async |world| {
        let expected = world.start().await.write("a", 1).await;
        let mut stranger = world.restored(2).await;
        stranger.local = Default::default();

        world.archive.delete("owner").await.unwrap();
        assert!(stranger.bind().await.is_err());

        for name in world.archive.names().await.unwrap().iter().filter(|it| it.starts_with("owner"))
        {
            world.archive.delete(name).await.unwrap();
        }
        assert_eq!(crate::owner::is_used(&world.store).await, Ok(true));
        assert_eq!(lacking(stranger.try_start().await.err()), [1]);
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
    });
}
