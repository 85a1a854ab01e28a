//! Histories that fork, and clusters that are not related.

use journal::{Append, Journal, MemoryObjects, Objects, Slot};
use state::Revision;

use super::support::{contents, pass, simulate};
use crate::owner::{self, Owner};
use crate::{Error, Selection, Target, TimelineId};

#[test]
fn a_journal_that_was_rolled_back_starts_a_timeline() {
    simulate(async |world| {
        let old = world.start().await.write("old", 5).await;
        let before = world.now();
        pass(1).await;
        // The restart fills the slot again, with another entry.
        world.journal.forget(Slot(6));
        let new = world.start().await.write("new", 3).await;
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
fn two_running_copies_of_a_cluster_are_not_mixed() {
    simulate(async |mut world| {
        let original = world.start().await;
        original.write("common", 2).await;
        let journal = std::mem::take(&mut world.journal);
        for record in journal.read(Slot(1), usize::MAX).await.unwrap() {
            assert!(matches!(
                world.journal.append(record.slot, record.nonce, record.body).await,
                Append::Committed
            ));
        }
        let copy = world.start().await;
        copy.write("copy", 2).await;
        let ahead = original.write("original", 5).await;
        assert_eq!(world.restore(Target::Latest).await, Ok(ahead));
        pass(400).await;
        for (id, member) in [(1, &original), (2, &copy)] {
            let expected = member.write("later", 1).await;
            let selection = Selection { target: Target::Latest, timeline: Some(TimelineId(id)) };
            assert_eq!(contents(&world.select(selection).await.unwrap().state), expected);
        }
        assert!(
            world.restore(Target::Latest).await.unwrap_err().to_string().contains("--timeline")
        );
    });
}

#[test]
fn only_a_restored_cluster_may_share_the_archive() {
    simulate(async |world| {
        world.start().await;
        let (before, other) = (world.archive.list().await, MemoryObjects::default());
        assert!(matches!(owner::bind(&world.store, &other, "url").await, Err(Error::Refused(_))));
        assert_eq!(world.archive.list().await, before);
        Owner::of(&world.store).await.unwrap().unwrap().copy_to(&other).await.unwrap();
        owner::bind(&world.store, &other, "url").await.unwrap();
    });
}
