//! Everything acknowledged reaches the archive, and every point can be restored.

use std::sync::Arc;

use futures::future::join_all;
use journal::{Journal, JournalError, MemoryObjects, Slot};
use state::{Command, Revision, Timestamp};

use super::support::{Fault, contents, pass, simulate};
use crate::{Error, Selection, Target};

#[test]
fn every_time_and_revision_can_be_restored() {
    simulate(async |mut world| {
        (world.options.checkpoint_after, world.options.merge_segments) = (800, 4);
        let member = world.start().await;
        let mut history = Vec::new();
        for _ in 0..15 {
            join_all(["a", "b", "c"].map(|key| member.put(key, 100))).await;
            history.push((world.now(), member.contents().await));
            pass(2).await;
        }
        assert!(member.engine.status().applied.0 < 40, "entries hold several revisions");
        pass(400).await;
        assert!(world.names("checkpoint").await.len() > 2);
        assert_eq!(world.names("segment").await.len(), 3 + 3, "12 of 15 are merged");
        for (time, expected) in history {
            assert_eq!(world.restore(Target::Time(time)).await, Ok(expected));
            let before = world.restore(Target::Time(Timestamp(time.0 - 1))).await.unwrap();
            assert_eq!(before.0.0, expected.0.0 - 3);
        }
        for revision in (1..=46).map(Revision) {
            let hash = member.engine.view().hash(revision).unwrap().hash;
            assert_eq!(world.restore(Target::Revision(revision)).await, Ok((revision, hash)));
        }
        for absent in [Target::Revision(Revision(47)), Target::Time(Timestamp(1))] {
            let error = world.restore(absent).await.unwrap_err().to_string();
            assert!(error.contains("revisions 1 to 46"), "{error}");
        }
        assert_eq!(world.problems().await, "");
    });
}

#[test]
fn trim_waits_for_the_archive() {
    simulate(async |world| {
        let member = world.start().await;
        world.fail(Fault::Outage);
        let early = member.write("a", 50).await;
        member.journal.trim(Slot(40)).await.unwrap();
        drop(member);

        let member = world.start().await;
        let late = member.write("b", 50).await;
        member.journal.trim(Slot(90)).await.unwrap();
        pass(2 * 3600).await;
        let lag = || member.archiver.lag().as_secs();
        assert!(lag() > 2 * 3600 && member.archiver.stats().failures > 0);

        world.fail(Fault::None);
        pass(5).await;
        assert_eq!(lag(), 0);
        assert_eq!(world.restore(Target::Revision(early.0)).await, Ok(early));
        assert_eq!(world.restore(Target::Latest).await, Ok(late));
        assert_eq!(world.catalog().await.timelines().count(), 1);
        assert_eq!(
            world.journal.read(Slot(1), 1).await,
            Err(JournalError::Trimmed { first: Slot(90) })
        );
    });
}

#[test]
fn uploads_with_lost_responses_overlap_harmlessly() {
    simulate(async |world| {
        let member = world.start().await;
        member.write("a", 1).await;
        world.fail(Fault::LostResponses);
        member.write("b", 3).await;
        world.fail(Fault::None);
        let expected = member.write("c", 2).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
        assert_eq!(world.problems().await, "");
    });
}

#[test]
fn a_shutdown_copies_the_last_entries() {
    simulate(async |world| {
        let mut member = world.start().await;
        world.fail(Fault::Outage);
        let expected = member.write("a", 1).await;
        member.tasks.shutdown().await;
        world.fail(Fault::None);
        member.archiver.flush().await.unwrap();
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
    });
}

#[test]
fn a_shutdown_writes_the_checkpoint_that_the_archive_lacks() {
    simulate(async |world| {
        drop(world.start().await);
        world.archive.mount(Arc::default());
        world.fail(Fault::Outage);
        let member = world.start().await;
        let expected = member.write("a", 1).await;

        world.fail(Fault::None);
        member.stop().await.unwrap();
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
    });
}

