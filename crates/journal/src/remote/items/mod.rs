//! A journal on a service that creates, reads, replaces and deletes single items: a document store,
//! or an object store with conditional writes.
//!
//! One item holds one slot. The service does not order writes to different items, so slot n+1 is
//! created only after slot n is known to exist. A backend implements [`Items`]; [`ItemBackend`]
//! does the rest.
//!
//! Besides slots, chunks and records, a log has one item that says where it begins: its
//! [`Beginning`]. That item is what makes it safe to delete trimmed slots, as `removal.rs`
//! explains. On a service with batches, the partition of the newest slots also has a head, which
//! saves the read of that item (`head.rs`).

mod append;
mod erasure;
mod extent;
mod head;
mod layout;
mod log;
mod records;
mod removal;
mod session;
mod trims;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
pub use erasure::erase;
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
pub use layout::{Beginning, ItemKind, Layout};
use log::ItemLog;
use session::ItemSession;
use tokio::time::Instant;
pub use trims::{Trims, TrimsByLog};

use super::backend::{Backend, Limits, Role, Session};
use super::failure::Failure;
use super::retry::{Retry, SOON, TimeoutRange};
use crate::{Nonce, Writers};

/// An item's partition and id. Both have only letters, digits and `. - _ ~ /`, and the id no `/`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Name {
    /// The items that are listed together.
    pub partition: String,
    /// Unique in its partition.
    pub id: String,
}

impl Name {
    /// The name of a slot in its partition.
    #[must_use]
    pub fn of_slot(partition: String, slot: u64) -> Self {
        Self { partition, id: format!("{slot:020}") }
    }

    /// The [`Item::slot`] of the item with this name, for services that list only names. `None` for
    /// a foreign name.
    #[must_use]
    pub fn slot(&self) -> Option<u64> {
        match self.id.split('.').next()? {
            "mark" | "object" => Some(0),
            "upload" => Some(1),
            number => number.parse().ok(),
        }
    }
}

/// The unit of storage: a slot, a chunk, the record of an object or upload, or the log's
/// [`Beginning`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The key of the item.
    pub name: Name,
    /// Orders the items of a partition.
    pub slot: u64,
    /// The nonce of the append or upload that created the item.
    pub nonce: Nonce,
    /// An [`ItemKind`], unless a newer version wrote the item.
    pub kind: u32,
    /// The content.
    pub body: Bytes,
    /// The version that the service returned with the item. Only [`Items::replace`] sends it back.
    pub tag: Option<String>,
}

/// The reason for a request; metrics are labelled with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Purpose {
    /// Creating a slot.
    Append,
    /// Finding the tail.
    Tail,
    /// Reading slots.
    Read,
    /// Trimming and deleting slots.
    Trim,
    /// Checkpoints that members share.
    Objects,
    /// Reading the account, the container and their settings.
    Account,
    /// Measuring the distance to the service.
    Ping,
}

impl Purpose {
    /// Every purpose, in the order of declaration.
    pub const ALL: [Self; 7] = [
        Self::Append,
        Self::Tail,
        Self::Read,
        Self::Trim,
        Self::Objects,
        Self::Account,
        Self::Ping,
    ];

    /// The value of the metric's label.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Append => "append",
            Self::Tail => "tail",
            Self::Read => "read",
            Self::Trim => "trim",
            Self::Objects => "objects",
            Self::Account => "account",
            Self::Ping => "ping",
        }
    }
}

/// A part of a partition.
#[derive(Clone, Debug)]
pub struct Range {
    /// The partition.
    pub partition: String,
    /// The first slot.
    pub from: u64,
    /// The first slot that is not needed.
    pub to: u64,
    /// The maximum number of items.
    pub most: usize,
    /// The approximate limit of the bodies' total size.
    pub bytes: usize,
}

/// How [`Items::create_with_head`] has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Batched {
    /// Both items are written. The head has this tag now.
    Written(String),
    /// The slot is taken or the head is not the expected one, perhaps by an earlier attempt.
    Conflict,
    /// The service takes no batches, and has written nothing.
    Unsupported,
}

