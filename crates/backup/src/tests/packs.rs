//! A checkpoint costs what has changed, and keeps the packs that it shares with earlier ones.

use std::time::Duration;

use compression::Compression;
use journal::Objects;
use state::{Command, Level};

use super::support::{Fault, Member, World, pass, simulate};
use crate::{Checkpoint, Retention, Target, store};

const KEYS: usize = 2000;

/// A store of 2 MB, all of which is in the newest checkpoint. Sizes count as they are.
async fn filled(world: &mut World) -> Member {
    world.options.compression = Compression::None;
    (world.options.object_bytes, world.options.checkpoint_after) = (200_000, 1000);
    let member = world.start().await;
    for key in 0..KEYS {
        member.put(&key.to_string(), 1000).await;
    }
    next_checkpoint(world, &member).await;
    member
}

async fn newest(world: &World) -> Checkpoint {
    *world.catalog().await.timelines().next_back().unwrap().newest_checkpoint()
}

/// Writes one key in a hundred again and again, until there is a further checkpoint.
async fn next_checkpoint(world: &World, member: &Member) -> Checkpoint {
    let before = newest(world).await.end;
    while newest(world).await.end == before {
        for key in (0..KEYS).step_by(100).cycle().take(200) {
            member.put(&key.to_string(), 1000).await;
        }
        let revision = member.engine.view().revision();
        member.engine.commit(Command::Compact { revision }).await.unwrap();
        pass(3).await;
    }
    newest(world).await
}

#[test]
fn one_percent_of_changes_uploads_at_most_five_also_after_a_restart() {
    simulate(async |mut world| {
        let member = filled(&mut world).await;
        assert!(next_checkpoint(&world, &member).await.bytes <= 100_000);

        drop(member);
        let member = world.start().await;
        assert!(next_checkpoint(&world, &member).await.bytes <= 100_000);
        assert_eq!(world.restore(Target::Latest).await, Ok(member.contents().await));
        assert_eq!(world.problems().await, "");
    });
}

#[test]
fn packs_outlive_their_checkpoint_for_as_long_as_another_names_them() {
    simulate(async |mut world| {
        world.options.retention = Retention::Checkpoints(1.try_into().unwrap());
        let member = filled(&mut world).await;
        for _ in 0..3 {
            next_checkpoint(&world, &member).await;
        }
        pass(400).await;
        assert_eq!(world.names("checkpoint").await.len(), 1);
        assert_eq!(world.restore(Target::Latest).await, Ok(member.contents().await));

        for key in 0..KEYS {
            member.put(&key.to_string(), 1).await;
        }
        let revision = member.engine.view().revision();
        member.engine.commit(Command::Compact { revision }).await.unwrap();
        let last = next_checkpoint(&world, &member).await;
        pass(400).await;
        assert!(world.catalog().await.names().all(|name| name.end >= last.end));
        assert_eq!(world.problems().await, "");
    });
}

#[test]
fn a_shared_pack_that_is_lost_is_reported_and_written_again() {
    simulate(async |mut world| {
        let member = filled(&mut world).await;
        next_checkpoint(&world, &member).await;
        world.archive.delete(&world.names("pack-1").await[0]).await.unwrap();
        let report = crate::verify(&world.store, &mut |_, _| {}).await.unwrap();
        assert!(report.damaged.is_empty() && !report.holes.is_empty());

        pass(400).await;
        let report = crate::verify(&world.store, &mut |_, _| {}).await.unwrap();
        assert_eq!(report.lacking, None);
        assert!(world.select(Default::default()).await.unwrap().skipped.is_empty());
    });
}

#[test]
fn verify_says_that_the_latest_state_is_lost_exactly_if_a_restore_fails() {
    for is_deleted in [false, true] {
        for is_older_one_whole in [false, true] {
            simulate(async |mut world| {
                let member = filled(&mut world).await;
                next_checkpoint(&world, &member).await;
                drop(member);
                // The first checkpoint is of the empty store, and has no pack.
                if !is_older_one_whole {
                    world.archive.delete(&world.names("checkpoint").await[0]).await.unwrap();
                }
                for pack in world.names("pack-0").await {
                    if is_deleted {
                        world.archive.delete(&pack).await.unwrap();
                    } else {
                        world.edit(&pack, |bytes| bytes[99] ^= 1).await;
                    }
                }

                let report = crate::verify(&world.store, &mut |_, _| {}).await.unwrap();
                assert_eq!(world.restore(Target::Latest).await.is_ok(), is_older_one_whole);
                assert_eq!(report.lacking.is_none(), is_older_one_whole, "{report:?}");
            });
        }
    }
}

#[test]
fn older_checkpoints_do_not_expire_in_favour_of_a_damaged_one() {
    for (level, kind) in [(Level::NEWEST, "pack-0"), (Level(5), "part-1")] {
        simulate(async |mut world| {
            world.options.level = level;
            world.options.proof_interval = None;
            world.options.retention = Retention::Age(Duration::from_secs(600));
            let member = filled(&mut world).await;
            let damaged = newest(&world).await.end;
            let object = world.names(kind).await.pop().unwrap();
            world.edit(&object, |bytes| bytes[99] ^= 1).await;

            // Both writes come before the checkpoint that the age of the damaged one makes due.
            pass(250).await;
            let retained = member.write("a", 1).await;
            let latest = member.write("b", 1).await;
            pass(580).await;
            assert_eq!(world.restore(Target::Revision(retained.0)).await, Ok(retained));
            assert_eq!(world.restore(Target::Latest).await, Ok(latest));

            pass(1000).await;
            let oldest = world.catalog().await.timelines().next().unwrap().start();
            assert!(oldest > damaged && !world.names(kind).await.contains(&object), "it expires");
            assert_eq!(world.problems().await, "");
        });
    }
}

