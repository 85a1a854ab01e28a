//! A journal in an object store: a bucket in memory that knows what all of them know, conditional
//! writes, and has their faults. Everything else is the shared client's.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures::FutureExt;
use futures::executor::block_on;
use futures::future::BoxFuture;
use journal::remote::items::{
    Item, ItemBackend, ItemKind, ItemOptions, ItemSizes, Items, Name, Purpose, Range,
};
use journal::remote::{Client, Failure, Options, Remote};
use journal::{Journal, Nonce, Slot};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::runtime::Runtime;

use crate::objects::{an_object_is_whole_or_not_there, one_of_two_that_put_the_same_name_wins};
use crate::suite::{Log, assert_diverged, contract, fill};

contract!(object_store, Stored::new(0));
contract!(object_store_with_faults, Stored::new(200));
contract!(@ Stored::new(0), a_log_can_begin_at_a_later_slot);

#[test]
fn objects_in_an_object_store() {
    for faults in [0, 100] {
        let log = Stored::new(faults);
        let [one, other] = [log.open(), log.open()];
        an_object_is_whole_or_not_there(&*one, &*other);
        one_of_two_that_put_the_same_name_wins(&*one, &*other);
    }
}

/// A member remembers the slot of its checkpoint, and then its last applied entry.
#[test]
fn a_restore_to_after_the_checkpoint_is_noticed() {
    let mut log = Stored::new(0);
    let nonces = fill(&*log.open(), 9);
    log.forget(Slot(7));

    let restarted = log.open();
    restarted.remember(Slot(4), None);
    assert_eq!(block_on(restarted.tail()), Ok(Slot(7)));
    restarted.remember(Slot(9), Some(nonces[8]));
    assert_diverged(&*restarted, Slot(7));
}

/// A member that has fetched a shared checkpoint remembers a third entry.
#[test]
fn a_fetched_checkpoint_beyond_the_end_is_noticed() {
    let mut log = Stored::new(0);
    let nonces = fill(&*log.open(), 9);
    log.forget(Slot(7));

    let restarted = log.open();
    restarted.remember(Slot(2), None);
    restarted.remember(Slot(4), Some(nonces[3]));
    assert_eq!(block_on(restarted.tail()), Ok(Slot(7)));
    restarted.remember(Slot(9), None);
    assert_diverged(&*restarted, Slot(7));
}

/// A write's condition on the existing object.
#[derive(Clone, Copy)]
enum If {
    /// `If-None-Match: *`
    Absent,
    /// `If-Match: "TAG"`
    Unchanged(u64),
}

struct Put {
    key: String,
    bytes: Bytes,
    condition: If,
}

struct Bucket {
    objects: BTreeMap<String, (u64, Bytes)>,
    tags: u64,
    random: StdRng,
    /// How many of a thousand requests go wrong.
    faults: u32,
    /// Writes that arrive after so many more requests.
    late: Vec<(u32, Put)>,
}

impl Bucket {
    fn put(&mut self, Put { key, bytes, condition }: Put) -> bool {
        let holds = match (condition, self.objects.get(&key)) {
            (If::Absent, held) => held.is_none(),
            (If::Unchanged(tag), held) => held.is_some_and(|(held, _)| *held == tag),
        };
        if holds {
            self.tags += 1;
            self.objects.insert(key, (self.tags, bytes));
        }
        holds
    }

    /// Delivers what was held up until now.
    fn pass(&mut self) {
        self.late.iter_mut().for_each(|(requests, _)| *requests -= 1);
        let due: Vec<_> = self.late.extract_if(.., |(requests, _)| *requests == 0).collect();
        for (_, put) in due {
            self.put(put);
        }
    }

    fn fails(&mut self) -> bool {
        self.pass();
        self.random.random_range(0..1000) < self.faults
    }

    /// A write as the client sees it.
    fn write(&mut self, put: Put) -> Result<bool, Failure> {
        if !self.fails() {
            return Ok(self.put(put));
        }
        let unknown = |why: &str| Err(Failure::Unknown(why.into()));
        match self.random.random_range(0..5) {
            0 => unknown("the request was lost"),
            1 => {
                self.put(put);
                unknown("the answer was lost")
            }
            2 => {
                self.late.push((self.random.random_range(1..20), put));
                unknown("the request was held up")
            }
            3 => {
                // A library between sent it twice, and tells of the second time.
                let again = Put { key: put.key.clone(), bytes: put.bytes.clone(), ..put };
                self.put(put);
                Ok(self.put(again))
            }
            _ => Err(Failure::Busy(Duration::from_millis(1), "503 SlowDown".into())),
        }
    }

    fn read<T>(&mut self, read: impl FnOnce(&Self) -> T) -> Result<T, Failure> {
        if self.fails() { Err(Failure::Unknown("no answer".into())) } else { Ok(read(self)) }
    }
}

fn key(name: &Name) -> String {
    format!("{}/{}", name.partition, name.id)
}

