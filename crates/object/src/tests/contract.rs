//! The contract suites of journals and objects, and the cases that are specific to buckets.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::executor::block_on;
use futures::{StreamExt, stream};
use journal::remote::items::ItemOptions;
use journal::{Append, Journal, JournalError, Object, Objects, Slot};
use tokio::runtime::{Builder, Runtime};

use super::memory::MemoryStore;
use crate::bucket::Bucket;
use crate::format::{MANIFEST_MAGIC, Manifest};
use crate::journal::{OBJECT_SIZE, options};
use crate::objects::PART;
use crate::objects_suite::{self as objects, bytes, pieces};
use crate::store::Condition;
use crate::suite::{Log, contract, nonce};
use crate::{Address, BucketJournal, BucketObjects};

contract!(journal_suite, Fixture::new());
contract!(@ Fixture::new(), a_log_can_begin_at_a_later_slot);

/// An empty prefix.
struct Fixture {
    runtime: Runtime,
    bucket: Bucket,
}

impl Fixture {
    fn new() -> Self {
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let bucket = match std::env::var("MERIDIAN_TEST_BUCKET") {
            Ok(url) => {
                let prefix = format!("{:x}", rand::random::<u64>());
                Bucket::open(&Address::parse(&url).unwrap().join(&prefix)).unwrap()
            }
            Err(_) => MemoryStore::new(0.05).bucket(runtime.handle()),
        };
        Self { runtime, bucket }
    }

    fn open(&self, options: ItemOptions) -> Arc<BucketJournal> {
        let opening = BucketJournal::open_in(self.bucket.clone(), options, Default::default());
        Arc::new(self.runtime.block_on(opening).unwrap())
    }

    fn objects(&self) -> BucketObjects {
        BucketObjects::new(&self.bucket)
    }

    fn keys(&self, folder: &str) -> Vec<String> {
        let listed = block_on(self.bucket.with_retries().list(folder)).unwrap();
        listed.into_iter().map(|object| object.name).collect()
    }
}

impl Log for Fixture {
    fn openers(&self) -> [Arc<dyn Journal>; 2] {
        [self.open(options("c")), self.open(options("c"))]
    }

    fn reopen(&mut self) -> Option<()> {
        Some(())
    }

    fn forget(&mut self, from: Slot) -> bool {
        for key in self.keys("journal/0/").iter().filter(|key| Slot(key.parse().unwrap()) >= from) {
            block_on(self.bucket.with_retries().delete(&format!("journal/0/{key}"))).unwrap();
        }
        true
    }

    fn trim_grain(&self) -> u64 {
        0
    }
}

#[test]
fn checkpoints_and_archive_pass_the_objects_suite() {
    let fixture = Fixture::new();
    let stores: [&dyn Objects; 2] = [&*fixture.open(options("c")), &fixture.objects()];
    for store in stores {
        objects::an_object_is_whole_or_not_there(store, store);
        objects::one_of_two_that_put_the_same_name_wins(store, store);
        block_on(store.delete("an empty one")).unwrap();
    }
}

#[test]
fn a_large_object_is_exclusive_and_leaves_no_parts() {
    let fixture = Fixture::new();
    let store = fixture.objects();
    let name = "a/b~~c.";
    let abandoned = Manifest { upload: 1, parts: 1, size: 1 }.part_key("old", 0);
    block_on(fixture.bucket.with_retries().put(&abandoned, "x".into(), Condition::Absent)).unwrap();

    block_on(store.put(name, pieces(&[PART - 1, 9]))).unwrap();
    let second = block_on(store.put(name, pieces(&[PART])));
    assert!(matches!(second, Err(JournalError::Occupied(_))), "{second:?}");
    let all = [vec![0; PART - 1], vec![1; 9]].concat();
    assert!(bytes(&store, name).as_ref() == Some(&all));
    objects::ranges_are_parts_of_the_whole(&store, name, &all);
    assert_eq!(
        block_on(store.list()),
        Ok(vec![Object { name: name.into(), size: PART as u64 + 8 }])
    );

    block_on(store.delete(name)).unwrap();
    assert_eq!(fixture.keys(""), [""; 0]);
}

#[test]
fn an_object_may_begin_like_a_manifest() {
    let fixture = Fixture::new();
    let content = stream::iter([Ok(Bytes::from_static(MANIFEST_MAGIC))]).boxed();
    block_on(fixture.objects().put("x", content)).unwrap();
    assert_eq!(bytes(&fixture.objects(), "x").unwrap(), MANIFEST_MAGIC);
}

#[test]
fn trimmed_entries_and_their_chunks_are_deleted() {
    let fixture = Fixture::new();
    let journal = fixture.open(ItemOptions { removed_after: Duration::ZERO, ..options("c") });
    for (slot, length) in [(Slot(1), OBJECT_SIZE + 1), (Slot(2), 1)] {
        let nonce = nonce();
        let body = Bytes::from(vec![7; length]);
        let commits =
            |_| matches!(block_on(journal.append(slot, nonce, body.clone())), Append::Committed);
        assert!((0..100).any(commits));
        assert!(block_on(journal.read(slot, 1)).unwrap()[0].body == body);
    }
    assert_eq!(fixture.keys("journal/part/0/").len(), 2);
    // The first pass only notes that no other member is deleting.
    for _ in 0..2 {
        block_on(journal.trim(Slot(2))).unwrap();
    }
    assert_eq!(fixture.keys("journal/0/"), ["00000000000000000002"]);
    assert_eq!(fixture.keys("journal/part/0/"), [""; 0]);
}
