//! Damaged and missing objects are reported, and never yield a wrong state.

use std::time::Duration;

use journal::Objects;
use state::Timestamp;

use super::support::{Fault, World, contents, pass, simulate};
use crate::name::Content;
use crate::note::Note;
use crate::{Doubt, Error, Link, Origin, Selection, Target, TimelineId};

#[test]
fn every_flipped_byte_is_found() {
    simulate(async |world| {
        world.start().await.write("a", 2).await;
        let mut objects = world.archive.list().await.unwrap();
        objects.retain(|object| object.name.starts_with("0001"));
        assert_eq!(objects.len(), 4);
        for object in objects {
            for at in 0..object.size as usize {
                world.edit(&object.name, |bytes| bytes[at] ^= 1).await;
                assert!(world.problems().await.contains(&object.name));
                let refused = matches!(world.restore(Target::Latest).await, Err(Error::Damaged(_)));
                assert_eq!(refused, !object.name.contains("checkpoint"), "{} at {at}", object.name);
                let report = crate::verify(&world.store, &mut |_, _| {}).await.unwrap();
                assert_eq!(refused, report.lacking.is_some(), "{}", object.name);
                assert_eq!(refused, !report.damaged.is_empty(), "{}", object.name);
                world.edit(&object.name, |bytes| bytes[at] ^= 1).await;
            }
        }
    });
}

#[test]
fn a_gap_is_reported_and_a_new_checkpoint_follows() {
    simulate(async |world| {
        let member = world.start().await;
        let before = member.write("a", 2).await;
        let after = member.write("b", 2).await;
        world.archive.delete(&world.names("segment").await[2]).await.unwrap();
        let gap = "timeline 1 lacks the entries 4 to 4; the last good revision before that is \
                   3, which --revision 3 restores";
        assert_eq!(world.restore(Target::Latest).await, Err(Error::Damaged(gap.to_owned())));
        assert_eq!(world.restore(Target::Revision(before.0)).await, Ok(before));
        pass(400).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(after));
        assert_eq!(world.problems().await, gap);
    });
}

#[test]
fn an_older_checkpoint_replaces_a_damaged_one() {
    simulate(async |mut world| {
        world.options.checkpoint_after = 1000;
        let expected = world.start().await.write("a", 12).await;
        let part = world.names("part").await.pop().unwrap();
        world.edit(&part, Vec::clear).await;
        let restored = world.select(Selection::default()).await.unwrap();
        assert_eq!((contents(&restored.state), restored.skipped.len()), (expected, 1));
        world.archive.delete(&part).await.unwrap();
        assert!(world.problems().await.ends_with("lacks a part"));
    });
}

#[test]
fn an_earlier_state_does_not_pass_for_the_latest_beside_the_remains_of_a_later_checkpoint() {
    simulate(async |mut world| {
        world.options.checkpoint_after = 1000;
        let member = world.start().await;
        let early = member.write("a", 1).await;
        let kept = world.catalog().await;
        member.write("b", 12).await;
        drop(member);

        for name in world.catalog().await.names().filter(|name| !kept.has(name)) {
            if matches!(name.content, Content::Part(_) | Content::Segment { .. }) {
                world.archive.delete(&name.to_string()).await.unwrap();
            }
        }
        let refusal = world.restore(Target::Latest).await.unwrap_err().to_string();
        assert!(refusal.contains(&format!("--revision {} restores", early.0)), "{refusal}");
        assert_eq!(world.restore(Target::Revision(early.0)).await, Ok(early));
        let report = crate::verify(&world.store, &mut |_, _| {}).await.unwrap();
        assert_eq!(report.lacking, Some(refusal));
        assert!(world.restore(Target::Time(world.now())).await.is_err());

        // Packs alone may also be from an upload that a crash has ended.
        for name in world.catalog().await.incomplete_checkpoints() {
            world.archive.delete(&name.to_string()).await.unwrap();
        }
        let doubts = world.select(Selection::default()).await.unwrap().doubts;
        assert!(matches!(doubts[..], [Doubt::LaterRevision { .. }]), "{doubts:?}");

        let member = world.start().await;
        pass(10).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(member.contents().await));
    });
}

#[test]
fn missing_entries_before_the_newest_checkpoint_are_reported() {
    simulate(async |mut world| {
        world.options.checkpoint_after = 1000;
        let member = world.start().await;
        let early = member.write("a", 1).await;
        let kept = world.catalog().await;
        member.write("b", 12).await;
        drop(member);

        let verify = async || crate::verify(&world.store, &mut |_, _| {}).await.unwrap();
        assert!(verify().await.outstanding.is_empty());

        for kind in ["segment", "checkpoint"] {
            for name in world.catalog().await.names().filter(|name| !kept.has(name)) {
                if name.to_string().contains(kind) {
                    world.archive.delete(&name.to_string()).await.unwrap();
                }
            }
            let warning = verify().await.outstanding.pop_first().expect(kind);
            assert!(warning.contains(&format!("end at revision {}", early.0)), "{warning}");
            assert_eq!(warning.contains("unfinished"), kind == "checkpoint", "{warning}");
        }
    });
}

