//! Several stores below one prefix.

use bytes::Bytes;
use futures::{StreamExt, stream};
use journal::{Append, FailureSignal, Journal, Nonce, Objects, Slot};
use tokio::runtime::Handle;

use super::memory::MemoryStore;
use crate::Prefix;

async fn fill(prefix: &Prefix) {
    let bytes = Bytes::from_static(b"some bytes");
    let pieces = || stream::iter([Ok(bytes.clone())]).boxed();
    let journal = prefix.journal("c", FailureSignal::default()).await.unwrap();
    assert!(matches!(journal.append(Slot(1), Nonce(1), bytes.clone()).await, Append::Committed));
    journal.put("checkpoint", pieces()).await.unwrap();
    prefix.join("backup").objects().put("segment", pieces()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn erasing_a_store_leaves_its_neighbour_whose_name_begins_alike() {
    let store = MemoryStore::new(0.0);
    let keys = || Vec::from_iter(store.0.lock().objects.keys().cloned());
    let root = Prefix(store.bucket(&Handle::current()));
    root.probe(crate::START_TIMEOUT).await.unwrap();
    fill(&root.join("ab")).await;
    let neighbour = keys();
    fill(&root.join("a")).await;

    root.join("a").erase_journal().await.unwrap();
    assert_eq!(keys()[0], "p/a/backup/segment");
    assert_eq!(keys()[1..], neighbour);

    root.join("a").erase().await.unwrap();
    assert_eq!(keys(), neighbour);
}

#[tokio::test(start_paused = true)]
async fn trimmed_slots_go_although_the_journal_is_open_only_for_seconds_at_a_time() {
    let store = MemoryStore::new(0.0);
    let objects = || store.0.lock().objects.len();
    let prefix = Prefix(store.bucket(&Handle::current())).join("a");
    let open = async || prefix.journal("c", FailureSignal::default()).await.unwrap();

    let journal = open().await;
    for slot in 1..=20 {
        let appended = journal.append(Slot(slot), Nonce(slot.into()), Bytes::new()).await;
        assert!(matches!(appended, Append::Committed));
    }
    journal.trim(Slot(20)).await.unwrap();
    drop(journal);
    let before = objects();

    for (minutes, deleted) in [(39, 0), (2, 19)] {
        tokio::time::sleep(std::time::Duration::from_mins(minutes)).await;
        let journal = open().await;
        tokio::time::sleep(std::time::Duration::from_secs(10)).await;
        drop(journal);
        assert_eq!(before - objects(), deleted);
    }
}
