//! Retention deletes old objects and keeps all that the retained period needs.

use std::time::Duration;

use state::{Command, Revision};

use super::support::{Fault, World, pass, simulate};
use crate::{Retention, Target};

#[test]
fn every_moment_within_the_age_stays() {
    simulate(async |mut world| {
        world.options.retention = Retention::Age(Duration::from_secs(30));
        (world.options.checkpoint_after, world.options.merge_segments) = (500, 5);
        let member = world.start().await;
        let mut history = Vec::new();
        for round in 0..60_usize {
            history.push((world.now(), member.write("a", 1).await));
            let (time, expected) = history[round.saturating_sub(14)];
            assert_eq!(world.restore(Target::Time(time)).await, Ok(expected));
        }
        assert!(world.restore(Target::Time(history[0].0)).await.is_err());
        pass(100).await;
        assert_eq!(world.names("checkpoint").await.len(), 1);
        assert_eq!(world.restore(Target::Latest).await, Ok(history[59].1));
        assert_eq!(world.problems().await, "");
    });
}

#[test]
fn the_newest_checkpoints_stay() {
    simulate(async |mut world| {
        world.options.retention = Retention::Checkpoints(2.try_into().unwrap());
        world.options.checkpoint_after = 500;
        let member = world.start().await;
        let expected = member.write("a", 40).await;
        pass(5).await;
        let catalog = world.catalog().await;
        let timeline = catalog.timelines().next().unwrap();
        assert_eq!(timeline.checkpoints().len(), 2);
        assert!(timeline.start().revision.0 > 1);
        assert!(timeline.segments().iter().all(|segment| segment.end >= timeline.start()));
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
        assert_eq!(world.problems().await, "");
    });
}

#[test]
fn a_timeline_ages_from_the_start_of_its_successor() {
    simulate(async |mut world| {
        world.options.retention = Retention::Age(Duration::from_secs(100));
        let old = world.start().await.write("a", 3).await;
        pass(1000).await;
        let downtime = world.now();
        pass(1).await;
        let _member = world.restored(2).await.start().await;
        pass(90).await;
        assert_eq!(world.restore(Target::Time(downtime)).await, Ok(old));
        pass(50).await;
        assert!(world.names("").await.iter().all(|name| name.starts_with("0002")));
    });
}

#[test]
fn restarts_do_not_keep_objects_young() {
    simulate(async |mut world| {
        world.options.retention = Retention::Age(Duration::from_secs(100));
        world.options.checkpoint_after = 500;
        let first = world.start().await.write("a", 10).await;

        for _ in 0..6 {
            let _member = world.start().await;
            pass(60).await;
        }
        assert!(world.restore(Target::Revision(Revision(1))).await.is_err());
        assert_eq!(world.restore(Target::Latest).await, Ok(first));
        assert!(world.catalog().await.sightings().count() <= 5, "old notes are deleted");
    });
}

#[test]
fn an_archive_that_refuses_deletes_gets_backups_and_expires_them_later() {
    simulate(async |mut world| {
        world.options.retention = Retention::Age(Duration::from_secs(100));
        (world.options.checkpoint_after, world.options.merge_segments) = (500, 4);
        world.fail(Fault::RefusedDeletes);
        let member = world.start().await;
        member.write("a", 20).await;
        assert_eq!(member.archiver.stats().failures, 0, "nothing has expired yet");

        let expected = member.write("b", 60).await;
        assert!(member.archiver.stats().failures > 0);
        assert_eq!(member.archiver.lag(), Duration::ZERO);
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));

        drop(member);
        world.options.retention = Retention::Unlimited;
        let member = world.start().await;
        member.write("c", 20).await;
        assert_eq!(member.archiver.stats().failures, 0);

        drop(member);
        world.options.retention = Retention::Age(Duration::from_secs(100));
        world.fail(Fault::None);
        let _member = world.start().await;
        pass(200).await;
        assert_eq!(world.names("checkpoint").await.len(), 1);
    });
}

