//! Logs in services that create, read, replace and delete single items: document stores, and object stores with
//! conditional writes.
//!
//! One item is one slot. The service orders nothing between two items, so one append is on its way at a time: slot n+1 is
//! only created when slot n is known to be there. A backend implements [`Items`]; [`ItemBackend`] does the rest.

mod extent;
mod forgotten;
mod layout;
mod log;
mod records;
mod removal;
mod session;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, ready};

pub use layout::{Beginning, Kind, Layout};
use log::ItemLog;
use session::ItemSession;

use super::backend::{Backend, Limits, Role, Session};
use super::failure::Failure;
use super::retry::{Retry, SOON};
use crate::Nonce;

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

    /// The [`Item::slot`] of the item with this name, for services that list only names. `None` for a foreign name.
    #[must_use]
    pub fn slot(&self) -> Option<u64> {
        match self.id.split('.').next()? {
            "mark" | "object" => Some(0),
            "upload" => Some(1),
            number => number.parse().ok(),
        }
    }
}

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// Its name.
    pub name: Name,
    /// Orders the items of a partition.
    pub slot: u64,
    /// Who created it.
    pub nonce: Nonce,
    /// What it is, a [`Kind`] unless a newer version wrote it.
    pub kind: u32,
    /// Its bytes.
    pub body: Bytes,
    /// The service's tag of what was read; `None` on the way there, except in [`Items::replace`].
    pub tag: Option<String>,
}

/// What a request is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Purpose {
    /// Creating a slot.
    Append,
    /// Learning where the log ends.
    Tail,
    /// Reading slots.
    Read,
    /// Forgetting slots.
    Trim,
    /// Checkpoints that members share.
    Objects,
    /// Reading the account, the container and their settings.
    Account,
}

impl Purpose {
    /// All of them, in the order of their numbers.
    pub const ALL: [Self; 6] =
        [Self::Append, Self::Tail, Self::Read, Self::Trim, Self::Objects, Self::Account];

    /// As a metric's label has it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Append => "append",
            Self::Tail => "tail",
            Self::Read => "read",
            Self::Trim => "trim",
            Self::Objects => "objects",
            Self::Account => "account",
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
    /// Items at most.
    pub most: usize,
    /// Bytes of bodies, about.
    pub bytes: usize,
}

/// A service that keeps items. Every call is one request, or a few where the service pages. None is repeated after an
/// answer of unknown outcome.
pub trait Items: Send + Sync + 'static {
    /// Creates an item whose name is free; false if it is taken.
    fn create(&self, purpose: Purpose, item: Item) -> BoxFuture<'_, Result<bool, Failure>>;

    /// One item. Sees everything that was acknowledged before.
    fn get(&self, purpose: Purpose, name: Name) -> BoxFuture<'_, Result<Option<Item>, Failure>>;

    /// The items of a partition with `from <= slot < to`, by slot, at most `most` of them, and none beyond about `bytes` of
    /// bodies, but at least one if there is one.
    fn range(&self, purpose: Purpose, range: Range) -> BoxFuture<'_, Result<Vec<Item>, Failure>>;

    /// Like [`get`](Items::get), but the body may be omitted.
    fn header(&self, purpose: Purpose, name: Name) -> BoxFuture<'_, Result<Option<Item>, Failure>> {
        self.get(purpose, name)
    }

    /// Like [`range`](Items::range) for a partition of slots. It may stop at the first free slot, or after any item.
    fn slots(&self, range: Range) -> BoxFuture<'_, Result<Vec<Item>, Failure>> {
        self.range(Purpose::Read, range)
    }

    /// Replaces an item that still has the tag with which it was read; false if it has not.
    fn replace(&self, purpose: Purpose, item: Item) -> BoxFuture<'_, Result<bool, Failure>>;

    /// Deletes an item. One that is not there is deleted already.
    fn delete(&self, purpose: Purpose, name: Name) -> BoxFuture<'_, Result<(), Failure>>;

    /// Waits until work in the background may go on, where it must leave throughput for appends.
    fn background_turn(&self) -> BoxFuture<'_, ()> {
        ready(()).boxed()
    }

    /// Whether the service can lose what it acknowledged, with the region that takes writes.
    fn may_lose(&self) -> bool {
        false
    }

    /// Learns anew which region takes writes. Requests after that go there.
    fn refresh(&self) -> BoxFuture<'_, Result<(), Failure>> {
        ready(Ok(())).boxed()
    }

    /// Changes whenever reads go to another region than before.
    fn region(&self) -> u64 {
        0
    }

    /// Whether reads go to the region that takes writes. Learnt by replacing `untouched`, which has a tag that no item has,
    /// so that nothing changes. If they do not, they do from then on.
    fn reads_where_it_writes(&self, _untouched: Item) -> BoxFuture<'_, Result<bool, Failure>> {
        ready(Ok(true)).boxed()
    }
}

