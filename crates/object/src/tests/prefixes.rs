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
