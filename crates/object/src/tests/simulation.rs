//! Three clients race for slots in simulated time while the journal is trimmed and deleted behind
//! them. Creates are lost, answered with an error after their effect, or arrive up to two hours
//! late.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use journal::{Append, Journal, JournalError, Nonce, Object, Slot};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::runtime::{Builder, Handle};
use tokio::time::sleep;

use super::memory::{MemoryStore, refused};
use crate::bucket::Bucket;
use crate::error::Error;
use crate::journal::options;
use crate::store::{Blob, Condition, Store};
use crate::{Address, BucketJournal};

const SLOTS: u64 = 80;

/// The store behind a network, and every entry that a client has committed or read.
struct World {
    store: MemoryStore,
    random: Mutex<StdRng>,
    history: Mutex<BTreeMap<Slot, Nonce>>,
}

impl World {
    fn chance(&self, share: f64) -> bool {
        self.random.lock().random_bool(share)
    }

    fn up_to(&self, limit: Duration) -> Duration {
        limit.mul_f64(self.random.lock().random())
    }

    async fn round_trip<T>(&self, request: impl Future<Output = T>) -> T {
        sleep(self.up_to(Duration::from_millis(20))).await;
        let response = request.await;
        sleep(self.up_to(Duration::from_millis(20))).await;
        response
    }

    fn observe(&self, slot: Slot, nonce: Nonce) {
        assert_eq!(*self.history.lock().entry(slot).or_insert(nonce), nonce, "slot {slot}");
    }
}

#[async_trait]
impl Store for World {
    async fn put(&self, key: &str, bytes: Bytes, condition: Condition) -> Result<(), Error> {
        if !self.chance(0.1) {
            return self.round_trip(self.store.put(key, bytes, condition)).await;
        }
        let delay = self.up_to(Duration::from_secs(if self.chance(0.5) { 1 } else { 7200 }));
        let store = self.store.clone();
        let key = key.to_owned();
        tokio::spawn(async move {
            sleep(delay).await;
            store.put(&key, bytes, condition).await
        });
        Err(refused(504, ""))
    }

    async fn get(&self, key: &str, limit: Option<u64>) -> Result<Blob, Error> {
        self.round_trip(self.store.get(key, limit)).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<Object>, Error> {
        self.round_trip(self.store.list(prefix)).await
    }

    async fn delete(&self, key: &str) -> Result<(), Error> {
        self.round_trip(self.store.delete(key)).await
    }

    fn name(&self) -> String {
        self.store.name()
    }
}

async fn client(world: Arc<World>) {
    let store: Arc<dyn Store> = world.clone();
    let connect = Box::new(move || Ok(Arc::clone(&store)));
    let bucket = Bucket::new(Address::parse("s3://b").unwrap(), &Handle::current(), connect);
    let journal =
        BucketJournal::open_in(bucket.unwrap(), options("c"), Default::default()).await.unwrap();
    for _ in 0..SLOTS * 10 {
        let newest = world.history.lock().keys().last().copied().unwrap_or_default();
        let slot = journal.tail().await.unwrap();
        assert!(slot > newest, "the tail {slot} is stale");
        if slot.0 > SLOTS {
            return;
        }
        if world.chance(0.1) {
            sleep(world.up_to(Duration::from_secs(7200))).await;
        }
        append(&world, &journal, slot).await;
        if world.chance(0.2) {
            journal.trim(slot).await.unwrap();
        }
    }
    panic!("the journal does not grow");
}

async fn append(world: &World, journal: &BucketJournal, slot: Slot) {
    let nonce = Nonce(world.random.lock().random());
    for _ in 0..100 {
        match journal.append(slot, nonce, Bytes::new()).await {
            Append::Committed => return world.observe(slot, nonce),
            Append::Lost => {
                for record in journal.read(slot, 100).await.unwrap_or_default() {
                    assert_ne!(record.nonce, nonce, "slot {slot} was reported as lost");
                    world.observe(record.slot, record.nonce);
                }
                return;
            }
            Append::Unknown(JournalError::Trimmed { .. }) => return,
            Append::Unknown(JournalError::Unavailable(_)) => {}
            outcome => panic!("slot {slot}: {outcome:?}"),
        }
    }
    panic!("the outcome of slot {slot} stays unknown");
}

/// `MERIDIAN_TEST_SEEDS` sets the number of seeds. A seed does not fix the time of the client's
/// periodic removal.
#[test]
fn every_slot_has_one_entry_and_the_tail_is_never_stale() {
    let seeds = std::env::var("MERIDIAN_TEST_SEEDS").map_or(10, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        eprintln!("seed {seed}");
        let store = MemoryStore::new(0.05);
        let random = Mutex::new(StdRng::seed_from_u64(seed));
        let world = Arc::new(World { store, random, history: Mutex::default() });
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.unwrap().block_on(join_all([(); 3].map(|()| client(Arc::clone(&world)))));
    }
}