/// What [`ItemBackend`] is told beside its items.
#[derive(Clone, Debug)]
pub struct ItemOptions {
    /// The log's name; many logs share one service.
    pub log: String,
    /// Whose log it is, in any words; another cluster's log is not opened.
    pub cluster: String,
    /// How long a request is repeated that may be.
    pub deadline: Duration,
    /// Bytes of a body that one item takes.
    pub inline: usize,
    /// Bytes of a chunk.
    pub chunk: usize,
    /// How long the place where the log begins is relied on without reading it again.
    pub known_for: Duration,
    /// How long forgotten slots are kept. All that another member may still rely on, and any request that is still on its
    /// way, is younger: see `docs/invariants.md`.
    pub removed_after: Duration,
    /// How often forgotten slots are looked for and removed.
    pub remove_every: Duration,
}

impl ItemOptions {
    /// The options for a service that takes items of `inline` bytes, and chunks of `chunk` bytes at the best price.
    #[must_use]
    pub fn new(log: String, cluster: String, [inline, chunk]: [usize; 2]) -> Self {
        Self {
            log,
            cluster,
            deadline: Duration::from_secs(10),
            inline,
            chunk,
            known_for: Duration::from_secs(5 * 60),
            removed_after: Duration::from_secs(40 * 60),
            remove_every: Duration::from_secs(2 * 60),
        }
    }
}

/// Numbers are exact up to here in services that keep them as floating-point numbers.
const MAX_SLOT: u64 = 1 << 53;

/// See the module.
pub struct ItemBackend(Arc<ItemLog>);

impl ItemBackend {
    /// Reads where the log begins, and begins it if it is not there.
    ///
    /// # Errors
    /// When the service does not answer in time, or the log is damaged, of another cluster or of a newer version.
    pub async fn open(items: Arc<dyn Items>, options: ItemOptions) -> Result<Self, Failure> {
        ItemLog::open(items, options).await.map(|log| Self(Arc::new(log)))
    }
}

impl Backend for ItemBackend {
    fn connect(&self, role: Role) -> BoxFuture<'_, Result<Arc<dyn Session>, Failure>> {
        async move {
            let session: Arc<dyn Session> = Arc::new(ItemSession::new(Arc::clone(&self.0)));
            // A session is opened again when its answers are doubted: perhaps its region takes writes no longer.
            if self.0.connects_again(role) {
                self.0.items.refresh().await?;
            }
            Ok(session)
        }
        .boxed()
    }

    fn can_lose(&self) -> bool {
        self.0.items.may_lose()
    }

    fn limits(&self) -> Limits {
        let options = &self.0.options;
        Limits {
            slots: MAX_SLOT,
            inline: options.inline,
            chunk: options.chunk,
            uploads: 1,
            appends: 1,
            one_instant: false,
            look_interval: Duration::ZERO,
            // A look is several requests, each of which ends in time.
            look_within: [options.deadline * 6; 2],
            look_advice: "is the service reached from here?",
            retry: Retry { within: SOON, deadline: options.deadline },
            remove_every: Some(options.remove_every),
        }
    }

    fn background_turn(&self) -> BoxFuture<'_, ()> {
        self.0.items.background_turn()
    }
}