fn encode(item: &Item) -> Bytes {
    let mut bytes = BytesMut::with_capacity(28 + item.body.len());
    bytes.put_u64_le(item.slot);
    bytes.put_u128_le(item.nonce.0);
    bytes.put_u32_le(item.kind);
    bytes.extend_from_slice(&item.body);
    bytes.freeze()
}

fn decode(name: Name, (tag, mut bytes): (u64, Bytes)) -> Item {
    let slot = bytes.get_u64_le();
    let nonce = Nonce(bytes.get_u128_le());
    let kind = bytes.get_u32_le();
    Item { name, slot, nonce, kind, body: bytes, tag: Some(tag.to_string()) }
}

struct Store(Arc<Mutex<Bucket>>);

impl Store {
    fn put(&self, item: &Item, condition: If) -> BoxFuture<'_, Result<bool, Failure>> {
        let put = Put { key: key(&item.name), bytes: encode(item), condition };
        async move {
            tokio::task::yield_now().await;
            self.0.lock().write(put)
        }
        .boxed()
    }
}

impl Items for Store {
    fn create(&self, _: Purpose, item: Item) -> BoxFuture<'_, Result<bool, Failure>> {
        self.put(&item, If::Absent)
    }

    fn get(&self, _: Purpose, name: Name) -> BoxFuture<'_, Result<Option<Item>, Failure>> {
        async move {
            tokio::task::yield_now().await;
            let held = self.0.lock().read(|bucket| bucket.objects.get(&key(&name)).cloned())?;
            Ok(held.map(|held| decode(name, held)))
        }
        .boxed()
    }

    /// Lists the keys of a prefix, and gets their objects.
    fn range(&self, _: Purpose, range: Range) -> BoxFuture<'_, Result<Vec<Item>, Failure>> {
        async move {
            tokio::task::yield_now().await;
            let prefix = format!("{}/", range.partition);
            let mut items = self.0.lock().read(|bucket| {
                let listed = bucket.objects.range(prefix.clone()..);
                let listed =
                    listed.map_while(|(key, held)| Some((key.strip_prefix(&prefix)?, held)));
                let item = |(id, held): (&str, &(u64, Bytes))| {
                    let name = Name { partition: range.partition.clone(), id: id.into() };
                    decode(name, held.clone())
                };
                listed.map(item).collect::<Vec<_>>()
            })?;
            items.retain(|item| (range.from..range.to).contains(&item.slot));
            items.sort_by_key(|item| item.slot);
            items.truncate(range.most);
            Ok(items)
        }
        .boxed()
    }

    fn replace(&self, _: Purpose, item: Item) -> BoxFuture<'_, Result<bool, Failure>> {
        let tag = item.tag.as_ref().and_then(|tag| tag.parse().ok()).unwrap_or_default();
        self.put(&item, If::Unchanged(tag))
    }

    fn delete(&self, _: Purpose, name: Name) -> BoxFuture<'_, Result<(), Failure>> {
        async move {
            let mut bucket = self.0.lock();
            bucket.read(|_| ())?;
            bucket.objects.remove(&key(&name));
            Ok(())
        }
        .boxed()
    }
}

struct StoreJournal(Client);

impl Remote for StoreJournal {
    fn client(&self) -> &Client {
        &self.0
    }
}

struct Stored {
    runtime: Runtime,
    bucket: Arc<Mutex<Bucket>>,
}

impl Stored {
    fn new(faults: u32) -> Self {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
        let objects = BTreeMap::new();
        let random = StdRng::seed_from_u64(u64::from(faults));
        let bucket = Bucket { objects, tags: 0, random, faults, late: Vec::new() };
        Self { runtime: runtime.expect("a runtime"), bucket: Arc::new(Mutex::new(bucket)) }
    }

    fn open(&self) -> Arc<StoreJournal> {
        self.runtime.block_on(async {
            let items = Arc::new(Store(Arc::clone(&self.bucket)));
            let sizes = ItemSizes { inline: 1 << 20, chunk: 256 << 10 };
            let options = ItemOptions::new("log".into(), "cluster".into(), sizes);
            let backend = ItemBackend::open(items, options).await.expect("open");
            let options = Options {
                deadline: Duration::from_secs(10),
                appends_from: None,
                failure: Default::default(),
            };
            let client = Client::open(Arc::new(backend), Arc::default(), options).await;
            Arc::new(StoreJournal(client.expect("open")))
        })
    }
}

impl Log for Stored {
    fn openers(&self) -> [Arc<dyn Journal>; 2] {
        [self.open(), self.open()]
    }

    fn reopen(&mut self) -> Option<()> {
        Some(())
    }

    fn forget(&mut self, from: Slot) -> bool {
        let mut bucket = self.bucket.lock();
        bucket.late.clear();
        bucket.objects.retain(|key, held| {
            let name = Name { partition: String::new(), id: key.clone() };
            let item = decode(name, held.clone());
            !matches!(item.kind, ItemKind::BODY | ItemKind::CHUNKS) || item.slot < from.0
        });
        true
    }

    fn trim_grain(&self) -> u64 {
        0
    }
}
