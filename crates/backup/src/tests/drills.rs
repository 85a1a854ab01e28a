//! A restored store that writes to the archive beside the original destroys nothing, and neither
//! side wins by itself.

use std::time::Duration;

use engine::StoreId;
use state::{Revision, Timestamp};

use super::support::{Fault, World, contents, pass, simulate};
use crate::{Ends, Refusal, Retention, Selection, Target, TimelineId};

async fn asks(world: &World, target: Target) -> bool {
    world.restore(target).await.is_err_and(|error| error.to_string().contains("--timeline"))
}

#[test]
fn a_drill_beside_an_idle_store_forks_the_archive_until_it_is_abandoned() {
    simulate(async |world| {
        let original = world.start().await;
        let expected = original.write("real", 2).await;
        let drill = world.restored(2).await.start().await;
        drill.write("drill", 5).await;

        assert_eq!(world.current().await, [1, 2]);
        assert_eq!(original.archiver.stats().rival, Some(TimelineId(2)));
        assert!(
            asks(&world, Target::Latest).await && asks(&world, Target::Time(world.now())).await
        );
        assert!(world.abandon(2).await.unwrap_err().to_string().contains("a running store"));

        // A rollback means the store's own side.
        let selection = Selection { target: Target::Time(world.now()), timeline: None };
        let own = crate::restore(&original.binding.store, selection, &mut |_, _| {}).await.unwrap();
        assert_eq!(contents(&own.state), expected);

        drop(drill);
        world.abandon(2).await.unwrap();
        pass(2).await;
        assert_eq!(original.archiver.stats().rival, None);
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
        assert_eq!(world.restore(Target::Time(world.now())).await, Ok(expected));
    });
}

#[test]
fn a_time_after_a_drill_is_found_in_the_timeline_that_went_on() {
    simulate(async |world| {
        let original = world.start().await;
        world.restored(2).await.start().await.write("drill", 5).await;

        let expected = original.write("later", 5).await;
        let time = world.now();
        pass(1).await;
        original.write("last", 1).await;
        let (found, warnings) = world.at(Timestamp(time.0 - 1)).await;
        assert_eq!(found, expected);
        assert!(warnings.contains("--timeline 2"), "{warnings}");
    });
}

#[test]
fn the_retention_of_a_drill_deletes_nothing_of_the_original() {
    for is_running in [true, false] {
        simulate(async |mut world| {
            world.options.checkpoint_after = 500;
            let original = world.start().await;
            original.write("real", 20).await;
            let _original = is_running.then_some(original);
            let before = world.names("").await;

            let mut drill = world.restored(2).await;
            drill.options.retention = Retention::Age(Duration::from_secs(4));
            drill.start().await.write("drill", 30).await;
            let after = world.names("").await;
            assert!(before.iter().all(|name| after.contains(name)));
        });
    }
}

#[test]
fn a_store_that_was_replaced_does_not_come_back_by_itself() {
    simulate(async |world| {
        world.start().await.write("old", 2).await;
        let unused = world.restored(3).await;
        let expected = world.restored(2).await.start().await.write("new", 2).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));

        // Neither does one that was restored before the replacement wrote.
        for outdated in [&world, &unused] {
            let refusal = outdated.try_start().await.err();
            assert!(matches!(refusal, Some(Refusal::Behind { .. })), "{refusal:?}");
        }

        // The store that counts may have a part of the abandoned timeline, until it shows
        // otherwise.
        world.abandon(2).await.unwrap();
        assert!(
            asks(&world, Target::Latest).await && asks(&world, Target::Time(world.now())).await
        );
        let expected = world.start().await.write("again", 1).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
        assert_eq!(world.current().await, [1]);
    });
}

#[test]
fn an_account_that_is_not_loaded_goes_by_its_catalogue() {
    for is_drill in [true, false] {
        simulate(async |service| {
            let catalogue = service.start().await;
            let mut account = World::account_of(&catalogue);
            let real = account.start().await.write("real", 2).await;
            let _catalogue = is_drill.then_some(catalogue);

            let other_catalogue = service.restored(2).await.start().await;
            let mut other = account.restored(2).await;
            other.service = Some(other_catalogue.binding.clone());
            let restored = other.start().await.write("other", 1).await;

            if is_drill {
                let store = account.bind().await.unwrap().store;
                let found = crate::restore(&store, Selection::default(), &mut |_, _| {}).await;
                assert_eq!(contents(&found.unwrap().state), real);

                let erasing = other.bind().await.unwrap().store;
                assert_eq!(account.start().await.contents().await, real);
                assert_eq!(erasing.erase_own_timelines().await, Ok(true));
                assert_eq!(account.restore(Target::Latest).await, Ok(real));
            } else {
                account.service = other.service.clone();
                assert!(matches!(account.try_start().await.err(), Some(Refusal::Behind { .. })));
                assert_eq!(account.restore(Target::Latest).await, Ok(restored));
            }
        });
    }
}

#[test]
fn a_timeline_replaces_all_before_it_or_none_wherever_its_start_is_interrupted() {
    for uploads in 0..12 {
        simulate(async |world| {
            // After a fork, a restored store has two timelines to replace.
            let original = world.start().await;
            original.write("real", 2).await;
            world.restored(2).await.start().await.write("drill", 2).await;
            drop(original);

            let restored = world.restored(3).await;
            restored.bind().await.unwrap();
            world.fail(Fault::OutageAfterUploads(uploads));
            drop(restored.start().await);
            world.fail(Fault::None);

            let expected = restored.start().await.write("new", 2).await;
            assert_eq!(world.restore(Target::Latest).await, Ok(expected), "{uploads} uploads");
        });
    }
}

#[test]
fn a_store_that_goes_on_from_the_original_leaves_a_fork_as_it_is() {
    for (lacks, is_abandoned) in [(0, false), (0, true), (1, false), (1, true)] {
        simulate(async |world| {
            let original = world.start().await;
            let (revision, _) = original.write("real", 2).await;
            world.restored(2).await.start().await.write("drill", 5).await;
            drop(original);
            if is_abandoned {
                world.abandon(2).await.unwrap();
            }

            let revision = Revision(revision.0 - lacks);
            let ends = Ends::after(&world.catalog().await, &[StoreId(1)], revision);
            let started = world.successor(3, ends).await.try_start().await;

            let expected: &[u32] = match (lacks, is_abandoned) {
                (0, false) => &[2, 3],
                (0, true) => &[3],
                (_, false) => &[1, 2],
                (_, true) => &[1],
            };
            assert_eq!(started.is_ok(), lacks == 0);
            assert_eq!(world.current().await, expected);
        });
    }
}

#[test]
fn a_store_that_was_restored_before_the_last_writes_of_the_original_is_behind() {
    for is_running in [true, false] {
        simulate(async |world| {
            let original = world.start().await;
            original.write("early", 2).await;
            let restored = world.restored(2).await;
            let expected = original.write("late", 1).await;
            let _original = is_running.then_some(original);

            let refusal = restored.try_start().await.err();
            assert!(matches!(refusal, Some(Refusal::Behind { .. })), "{refusal:?}");
            assert_eq!(world.restore(Target::Latest).await, Ok(expected));
        });
    }
}