#[test]
fn a_store_that_writes_little_lets_its_history_expire() {
    simulate(async |mut world| {
        world.options.retention = Retention::Age(Duration::from_secs(100));
        let member = world.start().await;
        let (secret, _) = member.write("a", 1).await;
        let newest = member.write("a", 1).await;
        member.engine.commit(Command::Compact { revision: newest.0 }).await.unwrap();

        pass(95).await;
        assert!(world.restore(Target::Revision(secret)).await.is_ok());
        pass(120).await;
        assert!(world.restore(Target::Revision(secret)).await.is_err());
        assert_eq!(world.restore(Target::Latest).await, Ok(member.contents().await));

        let settled = world.names("").await;
        pass(1000).await;
        assert_eq!(world.names("").await, settled, "an idle store writes no further checkpoint");
    });
}

#[test]
fn the_time_between_two_loads_counts_only_while_nobody_else_has_written() {
    simulate(async |mut world| {
        world.options.retention = Retention::Age(Duration::from_secs(1000));
        let noted = async |world: &World| world.catalog().await.noted_running_time().as_secs();
        world.start().await.write("a", 3).await;
        pass(300).await;
        world.start().await.write("a", 3).await;
        assert!((300..330).contains(&noted(&world).await));

        // Another host has just written its sighting, so that one is not 300 s old.
        pass(300).await;
        let of_first_host = std::mem::take(&mut world.options.running_time);
        world.start().await.write("a", 3).await;
        world.options.running_time = of_first_host;
        world.start().await.write("a", 3).await;
        assert!((300..360).contains(&noted(&world).await));
    });
}

#[test]
fn a_host_learns_from_a_listing_when_a_member_has_to_run() {
    simulate(async |mut world| {
        let retention = Retention::Age(Duration::from_secs(1000));
        world.options.retention = retention;
        let first = world.start().await.write("a", 3).await;
        world.start().await.write("a", 3).await;

        let mut loads = 0;
        for _ in 0..250 {
            let catalog = world.catalog().await;
            let unnoted = world.options.running_time.unnoted(&catalog);
            if crate::until_expiry(&catalog, retention, unnoted) == Some(Duration::ZERO) {
                let _member = world.start().await;
                pass(3).await;
                loads += 1;
            }
            pass(10).await;
        }
        assert!((8..=12).contains(&loads), "{loads} loads");
        assert!(world.restore(Target::Revision(first.0)).await.is_err());
        assert_eq!(world.problems().await, "");
    });
}

#[test]
fn a_host_learns_that_a_member_has_to_run_for_a_lower_number_of_checkpoints() {
    simulate(async |mut world| {
        world.options.checkpoint_after = 500;
        world.start().await.write("a", 30).await;
        let retention = Retention::Checkpoints(1.try_into().unwrap());
        let until_expiry = |catalog| crate::until_expiry(&catalog, retention, Duration::ZERO);
        assert_eq!(until_expiry(world.catalog().await), Some(Duration::ZERO));

        world.options.retention = retention;
        let _member = world.start().await;
        pass(20).await;
        assert_eq!(until_expiry(world.catalog().await), None);
    });
}

#[test]
fn a_shorter_retention_frees_an_archive_that_takes_no_object() {
    let shorter =
        [Retention::Checkpoints(1.try_into().unwrap()), Retention::Age(Duration::from_secs(10))];
    // An account issues no challenge, so its first write is another.
    for (retention, is_account) in shorter.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        simulate(async |service| {
            let catalogue = service.start().await;
            let mut world = if is_account { World::account_of(&catalogue) } else { World::new() };
            world.options.checkpoint_after = 500;
            let member = world.start().await;
            member.write("a", 30).await;
            world.fail(Fault::AtQuota);
            let expected = member.write("b", 1).await;
            drop(member);

            world.options.retention = retention;
            let member = world.start().await;
            pass(20).await;
            assert_eq!(world.restore(Target::Latest).await, Ok(expected));
            assert_eq!(member.archiver.lag(), Duration::ZERO);
        });
    }
}

#[test]
fn a_copy_that_cannot_write_for_another_reason_deletes_nothing() {
    simulate(async |mut world| {
        world.options.checkpoint_after = 500;
        world.start().await.write("a", 30).await;
        let before = world.names("").await;

        let mut copy = world.copy().await;
        copy.options.retention = Retention::Checkpoints(1.try_into().unwrap());
        world.fail(Fault::OutageAfterUploads(0));
        let _copy = copy.start().await;
        pass(60).await;
        assert_eq!(world.names("").await, before);
    });
}
