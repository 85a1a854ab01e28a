//! The round trips of an append, in virtual time, and what the quick kind leaves after a loss.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use journal::{Append, Journal, JournalError, Nonce, Object, Slot};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use super::fake::Fake;
use super::memory::{Defect, MemoryStore};
use crate::bucket::Bucket;
use crate::error::Error;
use crate::journal::options;
use crate::store::{Blob, Condition, Store};
use crate::{Address, BucketJournal, Operation};

const ROUND_TRIP: Duration = Duration::from_millis(20);

/// A store, and the number of objects that its listings have returned.
#[derive(Clone)]
struct Distant(MemoryStore, Arc<AtomicUsize>);

#[async_trait]
impl Store for Distant {
    async fn put(&self, key: &str, bytes: Bytes, condition: Condition) -> Result<(), Error> {
        sleep(ROUND_TRIP).await;
        self.0.put(key, bytes, condition).await
    }

    async fn get(&self, key: &str, limit: Option<u64>) -> Result<Blob, Error> {
        sleep(ROUND_TRIP).await;
        self.0.get(key, limit).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<Object>, Error> {
        let listed = self.0.list(prefix).await?;
        self.1.fetch_add(listed.len(), Ordering::Relaxed);
        Ok(listed)
    }

    async fn delete(&self, key: &str) -> Result<(), Error> {
        self.0.delete(key).await
    }

    fn name(&self) -> String {
        self.0.name()
    }
}

async fn open(store: &MemoryStore) -> BucketJournal {
    try_open(Distant(store.clone(), Arc::default())).await.unwrap()
}

async fn try_open(distant: Distant) -> Result<BucketJournal, JournalError> {
    let connect = Box::new(move || Ok(Arc::new(distant.clone()) as Arc<dyn Store>));
    let bucket = Bucket::new(Address::parse("s3://b/p").unwrap(), &Handle::current(), connect);
    BucketJournal::open_in(bucket.unwrap(), options("c"), Default::default()).await
}

async fn append(journal: &BucketJournal, slot: u64) -> Append {
    journal.append(Slot(slot), Nonce(slot.into()), Bytes::from_static(b"body")).await
}

async fn round_trips(journal: &BucketJournal, slot: u64) -> u128 {
    let began = Instant::now();
    assert!(matches!(append(journal, slot).await, Append::Committed));
    began.elapsed().as_millis() / ROUND_TRIP.as_millis()
}

#[tokio::test(start_paused = true)]
async fn an_append_takes_two_round_trips_unless_it_follows_a_pause() {
    let journal = open(&MemoryStore::new(0.0)).await;
    round_trips(&journal, 1).await;
    for slot in 2..10 {
        sleep(Duration::from_secs(2)).await;
        assert_eq!(round_trips(&journal, slot).await, 2);
    }

    sleep(Duration::from_secs(10)).await;
    assert_eq!(round_trips(&journal, 10).await, 3);
    assert_eq!(round_trips(&journal, 11).await, 2);
}

#[tokio::test(start_paused = true)]
async fn an_append_right_after_a_loss_is_not_committed_and_leaves_no_gap() {
    let store = MemoryStore::new(0.0);
    let journal = open(&store).await;
    for slot in 1..=5 {
        round_trips(&journal, slot).await;
    }
    let is_lost = |key: &str| key.ends_with("00004") || key.ends_with("00005");
    store.0.lock().objects.retain(|key, _| !is_lost(key));

    let outcome = append(&journal, 6).await;
    assert!(matches!(outcome, Append::Unknown(JournalError::Diverged(_))), "{outcome:?}");
    assert_eq!(open(&store).await.tail().await, Ok(Slot(4)));
}

#[tokio::test(start_paused = true)]
async fn a_start_lists_less_than_a_page_of_a_long_journal_and_still_finds_a_gap() {
    let store = MemoryStore::new(0.0);
    let journal = open(&store).await;
    for slot in 1..=3100 {
        round_trips(&journal, slot).await;
    }

    let distant = Distant(store.clone(), Arc::default());
    assert_eq!(try_open(distant.clone()).await.unwrap().tail().await, Ok(Slot(3101)));
    assert!(distant.1.load(Ordering::Relaxed) < 1000, "{:?}", distant.1);

    let slot = |key: &str| key.rsplit('/').next()?.parse::<u64>().ok();
    store.0.lock().objects.retain(|key, _| !slot(key).is_some_and(|it| (1500..3050).contains(&it)));
    let found = async { try_open(distant).await?.tail().await }.await;
    assert!(found.is_err_and(|why| why.to_string().contains("slot 3050 exists")));
}

#[tokio::test(start_paused = true)]
async fn reads_that_miss_objects_are_not_taken_for_a_loss() {
    let store = MemoryStore::new(0.0);
    let [writer, reader] = [open(&store).await, open(&store).await];
    store.0.lock().defect = Some(Defect::MissesObjects);

    for slot in 1..=100 {
        let mut outcome = append(&writer, slot).await;
        while matches!(outcome, Append::Unknown(JournalError::Unavailable(_))) {
            outcome = append(&writer, slot).await;
        }
        assert!(matches!(outcome, Append::Committed), "{outcome:?}");

        reader.remember(Slot(slot), Some(Nonce(slot.into())));
        match reader.tail().await {
            Ok(tail) => assert_eq!(tail, Slot(slot + 1)),
            Err(why) => assert!(matches!(why, JournalError::Unavailable(_)), "{why}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn no_tail_is_stale_after_versioning_was_turned_on() {
    for misses in 1..=3 {
        let fake = Fake::default();
        let writer = fake.journal().await.unwrap();
        assert!(matches!(append(&writer, 1).await, Append::Committed));
        let reader = fake.journal().await.unwrap();
        assert_eq!(reader.tail().await, Ok(Slot(2)));

        fake.0.lock().versioned = Some(Default::default());
        for slot in 2..5 {
            assert!(matches!(append(&writer, slot).await, Append::Committed));
            fake.0.lock().misses = misses;
            assert_eq!(reader.tail().await, Ok(Slot(slot + 1)), "with {misses} misses");
            fake.0.lock().misses = 0;
        }

        let listings = || reader.stats().requests(Operation::List);
        sleep(Duration::from_secs(21 * 60)).await;
        let before = listings();
        assert_eq!(reader.tail().await, Ok(Slot(5)));
        assert_eq!(listings(), before, "a read needs no listing again");
    }
}

#[tokio::test(start_paused = true)]
async fn a_journal_opens_just_after_versioning_was_turned_on() {
    for misses in 1..=3 {
        let fake = Fake::default();
        fake.0.lock().versioned = Some(Default::default());
        fake.0.lock().misses = misses;
        let journal = fake.journal().await.unwrap();
        assert_eq!(fake.0.lock().misses, 0);
        assert!(matches!(append(&journal, 1).await, Append::Committed));

        // A process that starts has seen no version yet, and so believes its first reads.
        fake.0.lock().misses = 2 * misses;
        assert_eq!(fake.journal().await.unwrap().tail().await, Ok(Slot(2)));
    }
}