#[test]
fn the_newest_checkpoint_stands_in_for_a_cold_one_but_not_after_a_passing_failure() {
    for is_cold in [false, true] {
        simulate(async |mut world| {
            world.options.proof_interval = None;
            world.options.retention = Retention::Age(Duration::from_secs(600));
            let member = filled(&mut world).await;
            let damaged = newest(&world).await;
            world.edit(world.names("pack-0").await.last().unwrap(), |bytes| bytes[99] ^= 1).await;

            pass(500).await;
            if is_cold {
                world.fail(Fault::ColdStorage);
            }
            next_checkpoint(&world, &member).await;
            if !is_cold {
                world.fail(Fault::OneFailureOf(damaged.first_part()));
            }
            pass(500).await;

            let catalog = world.catalog().await;
            let oldest = catalog.timelines().next_back().unwrap().checkpoints()[0];
            assert_eq!(oldest.end >= damaged.end, is_cold, "older ones have expired");
        });
    }
}

#[test]
fn a_checkpoint_names_no_pack_that_is_damaged() {
    simulate(async |mut world| {
        let member = filled(&mut world).await;
        world.edit(&world.names("pack-1").await[0], |bytes| bytes[99] ^= 1).await;
        next_checkpoint(&world, &member).await;
        assert!(world.select(Default::default()).await.unwrap().skipped.is_empty());
    });
}

#[test]
fn no_checkpoint_names_a_pack_that_is_a_week_older() {
    simulate(async |mut world| {
        let member = filled(&mut world).await;
        world.set_clock_error(7 * 24 * 3600);
        assert!(next_checkpoint(&world, &member).await.bytes >= 2_000_000);
    });
}

#[test]
fn a_held_level_writes_what_earlier_releases_read_and_is_continued() {
    simulate(async |mut world| {
        world.options.level = Level(5);
        drop(filled(&mut world).await);
        for name in world.names("").await {
            let stored = store::get(&*world.archive, &name).await.unwrap().unwrap();
            assert!(stored.starts_with(b"MRDNARC1"), "{name}");
        }

        (world.options.level, world.options.compression) = (Level::NEWEST, Compression::Zstd);
        let member = world.start().await;
        assert!(next_checkpoint(&world, &member).await.bytes < 200_000, "it is compressed");
        assert_eq!(world.restore(Target::Latest).await, Ok(member.contents().await));
        assert_eq!(world.problems().await, "");
    });
}

#[test]
fn the_expiry_of_an_earlier_release_leaves_the_newest_checkpoint_whole() {
    simulate(async |mut world| {
        let member = filled(&mut world).await;
        let last = next_checkpoint(&world, &member).await;
        let expected = member.contents().await;
        member.stop().await.unwrap();

        // It deletes the older objects of the kinds that it knows.
        for name in world.catalog().await.names().filter(|name| name.end < last.end) {
            let name = name.to_string();
            if name.contains(".part-") || name.contains(".checkpoint-") {
                world.archive.delete(&name).await.unwrap();
            }
        }
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
    });
}

#[test]
fn a_server_that_is_held_again_writes_a_full_checkpoint() {
    simulate(async |mut world| {
        drop(filled(&mut world).await);
        world.options.level = Level(5);
        let _member = world.start().await;
        pass(10).await;
        assert!(world.store.has_first_version(newest(&world).await.first_part()).await.unwrap());
    });
}

#[test]
fn a_server_that_is_held_again_needs_no_segment_of_the_time_in_between() {
    simulate(async |mut world| {
        let mut ends = Vec::new();
        for level in [Level(5), Level::NEWEST, Level(5), Level(5)] {
            world.options.level = level;
            let member = world.start().await;
            pass(10).await;
            member.put("key", 10).await;
            pass(10).await;
            ends.push(newest(&world).await.end);
            member.stop().await.unwrap();
        }
        let has_checkpoint: Vec<_> = ends.windows(2).map(|pair| pair[0] != pair[1]).collect();
        assert_eq!(has_checkpoint, [false, true, false]);

        // As if the held runs had ended before their checkpoint.
        world.archive.delete(&newest(&world).await.first_part().to_string()).await.unwrap();
        assert_eq!(newest(&world).await.end, ends[0]);
        let _member = world.start().await;
        pass(10).await;
        assert_ne!(newest(&world).await.end, ends[0]);
    });
}

#[test]
fn an_idle_store_stops_naming_earlier_packs_after_a_week() {
    simulate(async |mut world| {
        let member = filled(&mut world).await;
        let sharing = next_checkpoint(&world, &member).await;
        pass(400).await;
        assert_eq!(newest(&world).await.end, sharing.end);

        world.set_clock_error(7 * 24 * 3600);
        pass(400).await;
        let whole = newest(&world).await;
        assert!(whole.end > sharing.end && whole.bytes > 2_000_000, "{whole:?}");

        world.set_clock_error(30 * 24 * 3600);
        pass(400).await;
        assert_eq!(newest(&world).await.end, whole.end);
    });
}
