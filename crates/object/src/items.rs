//! The primitives of the shared journal client on a bucket: one item is one object, `PARTITION/ID`.

use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, join_all, try_join_all};
use journal::JournalError;
use journal::remote::Failure;
use journal::remote::items::{Item, Items, Layout, Name, Purpose, Range};
use tokio::time::Instant;

use crate::bucket::Bucket;
use crate::format::{ITEM_HEADER, Portion, decode_item, encode_item};
use crate::store::{Blob, Condition};

/// Concurrent reads of one range.
const MAX_WINDOW: usize = 32;

/// The time after which a read of slots returns what it has, well within the caller's time-out.
const READ_FOR: Duration = Duration::from_millis(400);

/// The names of so many slots differ only in their last digits, and fit into one page of a listing.
const PAGE_DIGITS: usize = 3;
const PAGE_SLOTS: u64 = 1000;

/// [`Items`] below the prefix of a bucket.
pub(crate) struct BucketItems {
    bucket: Bucket,
}

pub(crate) fn key(name: &Name) -> String {
    format!("{}/{}", name.partition, name.id)
}

/// The beginnings of the names in a range of slots. Not every service can list from a given name
/// on, so this is what spares a listing the earlier pages of the segment.
fn stems_of(range: &Range) -> Vec<String> {
    if range.from % Layout::SEGMENT_SLOTS < PAGE_SLOTS {
        return vec![String::new()];
    }
    let stem = |page: u64| {
        let Name { mut id, .. } = Name::of_slot(String::new(), page * PAGE_SLOTS);
        id.truncate(id.len() - PAGE_DIGITS);
        id
    };
    (range.from / PAGE_SLOTS..range.to.div_ceil(PAGE_SLOTS)).map(stem).collect()
}

impl BucketItems {
    pub(crate) const fn new(bucket: Bucket) -> Self {
        Self { bucket }
    }

    /// Reads an object, and reports it as missing only if a listing lacks it too.
    async fn insist(&self, name: Name) -> Result<Option<Item>, Failure> {
        let blob = self.bucket.insist(&key(&name), None).await?;
        blob.map(|blob| self.decode(name, blob, Portion::Whole)).transpose()
    }

    async fn read(&self, name: Name, portion: Portion) -> Result<Option<Item>, Failure> {
        let limit = (portion == Portion::Header).then_some(ITEM_HEADER as u64);
        let blob = self.bucket.get(&key(&name), limit).await?;
        blob.map(|blob| self.decode(name, blob, portion)).transpose()
    }

    fn decode(&self, name: Name, blob: Blob, portion: Portion) -> Result<Item, Failure> {
        let key = key(&name);
        let item = decode_item(name, &blob.bytes, portion).ok_or_else(|| {
            JournalError::Damaged(format!(
                "{}/{key} has a wrong checksum or was not written by Meridian: restore the \
                 object, or restore a backup to a new prefix",
                self.bucket.address()
            ))
        })?;
        Ok(Item { tag: Some(blob.version), ..item })
    }

    /// The names in a partition that begin with `stem`, with their slots. Foreign names are left
    /// out.
    async fn names(&self, partition: &str, stem: &str) -> Result<Vec<(u64, Name)>, Failure> {
        let mut names = Vec::new();
        for object in self.bucket.list(&format!("{partition}/{stem}")).await? {
            let name =
                Name { partition: partition.to_owned(), id: format!("{stem}{}", object.name) };
            names.extend(name.slot().map(|slot| (slot, name)));
        }
        Ok(names)
    }

    /// Reads a range whose names are not known in advance, but begin with one of `stems`.
    async fn read_listed(&self, range: Range, stems: Vec<String>) -> Result<Vec<Item>, Failure> {
        let listings = stems.iter().map(|stem| self.names(&range.partition, stem));
        let mut names = try_join_all(listings).await?.concat();
        names.sort();
        names.retain(|(slot, _)| (range.from..range.to).contains(slot));

        // With a limit of bytes, reading ahead could fetch large objects for nothing.
        let window = if range.bytes == usize::MAX { MAX_WINDOW } else { 1 };
        let mut items = Vec::new();
        let mut bytes = 0;
        for names in names.chunks(window) {
            let reads: Vec<_> = names.iter().map(|(_, name)| self.insist(name.clone())).collect();
            for item in try_join_all(reads).await?.into_iter().flatten() {
                bytes += item.body.len();
                items.push(item);
                if items.len() >= range.most || bytes >= range.bytes {
                    return Ok(items);
                }
            }
        }
        Ok(items)
    }

