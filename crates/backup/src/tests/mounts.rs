//! A volume that is mounted or replaced under a running member gets no foreign objects, and the
//! figures tell.

use std::sync::Arc;
use std::time::Duration;

use engine::StoreId;
use journal::{MemoryJournal, MemoryObjects, Objects};
use state::Revision;

use super::support::{contents, pass, simulate};
use crate::{Refusal, Selection, Target, TimelineId};

#[test]
fn a_late_mount_gets_nothing_from_an_empty_store() {
    for is_worst_moment in [false, true] {
        simulate(async |mut world| {
            world.start().await.write("real", 3).await;
            let real = world.archive.mount(Arc::default());
            let before = real.list().await;

            (world.journal, world.local) = (MemoryJournal::default(), MemoryObjects::default());
            world.id = StoreId(2);
            let empty = world.start().await;
            empty.write("first", 1).await;
            if is_worst_moment {
                world.archive.mount_at_next_segment(real.clone());
            } else {
                world.archive.mount(real.clone());
            }

            empty.write("new", 10).await;
            assert_eq!(empty.archiver.stats().archived.revision, Revision(0));
            assert!(empty.archiver.lag() >= Duration::from_secs(20));
            assert!(empty.stop().await.unwrap_err().to_string().contains("another cluster"));
            assert_eq!(real.list().await, before);
        });
    }
}

#[test]
fn a_late_mount_ends_an_old_copy_of_its_store_and_no_other() {
    // The id of the store, that of its cluster, whether the writer is noted, and whether it ends.
    let cases =
        [(1, 0, true, true), (2, 0, true, false), (1, 0, false, true), (2, 7, false, false)];
    for (id, cluster_id, is_noted, ends) in cases {
        simulate(async |world| {
            let member = world.start().await;
            member.write("common", 1).await;
            let mut old = world.copy().await;
            member.write("later", 3).await;
            drop(member);

            let real = world.archive.mount(Arc::default());
            for name in real.names().await.unwrap() {
                if name.starts_with("writer-") && !is_noted {
                    real.delete(&name).await.unwrap();
                }
            }

            // It has never had an archive, so it takes the empty mount point.
            (old.id, old.local) = (StoreId(id), MemoryObjects::default());
            old.options.cluster_id = cluster_id;
            let old = old.start().await;
            world.archive.mount(real);
            pass(30).await;

            let refusal = old.archiver.refusal();
            assert_eq!(matches!(refusal, Some(Refusal::Foreign { .. })), ends, "{refusal:?}");
        });
    }
}

#[test]
fn a_late_mount_gets_a_new_timeline_from_a_restored_store() {
    simulate(async |world| {
        let old = world.start().await.write("old", 3).await;
        let restored = world.restored(2).await;
        let real = world.archive.mount(Arc::default());

        // It has the same owner, and numbers its timeline 1 as well.
        let restored = restored.start().await;
        restored.write("first", 1).await;
        world.archive.mount(real);
        let new = restored.write("new", 10).await;

        let first = Selection { target: Target::Latest, timeline: Some(TimelineId(1)) };
        assert_eq!(contents(&world.select(first).await.unwrap().state), old);
        assert_eq!(world.restore(Target::Latest).await, Ok(new));
        assert_eq!(world.problems().await, "");
    });
}

#[test]
fn an_idle_store_notices_that_its_archive_was_replaced() {
    simulate(async |world| {
        let member = world.start().await;
        let expected = member.write("a", 2).await;
        world.archive.mount(Arc::default());

        pass(20).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
    });
}