#[test]
fn a_slow_link_carries_one_large_object_at_a_time() {
    simulate(async |mut world| {
        world.options.object_bytes = 1 << 20;
        let member = world.start().await;
        for key in 0..8 {
            member.put(&key.to_string(), 1 << 20).await;
            pass(2).await;
        }
        let expected = member.contents().await;
        drop(member);

        // Each segment takes ten minutes. Side by side they would all exceed the limit of an hour.
        world.fail(Fault::SlowLink((1 << 20) / 600));
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
    });
}

#[test]
fn an_archive_whose_old_objects_are_cold_is_continued() {
    simulate(async |world| {
        drop(world.start().await);
        world.fail(Fault::ColdStorage);
        let member = world.start().await;
        let expected = member.write("a", 2).await;
        assert_eq!(member.archiver.stats().failures, 0);

        world.fail(Fault::None);
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
    });
}

#[test]
fn the_cost_follows_the_changes() {
    simulate(async |mut world| {
        world.options.checkpoint_after = 1000;
        let member = world.start().await;
        member.put("large", 1 << 20).await;
        pass(5).await;
        assert_eq!(world.names("checkpoint").await.len(), 2);
        drop(member);
        let member = world.start().await;
        let expected = member.write("small", 50).await;
        pass(1000).await;
        assert!(member.archiver.stats().uploaded_bytes < 50 * 400);
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
    });
}

#[test]
fn a_store_that_does_not_grow_uploads_less_than_twice_its_changes() {
    simulate(async |mut world| {
        world.options.checkpoint_after = 1000;
        world.options.compression = compression::Compression::None;
        let member = world.start().await;
        for round in 0..200 {
            member.put(&format!("key {}", round % 20), 10_000).await;
            let revision = member.engine.view().revision();
            member.engine.commit(Command::Compact { revision }).await.unwrap();
            member.engine.wait_for_compaction().await.unwrap();
            pass(2).await;
        }
        let uploaded = member.archiver.stats().uploaded_bytes;
        assert!((3_000_000..3_700_000).contains(&uploaded), "{uploaded} bytes for 2,000,000");
    });
}

#[test]
fn an_interrupted_restore_resumes() {
    simulate(async |world| {
        let expected = world.start().await.write("a", 20).await;
        let store = world.store.clone().with_cache(Arc::new(MemoryObjects::default()));
        // Neither attempt may download all 21 objects.
        let attempt = async || {
            world.fail(Fault::OutageAfter(14));
            let restored = crate::restore(&store, Selection::default(), &mut |_, _| {}).await;
            restored.map(|restored| contents(&restored.state))
        };
        assert!(matches!(attempt().await, Err(Error::Unavailable(_))));
        assert_eq!(attempt().await, Ok(expected));
    });
}

#[test]
fn a_new_leader_takes_over_the_lag_of_the_last() {
    simulate(async |world| {
        let member = world.start().await;
        pass(1000).await;
        world.fail(Fault::OutageAfterUploads(0));
        member.write("a", 1).await;
        pass(600).await;
        drop(member);

        let member = world.start().await;
        let lag = member.archiver.lag().as_secs();
        assert!((600..620).contains(&lag), "{lag} s");

        world.fail(Fault::None);
        pass(10).await;
        assert!(member.archiver.lag().is_zero());
    });
}

#[test]
fn an_archive_that_may_lag_gets_fewer_segments_and_every_write_in_time() {
    simulate(async |mut world| {
        world.options.lag = std::time::Duration::from_secs(10);
        let member = world.start().await;
        pass(2).await;
        let archived = async || world.store.catalog().await.unwrap().highest_revision().unwrap().0;
        for second in 1..=60 {
            member.put("key", 10).await;
            pass(1).await;
            assert!(archived().await > second - 10, "{second}");
        }
        assert_eq!(world.names("segment").await.len(), 6);
    });
}