/// A service that stores items. An implementation never repeats a request whose outcome is unknown.
pub trait Items: Send + Sync + 'static {
    /// Creates an item whose name is free; false if it is taken.
    fn create(&self, purpose: Purpose, item: Item) -> BoxFuture<'_, Result<bool, Failure>>;

    /// Reads one item. The read sees every write that was acknowledged before it.
    fn get(&self, purpose: Purpose, name: Name) -> BoxFuture<'_, Result<Option<Item>, Failure>>;

    /// The items of a partition with `from <= slot < to`, by slot, at most `most` of them, and none
    /// beyond about `bytes` of bodies, but at least one if there is one.
    fn range(&self, purpose: Purpose, range: Range) -> BoxFuture<'_, Result<Vec<Item>, Failure>>;

    /// Like [`get`](Items::get), but the body may be omitted.
    fn header(&self, purpose: Purpose, name: Name) -> BoxFuture<'_, Result<Option<Item>, Failure>> {
        self.get(purpose, name)
    }

    /// Reads an item that was expected and not found, in the surest way that the service has. The
    /// caller may conclude from `None` that data is lost.
    fn look_again(
        &self,
        purpose: Purpose,
        name: Name,
    ) -> BoxFuture<'_, Result<Option<Item>, Failure>> {
        async move {
            self.refresh().await?;
            self.get(purpose, name).await
        }
        .boxed()
    }

    /// True while the service may miss items that were written lately. It turns true with the
    /// first response about such an item. [`get`](Items::get) makes up for that only from then on.
    fn may_miss(&self) -> bool {
        false
    }

    /// Like [`range`](Items::range) for a partition of slots. It may stop at the first free slot,
    /// or after any item.
    fn slots(&self, range: Range) -> BoxFuture<'_, Result<Vec<Item>, Failure>> {
        self.range(Purpose::Read, range)
    }

    /// Like [`range`](Items::range) for a partition of slots, in which the range may have gaps. Its
    /// cost must not depend on the slots before the range.
    fn later_slots(&self, range: Range) -> BoxFuture<'_, Result<Vec<Item>, Failure>> {
        self.range(Purpose::Tail, range)
    }

    /// Replaces an item that still has the tag with which it was read; false if it has not.
    fn replace(&self, purpose: Purpose, item: Item) -> BoxFuture<'_, Result<bool, Failure>>;

    /// True if this kind of service has batches, so that a partition may have a head.
    fn has_batches(&self) -> bool {
        false
    }

    /// Creates `slot` and writes `head` in the same partition, both or neither. A head with a tag
    /// replaces the item that has this tag, and one without is created.
    fn create_with_head(
        &self,
        _slot: Item,
        _head: Item,
    ) -> BoxFuture<'_, Result<Batched, Failure>> {
        ready(Ok(Batched::Unsupported)).boxed()
    }

    /// See [`Journal::gathers_for`](crate::Journal::gathers_for).
    fn gathers_for(&self) -> Option<Duration> {
        None
    }

    /// Deletes an item. Succeeds if it does not exist.
    fn delete(&self, purpose: Purpose, name: Name) -> BoxFuture<'_, Result<(), Failure>>;

    /// Times one request to where items are created. It is about `unused`, which no item is called.
    fn ping(&self, unused: Name) -> BoxFuture<'_, Result<Duration, Failure>> {
        async move {
            let sent = Instant::now();
            self.header(Purpose::Ping, unused).await?;
            Ok(sent.elapsed())
        }
        .boxed()
    }

    /// Delays an upload or a deletion so that appends keep their share of the throughput.
    fn background_turn(&self) -> BoxFuture<'_, ()> {
        ready(()).boxed()
    }

    /// The same for an upload that somebody waits for, as in a move or a restore.
    fn awaited_turn(&self) -> BoxFuture<'_, ()> {
        self.background_turn()
    }

    /// See [`Backend::detects_stalls`].
    fn detects_stalls(&self) -> bool {
        false
    }

    /// True while a response is arriving slowly. A read that is late is then not repeated, because
    /// that would only start its transfer again.
    fn is_receiving(&self) -> bool {
        false
    }

    /// Looks up the write region again. Later requests are sent there.
    fn refresh(&self) -> BoxFuture<'_, Result<(), Failure>> {
        ready(Ok(())).boxed()
    }

    /// Changes whenever reads go to another region than before.
    fn region(&self) -> u64 {
        0
    }

    /// Returns true if reads go to the write region, and redirects them otherwise. The check tries
    /// to replace `untouched`, whose tag matches no item, so it changes nothing.
    fn reads_where_it_writes(&self, _untouched: Item) -> BoxFuture<'_, Result<bool, Failure>> {
        ready(Ok(true)).boxed()
    }
}

/// The settings of an [`ItemBackend`].
#[derive(Clone, Debug)]
pub struct ItemOptions {
    /// The log's name; many logs share one service.
    pub log: String,
    /// Identifies the cluster. The log of another cluster is refused.
    pub cluster: String,
    /// The time limit for retrying an idempotent request.
    pub deadline: Duration,
    /// The largest body that is stored in its slot's item.
    pub inline: usize,
    /// Bytes of a chunk.
    pub chunk: usize,
    /// The time between trimming a slot and deleting it: see `removal.rs`.
    pub removed_after: Duration,
    /// The interval of the task that deletes trimmed slots.
    pub remove_every: Duration,
    /// That task pauses while nothing is trimmed, and so does not notice the trims of other
    /// members. For a process with many logs, of which most are idle.
    pub removes_on_demand: bool,
    /// The trims of this log that the process has seen.
    pub trims: Trims,
}