#[test]
fn an_emptied_archive_is_filled_again() {
    simulate(async |world| {
        let member = world.start().await;
        for object in world.archive.list().await.unwrap() {
            world.archive.delete(&object.name).await.unwrap();
        }
        let expected = member.write("a", 2).await;
        pass(2).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(expected));
    });
}

#[test]
fn each_remedy_for_a_damaged_segment_works() {
    simulate(async |world| {
        let member = world.start().await;
        let good = member.write("a", 2).await;
        let latest = member.write("b", 2).await;
        let verify = async || crate::verify(&world.store, &mut |_, _| {}).await.unwrap();
        let segment = &world.names("segment").await[2];
        world.edit(segment, |bytes| bytes[15] ^= 1).await;

        let error = world.restore(Target::Latest).await.unwrap_err().to_string();
        assert!(error.ends_with(&format!("--revision {} restores", good.0)), "{error}");
        assert_eq!(world.restore(Target::Revision(good.0)).await, Ok(good));
        assert_eq!(Vec::from_iter(verify().await.damaged), [error]);

        world.archive.delete(segment).await.unwrap();
        let report = verify().await;
        assert!(report.damaged.is_empty() && report.lacking.is_some() && report.holes.is_empty());

        pass(400).await;
        let report = verify().await;
        assert!(report.damaged.is_empty() && report.lacking.is_none() && report.holes.len() == 1);
        assert_eq!(world.restore(Target::Latest).await, Ok(latest));
    });
}

#[test]
fn entries_behind_a_gap_do_not_count_until_a_checkpoint_is_stored() {
    simulate(async |service| {
        // Any other store could not issue its challenge during the fault.
        let world = World::account_of(&service.start().await);
        let member = world.start().await;
        let good = member.write("a", 2).await;
        member.write("b", 2).await;
        drop(member);
        world.archive.delete(&world.names("segment").await[2]).await.unwrap();

        world.fail(Fault::LostResponses);
        let member = world.start().await;
        pass(30).await;
        assert_eq!(member.archiver.stats().archived.revision, good.0);
        assert!(member.archiver.lag().as_secs() >= 30);

        world.fail(Fault::None);
        pass(30).await;
        assert_eq!(member.archiver.stats().archived.revision, member.contents().await.0);
    });
}

#[test]
fn a_new_leader_does_not_build_on_a_damaged_last_segment_or_an_empty_one() {
    let flip: fn(&mut Vec<u8>) = |bytes| bytes[10] ^= 1;
    for (from_end, damage) in [(0, flip), (1, Vec::clear)] {
        simulate(async |world| {
            world.start().await.write("a", 3).await;
            let segments = world.names("segment").await;
            world.edit(segments.iter().nth_back(from_end).unwrap(), damage).await;

            let expected = world.start().await.write("b", 3).await;
            assert_eq!(world.restore(Target::Latest).await, Ok(expected));
        });
    }
}

#[test]
fn a_restore_tells_of_a_timeline_whose_first_checkpoint_has_not_arrived() {
    simulate(async |world| {
        world.start().await.write("a", 3).await;
        assert_eq!(world.select(Selection::default()).await.unwrap().doubts, []);

        let catalog = world.catalog().await;
        let end = catalog.last_entries()[0].link;
        let timeline = TimelineId(2);
        let since = Link { slot: end.slot.next(), ..end };
        let begun = Origin { timeline, since, ..catalog.origin(TimelineId(1)).unwrap() };
        world.store.write_note(Note::Origin(begun)).await.unwrap();
        let doubts = world.select(Selection::default()).await.unwrap().doubts;
        assert_eq!(doubts, [Doubt::UnfinishedTimeline { timeline }]);

        let mut report = crate::verify(&world.store, &mut |_, _| {}).await.unwrap();
        assert!(report.outstanding.pop_first().unwrap().contains("before timeline 2"));
    });
}

#[test]
fn the_lag_covers_the_entries_behind_a_gap_once_that_is_found() {
    simulate(async |mut world| {
        world.options.object_bytes = 1 << 20;
        let member = world.start().await;
        member.write("a", 50).await;
        world.archive.delete(&world.names("segment").await[2]).await.unwrap();
        let lacking_since = Timestamp(world.now().0 - 96_000);

        world.fail(Fault::OutageAfterUploads(0));
        pass(300).await;
        let age = Duration::from_millis(world.now().0 - lacking_since.0);
        assert!(member.archiver.lag() >= age, "{:?} for {age:?}", member.archiver.lag());

        world.fail(Fault::None);
        pass(30).await;
        assert_eq!(member.archiver.lag(), Duration::ZERO);
    });
}
