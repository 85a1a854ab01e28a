//! A simulated document store with transactional batches, as Azure Cosmos DB is. On it the
//! journal's client appends with a head, and finds the tail from that.
//!
//! The documents are kept in a [`Bucket`](super::bucket::Bucket), so they meet all that happens to
//! a database in this world: copies, lost writes, restarts and cut lines.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut};
use futures::FutureExt;
use futures::future::BoxFuture;
use journal::remote::items::{
    Batched, Item, ItemBackend, ItemOptions, ItemSizes, Items, Name, Purpose, Range,
};
use journal::remote::{self, Failure, Remote};
use journal::{FailureSignal, JournalError, Nonce};
use object_journal::service::{self, ErrorResponse};
use object_journal::{Blob, BucketJournal, Condition};
use tokio::time::sleep;

use super::bucket::Client;
use crate::machine::objects::{Objects, UNAVAILABLE};
use crate::runtime::capture;

/// Small, so that checkpoints and some entries have several chunks.
const SIZES: ItemSizes = ItemSizes { inline: 16 << 10, chunk: 64 << 10 };
/// Trimmed slots are deleted within a run, so that a late batch can find its slot free again.
const REMOVAL: Duration = Duration::from_secs(2);

/// The journal of a site, on the kind of database that the run has.
pub(super) enum SiteJournal {
    Bucket(BucketJournal),
    Documents(remote::Client),
}

impl SiteJournal {
    /// Opens the journal of `cluster`, or creates it.
    pub(super) async fn open(
        database: Arc<Client>,
        cluster: &str,
        failure: FailureSignal,
    ) -> Result<Self, JournalError> {
        if !database.context().settings.has_batches {
            return service::open_journal(database, cluster, failure).await.map(Self::Bucket);
        }

        let options = ItemOptions {
            removed_after: REMOVAL,
            remove_every: REMOVAL,
            ..ItemOptions::new("journal".to_owned(), cluster.to_owned(), SIZES)
        };
        let settings = remote::Options { deadline: options.deadline, appends_from: None, failure };
        let backend = ItemBackend::open(Arc::new(Documents(database)), options).await;
        let backend = Arc::new(backend.map_err(Failure::into_journal)?);
        let client = remote::Client::open(backend.clone(), Arc::default(), settings).await?;
        backend.check_no_gap().await.map_err(Failure::into_journal)?;
        Ok(Self::Documents(client))
    }
}

impl Remote for SiteJournal {
    fn client(&self) -> &remote::Client {
        match self {
            Self::Bucket(journal) => journal.client(),
            Self::Documents(client) => client,
        }
    }
}

/// The way of one process to the documents.
#[derive(Clone)]
struct Documents(Arc<Client>);

impl Documents {
    /// Writes all items or none. One with a tag replaces that version, and one without is created.
    /// Returns their new tag, or `None` if a condition fails.
    async fn write(&self, items: Vec<Item>) -> Result<Option<String>, Failure> {
        let keys = Vec::from_iter(items.iter().map(|item| key(&item.name)));
        let written = self.0.write(&keys, |objects, version| {
            let condition =
                |item: &Item| item.tag.clone().map_or(Condition::Absent, Condition::Version);
            if items.iter().any(|item| objects.check(&key(&item.name), condition(item)).is_err()) {
                return Ok(None);
            }
            for item in &items {
                objects.0.insert(key(&item.name), encode(item, &version));
            }
            check_head(objects, &items[0].name.partition);
            Ok(Some(version))
        });
        written.await.map_err(unknown)
    }

    /// Lets a write arrive long after its sender has given up, and has gone on with other slots.
    fn write_late(&self, items: Vec<Item>) {
        let documents = self.clone();
        let delay = self.0.context().millis(500, 8_000);
        self.0.context().counts().batches_late += 1;
        tokio::spawn(async move {
            sleep(delay).await;
            drop(documents.write(items).await);
        });
    }
}