    /// Reads consecutive slots by name, in growing windows. A listing would cost as much as a dozen
    /// reads.
    async fn read_slots(&self, range: Range) -> Result<Vec<Item>, Failure> {
        let mut slots = (range.from..range.to).take(range.most);
        let began = Instant::now();
        let mut items = Vec::new();
        let mut bytes = 0;
        let mut window = 4;
        loop {
            // A read of slots may lag, so a missed one only ends it early.
            let read = |slot| {
                let name = Name::of_slot(range.partition.clone(), slot);
                async move {
                    let blob = self.bucket.glance(&key(&name), None).await?;
                    blob.map(|blob| self.decode(name, blob, Portion::Whole)).transpose()
                }
            };
            let reads: Vec<_> = slots.by_ref().take(window).map(read).collect();
            let is_last = reads.len() < window;
            for result in join_all(reads).await {
                match result {
                    Ok(Some(item)) => {
                        bytes += item.body.len();
                        items.push(item);
                    }
                    Err(failure) if items.is_empty() => return Err(failure),
                    // What follows a missing slot would leave a gap. A short result is allowed.
                    Ok(None) | Err(_) => return Ok(items),
                }
            }
            if is_last || bytes >= range.bytes || began.elapsed() >= READ_FOR {
                return Ok(items);
            }

            // The next window is limited to what is likely to fit, by the average size so far.
            let fitting = (range.bytes - bytes) / (bytes / items.len()).max(1);
            window = (window * 4).min(fitting).clamp(1, MAX_WINDOW);
        }
    }
}

impl Items for BucketItems {
    fn create(&self, _: Purpose, item: Item) -> BoxFuture<'_, Result<bool, Failure>> {
        async move { Ok(self.bucket.create(&key(&item.name), encode_item(&item)).await?) }.boxed()
    }

    fn get(&self, _: Purpose, name: Name) -> BoxFuture<'_, Result<Option<Item>, Failure>> {
        self.read(name, Portion::Whole).boxed()
    }

    fn header(&self, _: Purpose, name: Name) -> BoxFuture<'_, Result<Option<Item>, Failure>> {
        self.read(name, Portion::Header).boxed()
    }

    fn look_again(&self, _: Purpose, name: Name) -> BoxFuture<'_, Result<Option<Item>, Failure>> {
        self.insist(name).boxed()
    }

    fn may_miss(&self) -> bool {
        self.bucket.may_miss()
    }

    fn range(&self, _: Purpose, range: Range) -> BoxFuture<'_, Result<Vec<Item>, Failure>> {
        self.read_listed(range, vec![String::new()]).boxed()
    }

    fn later_slots(&self, range: Range) -> BoxFuture<'_, Result<Vec<Item>, Failure>> {
        let stems = stems_of(&range);
        self.read_listed(range, stems).boxed()
    }

    fn slots(&self, range: Range) -> BoxFuture<'_, Result<Vec<Item>, Failure>> {
        self.read_slots(range).boxed()
    }

    fn replace(&self, _: Purpose, item: Item) -> BoxFuture<'_, Result<bool, Failure>> {
        let unchanged = Condition::Version(item.tag.clone().unwrap_or_default());
        async move { Ok(self.bucket.put(&key(&item.name), encode_item(&item), unchanged).await?) }
            .boxed()
    }

    fn delete(&self, _: Purpose, name: Name) -> BoxFuture<'_, Result<(), Failure>> {
        async move { Ok(self.bucket.delete(&key(&name)).await?) }.boxed()
    }

    fn detects_stalls(&self) -> bool {
        true
    }

    fn is_receiving(&self) -> bool {
        self.bucket.is_receiving()
    }
}
