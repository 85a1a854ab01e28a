//! A checkpoint costs what has changed, and keeps the packs that it shares with earlier ones.

use compression::Compression;
use journal::Objects;
use state::{Command, Level};

use super::support::{Member, World, pass, simulate};
use crate::{Checkpoint, Retention, Target, store};

const KEYS: usize = 500;

/// A store of 500 kB, all of which is in the newest checkpoint. Sizes count as they are.
async fn filled(world: &mut World) -> Member {
    world.options.compression = Compression::None;
    (world.options.object_bytes, world.options.checkpoint_after) = (50_000, 1000);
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
        for key in (0..KEYS).step_by(100).cycle().take(50) {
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
        assert!(next_checkpoint(&world, &member).await.bytes <= 25_000);

        drop(member);
        let member = world.start().await;
        assert!(next_checkpoint(&world, &member).await.bytes <= 25_000);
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
        world.archive.delete(&world.names("part-2").await[0]).await.unwrap();
        let report = crate::verify(&world.store, &mut |_, _| {}).await.unwrap();
        assert!(report.lacking.unwrap().ends_with("lacks a part") && report.damaged.is_empty());

        pass(400).await;
        let report = crate::verify(&world.store, &mut |_, _| {}).await.unwrap();
        assert_eq!(report.lacking, None);
        assert!(world.select(Default::default()).await.unwrap().skipped.is_empty());
    });
}

#[test]
fn a_new_leader_names_no_pack_that_is_damaged() {
    simulate(async |mut world| {
        drop(filled(&mut world).await);
        world.edit(&world.names("part-2").await[0], |bytes| bytes[99] ^= 1).await;
        let member = world.start().await;
        next_checkpoint(&world, &member).await;
        assert!(world.select(Default::default()).await.unwrap().skipped.is_empty());
    });
}

#[test]
fn no_checkpoint_names_a_pack_that_is_a_week_older() {
    simulate(async |mut world| {
        let member = filled(&mut world).await;
        world.set_clock_error(7 * 24 * 3600);
        assert!(next_checkpoint(&world, &member).await.bytes >= 500_000);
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
        assert!(next_checkpoint(&world, &member).await.bytes < 50_000, "it is compressed");
        assert_eq!(world.restore(Target::Latest).await, Ok(member.contents().await));
        assert_eq!(world.problems().await, "");
    });
}