/// The sizes of items that suit a service, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct ItemSizes {
    /// The largest body that the service takes in one item.
    pub inline: usize,
    /// The size of a chunk, chosen for the best price.
    pub chunk: usize,
}

impl ItemOptions {
    /// The options with the default times.
    #[must_use]
    pub fn new(log: String, cluster: String, ItemSizes { inline, chunk }: ItemSizes) -> Self {
        Self {
            log,
            cluster,
            deadline: Duration::from_secs(10),
            inline,
            chunk,
            removed_after: Duration::from_secs(40 * 60),
            remove_every: Duration::from_secs(2 * 60),
            removes_on_demand: false,
            trims: Trims::default(),
        }
    }
}

/// Numbers are exact up to here in services that keep them as floating-point numbers.
const MAX_SLOT: u64 = 1 << 53;

/// The bytes of an object that are read ahead at most.
const DOWNLOAD_BYTES: usize = 4 << 20;

/// Implements [`Backend`] on [`Items`]. All its sessions share one view of the log.
pub struct ItemBackend(Arc<ItemLog>);

impl ItemBackend {
    /// Reads the log's [`Beginning`], or creates it for a new log.
    ///
    /// # Errors
    /// When the service does not answer in time, or the log is damaged, of another cluster or of a
    /// newer version.
    pub async fn open(items: Arc<dyn Items>, options: ItemOptions) -> Result<Self, Failure> {
        ItemLog::open(items, options).await.map(|log| Self(Arc::new(log)))
    }

    /// Refuses a log with entries after its first free slot.
    ///
    /// # Errors
    /// [`JournalError::Damaged`](crate::JournalError::Damaged) for such a gap.
    pub async fn check_no_gap(&self) -> Result<(), Failure> {
        self.0.gap_at(self.0.tail()).await?.map_or(Ok(()), |damage| Err(damage.into()))
    }
}

impl Backend for ItemBackend {
    fn connect(&self, role: Role) -> BoxFuture<'_, Result<Arc<dyn Session>, Failure>> {
        async move {
            let session: Arc<dyn Session> = Arc::new(ItemSession::new(Arc::clone(&self.0)));
            // The client reconnects when it suspects stale responses, so the write region may have
            // changed.
            if self.0.connects_again(role) {
                self.0.items.refresh().await?;
            }
            Ok(session)
        }
        .boxed()
    }

    fn distance(&self) -> Duration {
        self.0.distance()
    }

    fn detects_stalls(&self) -> bool {
        self.0.items.detects_stalls()
    }

    fn limits(&self) -> Limits {
        let options = &self.0.options;
        // A batch is several requests, each of which ends in time, or goes on while its response
        // keeps arriving.
        let batch = options.deadline * if self.detects_stalls() { 120 } else { 6 };
        Limits {
            slots: MAX_SLOT,
            inline: options.inline,
            chunk: options.chunk,
            uploads: 1,
            downloads: DOWNLOAD_BYTES / options.chunk,
            // The service orders nothing between two items, so a second could leave a gap.
            appends: 1,
            append_within: SOON,
            one_instant: false,
            batch_interval: Duration::ZERO,
            batch_timeout: TimeoutRange { min: batch, max: batch },
            batch_advice: "is the service reached from here?",
            retry: Retry { within: SOON, deadline: options.deadline },
            remove_every: Some(options.remove_every),
        }
    }

    fn background_turn(&self) -> BoxFuture<'_, ()> {
        let ItemLog { items, is_awaited, .. } = &*self.0;
        if is_awaited.load(Ordering::Relaxed) {
            items.awaited_turn()
        } else {
            items.background_turn()
        }
    }

    fn upload_turn(&self) -> BoxFuture<'_, ()> {
        if self.0.is_served() { self.background_turn() } else { self.0.items.awaited_turn() }
    }

    fn hurry(&self, is_awaited: bool) {
        self.0.is_awaited.store(is_awaited, Ordering::Relaxed);
    }

    fn serve(&self, writers: Writers) {
        self.0.serve(writers);
    }

    fn gathers_for(&self) -> Option<Duration> {
        self.0.items.gathers_for()
    }

    fn removes_on_demand(&self) -> bool {
        self.0.options.removes_on_demand
    }

    fn may_have_trimmed_data(&self) -> bool {
        !self.0.options.removes_on_demand || self.0.has_trimmed_slots.load(Ordering::Relaxed)
    }
}