impl Items for Documents {
    fn create(&self, _: Purpose, item: Item) -> BoxFuture<'_, Result<bool, Failure>> {
        async move { Ok(self.write(vec![Item { tag: None, ..item }]).await?.is_some()) }.boxed()
    }

    fn replace(&self, _: Purpose, item: Item) -> BoxFuture<'_, Result<bool, Failure>> {
        let tag = Some(item.tag.clone().unwrap_or_default());
        async move { Ok(self.write(vec![Item { tag, ..item }]).await?.is_some()) }.boxed()
    }

    fn has_batches(&self) -> bool {
        true
    }

    fn create_with_head(&self, slot: Item, head: Item) -> BoxFuture<'_, Result<Batched, Failure>> {
        async move {
            let context = self.0.context();
            if context.chance(context.settings.failing_requests) {
                self.write_late(vec![slot, head]);
                return Err(unknown(UNAVAILABLE));
            }

            let tag = self.write(vec![slot, head]).await?;
            context.counts().batches += u64::from(tag.is_some());
            Ok(tag.map_or(Batched::Conflict, Batched::Written))
        }
        .boxed()
    }

    fn get(&self, _: Purpose, name: Name) -> BoxFuture<'_, Result<Option<Item>, Failure>> {
        let find = move |objects: &Objects| {
            objects.0.get(&key(&name)).map(|blob| decode(name.clone(), blob))
        };
        self.0.read(find).map(|found| found.map_err(unknown)).boxed()
    }

    fn range(&self, _: Purpose, range: Range) -> BoxFuture<'_, Result<Vec<Item>, Failure>> {
        self.0.read(move |objects| query(objects, &range)).map(|it| it.map_err(unknown)).boxed()
    }

    fn delete(&self, _: Purpose, name: Name) -> BoxFuture<'_, Result<(), Failure>> {
        service::Service::delete(&*self.0, key(&name)).map(|it| it.map_err(unknown)).boxed()
    }
}

/// Fails the run if the proven head of a partition is followed by a slot (invariant 79). A reader
/// would miss that entry, which no client of this world could tell from a change of timeline.
fn check_head(objects: &Objects, partition: &str) {
    let name = Name { partition: partition.to_owned(), id: "head".to_owned() };
    let Some(blob) = objects.0.get(&key(&name)) else { return };
    let mut body = decode(name, blob).body;
    let is_proven = body.get_u8() == 1;
    let next = Name::of_slot(partition.to_owned(), body.get_u64_le() + 1);
    if is_proven && objects.0.contains_key(&key(&next)) {
        capture::fail(format!("{} exists behind a proven head", key(&next)));
    }
}

/// The items of a range, as [`Items::range`] defines them.
fn query(objects: &Objects, range: &Range) -> Vec<Item> {
    let prefix = format!("{}/", range.partition);
    let read = |object: journal::Object| {
        let id = object.name[prefix.len()..].to_owned();
        decode(Name { partition: range.partition.clone(), id }, &objects.0[&object.name])
    };
    let mut items = Vec::from_iter(objects.list(&prefix).into_iter().map(read));
    items.retain(|item| (range.from..range.to).contains(&item.slot));
    items.sort_by_key(|item| item.slot);
    items.truncate(range.most);

    let mut bytes = 0;
    items.retain(|item| {
        let has_room = bytes == 0 || bytes < range.bytes;
        bytes += item.body.len();
        has_room
    });
    items
}

fn key(name: &Name) -> String {
    format!("{}/{}", name.partition, name.id)
}

fn encode(item: &Item, version: &str) -> Blob {
    let mut bytes = Vec::new();
    bytes.put_u64(item.slot);
    bytes.put_u128(item.nonce.0);
    bytes.put_u32(item.kind);
    bytes.put_slice(&item.body);
    Blob { bytes: bytes.into(), version: version.to_owned() }
}

fn decode(name: Name, blob: &Blob) -> Item {
    let mut body = blob.bytes.clone();
    let slot = body.get_u64();
    let nonce = Nonce(body.get_u128());
    let kind = body.get_u32();
    Item { name, slot, nonce, kind, body, tag: Some(blob.version.clone()) }
}

fn unknown(response: ErrorResponse) -> Failure {
    Failure::Unknown(format!("the document store has answered {}", response.status))
}
