//! A wrong clock deletes nothing, and a time that it has made uncertain is reported.

use std::time::Duration;

use state::{Revision, Timestamp};

use super::support::{Fault, pass, simulate};
use crate::{Retention, Target};

const HOUR: i64 = 3600;

#[test]
fn a_clock_that_is_a_month_ahead_deletes_nothing() {
    simulate(async |mut world| {
        world.options.checkpoint_after = 500;
        let early = world.start().await.write("a", 1).await;
        world.start().await.write("b", 20).await;

        // The second start finds only wrong times at the end of the archive.
        world.set_clock_error(30 * 24 * HOUR);
        for _ in 0..2 {
            let member = world.start().await;
            member.write("c", 20).await;
            pass(1000).await;
        }
        assert_eq!(world.restore(Target::Revision(early.0)).await, Ok(early));
    });
}

#[test]
fn times_in_the_future_do_not_stop_the_expiry() {
    for retention in
        [Retention::Age(Duration::from_secs(60)), Retention::Checkpoints(1.try_into().unwrap())]
    {
        simulate(async |mut world| {
            (world.options.retention, world.options.checkpoint_after) = (retention, 500);
            world.set_clock_error(30 * 24 * HOUR);
            world.start().await.write("a", 10).await;

            world.set_clock_error(0);
            let member = world.start().await;
            let expected = member.write("b", 20).await;
            pass(400).await;
            assert_eq!(world.names("checkpoint").await.len(), 1, "{retention}");
            assert_eq!(world.restore(Target::Latest).await, Ok(expected));
        });
    }
}

#[test]
fn times_outside_a_wrong_stretch_stay_right_and_those_in_it_are_reported() {
    for error in [2 * HOUR, -2 * HOUR] {
        // In a backlog the whole stretch would fit into one segment, and in good times a merge
        // would cover it.
        for fault in [Fault::None, Fault::Outage] {
            simulate(async |mut world| {
                (world.options.merge_segments, world.options.checkpoint_after) = (4, 1000);
                let member = world.start().await;
                let mut moments = Vec::new();
                for clock_error in [0, 0, error, 0, 0, 0] {
                    world.set_clock_error(clock_error);
                    world.fail(if moments.len() < 2 || moments.len() > 3 {
                        Fault::None
                    } else {
                        fault
                    });
                    let contents = member.write("a", 6).await;
                    moments.push((Timestamp(world.now().0 - 1000), contents));
                }
                member.write("a", 1).await;
                pass(400).await;

                for (time, expected) in [moments[0], moments[4], moments[5]] {
                    assert_eq!(world.at(time).await.0, expected, "clock error {error}");
                }
                let (_, warnings) = world.at(moments[2].0).await;
                assert!(warnings.contains("clock went back"), "clock error {error}: {warnings}");
            });
        }
    }
}

#[test]
fn a_time_that_occurs_twice_is_refused_with_the_revisions_to_choose_from() {
    simulate(async |world| {
        let member = world.start().await;
        let first = member.write("a", 5).await;
        let time = Timestamp(world.now().0 - 1000);
        member.write("b", 5).await;
        world.set_clock_error(-16);
        member.write("c", 10).await;

        let error = world.restore(Target::Time(time)).await.unwrap_err().to_string();
        assert!(error.contains(&format!("revisions {} and 14", first.0)), "{error}");
        assert_eq!(world.restore(Target::Revision(first.0)).await, Ok(first));
        assert!(world.restore(Target::Revision(Revision(14))).await.is_ok());
    });
}

#[test]
fn a_time_after_the_end_and_an_end_in_the_future_are_reported() {
    simulate(async |world| {
        let member = world.start().await;
        let first = member.write("a", 1).await;
        let between = Timestamp(world.now().0 - 1000);
        let last = member.write("b", 1).await;
        assert_eq!(world.at(between).await, (first, String::new()));

        let (found, warnings) = world.at(world.now()).await;
        assert!(found == last && warnings.contains("before the requested time"), "{warnings}");

        world.set_clock_error(HOUR);
        member.write("c", 1).await;
        let (_, warnings) = world.at(world.now()).await;
        assert!(warnings.contains("in the future"), "{warnings}");
    });
}
