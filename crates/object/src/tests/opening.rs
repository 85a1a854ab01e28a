//! The checks at the start, and the number of requests in the steady state.

use std::sync::Arc;
use std::time::Duration;

use journal::{Append, Journal, JournalError, Nonce, Slot};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::memory::{Defect, MemoryStore};
use crate::bucket::{Bucket, Connect};
use crate::journal::options;
use crate::store::Condition;
use crate::{Address, BucketJournal, Operation};

async fn open(store: &MemoryStore, cluster: &str) -> Result<BucketJournal, JournalError> {
    BucketJournal::open_in(store.bucket(&Handle::current()), options(cluster), Default::default())
        .await
}

async fn fill(store: &MemoryStore, slots: u64) {
    let journal = open(store, "c").await.unwrap();
    for slot in 1..=slots {
        let outcome = journal.append(Slot(slot), Nonce(slot.into()), "body".into()).await;
        assert!(matches!(outcome, Append::Committed), "{outcome:?}");
    }
}

#[tokio::test]
async fn an_unsuitable_store_is_refused_and_stays_empty() {
    for (defect, words) in [
        (Defect::IgnoresAbsent, "memory (TestStore) ignores the condition of a create"),
        (Defect::IgnoresVersion, "memory (TestStore) ignores the condition of an update"),
        (Defect::NotAtomic, "ignores the condition of concurrent creates"),
        (Defect::Rejects(501), "must support conditional writes"),
        (Defect::Rejects(403), "cannot put in s3://b/p: access denied"),
        (Defect::Rejects(404), "the bucket does not exist"),
        (Defect::Rejects(507), "the bucket is full"),
    ] {
        let store = MemoryStore::new(0.0);
        store.0.lock().defect = Some(defect);
        let error = open(&store, "c").await.unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
        assert!(store.0.lock().objects.is_empty());
    }
}

#[tokio::test]
async fn another_cluster_is_refused_without_a_write() {
    let store = MemoryStore::new(0.0);
    fill(&store, 1).await;
    let writes = store.0.lock().writes;
    let error = open(&store, "other").await.unwrap_err().to_string();
    assert!(error.contains("in use by another cluster"), "{error}");
    assert_eq!(store.0.lock().writes, writes);
}

#[tokio::test]
async fn a_deleted_entry_is_never_taken_for_the_end() {
    for deleted in 1..12 {
        let store = MemoryStore::new(0.0);
        fill(&store, 12).await;
        store.0.lock().objects.remove(&format!("p/journal/0/{deleted:020}")).unwrap();
        // If the search steps over the gap, the engine refuses the slot that is missing below the
        // tail.
        let tail = async { open(&store, "c").await?.tail().await }.await;
        assert!(
            matches!(tail, Ok(Slot(13)) | Err(JournalError::Damaged(_))),
            "slot {deleted}: {tail:?}"
        );
    }
}

#[tokio::test]
async fn a_follower_finds_the_tail_without_a_search() {
    let store = MemoryStore::new(0.0);
    let follower = open(&store, "c").await.unwrap();
    fill(&store, 100).await;
    follower.remember(Slot(100), Some(Nonce(100)));
    let before = follower.stats().requests(Operation::Get);
    assert_eq!(follower.tail().await, Ok(Slot(101)));
    // Two reads, and two more if the periodic removal happens to run.
    assert!(follower.stats().requests(Operation::Get) - before <= 4);
}

#[tokio::test(start_paused = true)]
async fn credentials_are_read_again_when_access_is_denied() {
    let [renewed, expired] = [MemoryStore::new(0.0), MemoryStore::new(0.0)];
    expired.0.lock().defect = Some(Defect::Rejects(403));
    let clients = Mutex::new(vec![renewed, expired]);
    let connect: Connect = Box::new(move || Ok(Arc::new(clients.lock().pop().unwrap())));
    let bucket = Bucket::new(Address::parse("s3://b").unwrap(), &Handle::current(), connect);
    tokio::time::advance(Duration::from_secs(1)).await;
    assert!(bucket.unwrap().put("k", "v".into(), Condition::Absent).await.unwrap());
}

#[tokio::test]
async fn an_emptied_bucket_counts_as_lost_entries() {
    let store = MemoryStore::new(0.0);
    fill(&store, 2).await;
    let journal = open(&store, "c").await.unwrap();
    journal.read(Slot(1), 100).await.unwrap();
    store.0.lock().objects.clear();
    let outcome = journal.append(Slot(3), Nonce(3), "body".into()).await;
    assert!(matches!(outcome, Append::Unknown(JournalError::Diverged(_))), "{outcome:?}");
    assert!(matches!(journal.tail().await, Err(JournalError::Diverged(_))));
    assert!(store.0.lock().objects.is_empty());
}
