//! A restore into a shared journal.

use std::sync::Arc;

use encryption::Encryption;
use journal::{Journal, JournalError, MemoryJournal, MemoryObjects, Slot};
use offline::restore::{self, Destination, EmptyJournal};

use super::support::{contents, simulate};
use crate::{Selection, store};

#[test]
fn only_an_empty_or_half_restored_journal_is_filled() {
    simulate(async |world| {
        let expected = world.start().await.write("a", 2).await;
        let mut state = world.select(Selection::default()).await.unwrap().state;
        let target = MemoryJournal::default();
        let objects = MemoryObjects::default();
        let keys = Encryption::default();
        let dir = tempfile::tempdir().unwrap();
        let check = |journal: &MemoryJournal| {
            EmptyJournal::check(Arc::new(journal.clone()), Arc::new(objects.clone()), &keys)
        };
        assert!(check(&world.journal).await.is_err());

        let interrupted = check(&target).await.unwrap();
        let overtaken = check(&target).await.unwrap();
        interrupted.reserve().await.unwrap();
        assert!(overtaken.reserve().await.is_err());
        let reserved = check(&target).await.unwrap().reserve().await.unwrap();
        let scratch = Destination::claim(&dir.path().join("scratch"), &keys).unwrap();
        reserved.fill(&mut state, &scratch, &mut |_, _| {}).await.unwrap();
        assert_eq!(target.read(Slot(2), 1).await, Err(JournalError::Trimmed { first: Slot(3) }));
        assert!(check(&target).await.is_err());

        let name = format!("{:020}.checkpoint", 2);
        let file = dir.path().join(&name);
        std::fs::write(&file, store::get(&objects, &name).await.unwrap().unwrap()).unwrap();
        assert_eq!(contents(&restore::checkpoint(&file, &keys, &mut |_, _| {}).unwrap()), expected);
    });
}
