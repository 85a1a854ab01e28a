//! Reads the first slot, the tail and single slots of a log that is stored as items.
//!
//! A response about a slot is valid only if the log's [`Beginning`] was read recently and is not
//! after that slot: see [`ItemLog::slot`] and docs/invariants.md.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use futures::future::{BoxFuture, join, join_all};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::extent::{Extent, Moment};
use super::layout::{Beginning, ItemKind, Layout, damaged, segment_end};
use super::trims::TrimHistory;
use super::{Item, ItemOptions, Items, Name, Purpose, Range};
use crate::remote::{Failure, EntryId, Retry, Role, SOON};
use crate::{JournalError, Nonce, Successor};

/// The most attempts to find the tail while the write region changes.
const REGIONS: usize = 3;

/// The state of a slot.
pub(super) enum SlotState {
    /// This item, of the append that created the slot first.
    Item(Item),
    /// The slot has not been created.
    Free,
    /// The slot is before the first slot.
    Trimmed,
}

/// The newest entries that the member relies on, with the nonces in their slots.
pub(super) type Compared = Vec<(EntryId, Option<Nonce>)>;

/// One client's access to a log, with its cached first slot and tail. The client's sessions share
/// it.
pub(super) struct ItemLog {
    pub(super) items: Arc<dyn Items>,
    pub(super) options: ItemOptions,
    pub(super) layout: Layout,
    pub(super) trims: Mutex<TrimHistory>,
    /// Reads in a row that found the next slot taken.
    pub(super) found: AtomicU32,
    extent: Mutex<Extent>,
    connected: [AtomicBool; 3],
}

impl ItemLog {
    pub(super) async fn open(items: Arc<dyn Items>, options: ItemOptions) -> Result<Self, Failure> {
        let log = Self {
            layout: Layout::new(&options.log)?,
            extent: Mutex::new(Extent::new(1, Moment::now())),
            trims: Mutex::default(),
            found: AtomicU32::new(0),
            connected: Default::default(),
            items,
            options,
        };
        let asked = Moment::now();
        let first = match log.find_beginning(Purpose::Tail).await? {
            Some((beginning, _)) => beginning.first,
            None => log.begin().await?,
        };
        *log.extent.lock() = Extent::new(first, asked);
        Ok(log)
    }

    /// Creates the mark of a new log. Fails if slots or objects exist, because the mark was then
    /// deleted.
    async fn begin(&self) -> Result<u64, Failure> {
        for partition in [self.layout.segment(1), self.layout.objects()] {
            let range = Range { partition, from: 0, to: segment_end(0), most: 1, bytes: 1 };
            let held = self.repeat(|| self.items.range(Purpose::Tail, range.clone())).await?;
            // Another member may have created the mark and appended in the meantime.
            if !held.is_empty() && self.find_beginning(Purpose::Tail).await?.is_none() {
                let log = &self.options.log;
                let why = format!("log {log:?} has items and no mark; restore a backup");
                return Err(JournalError::Damaged(why).into());
            }
        }
        let item = self.beginning_item(&Beginning::new(&self.options.cluster), None);
        self.repeat(|| self.items.create(Purpose::Tail, item.clone())).await?;
        Ok(self.beginning(Purpose::Tail).await?.0.first)
    }

    pub(super) fn beginning_item(&self, beginning: &Beginning, tag: Option<String>) -> Item {
        let body = serde_json::to_vec(beginning).unwrap_or_default().into();
        let (name, nonce) = (self.layout.beginning(), Nonce(rand::random()));
        Item { name, slot: 0, nonce, kind: ItemKind::BEGINNING, body, tag }
    }

    /// Reads the mark and its tag, and updates the cached first slot.
    pub(super) async fn beginning(
        &self,
        purpose: Purpose,
    ) -> Result<(Beginning, Option<String>), Failure> {
        let asked = Moment::now();
        let mut found = self.find_beginning(purpose).await?;
        if found.is_none() {
            self.items.refresh().await?;
            found = self.find_beginning(purpose).await?;
        }
        let (beginning, tag) = found.ok_or_else(|| {
            let why = format!("the mark of log {:?} is gone", self.options.log);
            if self.items.may_lose() {
                // The service was emptied, or restored to a time before the log was created.
                return JournalError::Diverged(why);
            }
            JournalError::Damaged(format!("{why}; restore a backup"))
        })?;
        self.extent.lock().begins(beginning.first, asked);
        Ok((beginning, tag))
    }

    async fn find_beginning(
        &self,
        purpose: Purpose,
    ) -> Result<Option<(Beginning, Option<String>)>, Failure> {
        let Some(item) = self.get(purpose, self.layout.beginning()).await? else { return Ok(None) };
        Ok(Some((Beginning::read(&item, &self.options.cluster)?, item.tag)))
    }

    /// Returns the first slot, after reading the mark again if the cached one has expired.
    pub(super) async fn refresh(&self, purpose: Purpose) -> Result<u64, Failure> {
        let is_stale = self.extent.lock().read.age() >= self.options.known_for;
        if is_stale {
            self.beginning(purpose).await?;
        }
        Ok(self.first())
    }

    /// Reads a slot. The result reflects every append that was acknowledged before the call.
    pub(super) async fn slot(&self, purpose: Purpose, slot: u64) -> Result<SlotState, Failure> {
        let (tail, name) = (self.tail(), self.layout.slot(slot));
        let item = self.get(purpose, name).await?;
        // The mark is checked after the read, so it covers every deletion that the read saw.
        let missed = item.is_none() && slot < tail;
        let first = if missed {
            self.beginning(purpose).await?.0.first
        } else {
            self.refresh(purpose).await?
        };
        match item {
            _ if slot < first => Ok(SlotState::Trimmed),
            Some(item) if item.slot == slot => Ok(SlotState::Item(item)),
            Some(item) => Err(damaged(&item, "is of another slot than its name")),
            None if missed => self.slot_again(purpose, slot).await,
            None => Ok(SlotState::Free),
        }
    }

    /// Looks again for a slot that was taken, in the region that takes writes now.
    async fn slot_again(&self, purpose: Purpose, slot: u64) -> Result<SlotState, Failure> {
        self.items.refresh().await?;
        match self.get(purpose, self.layout.slot(slot)).await? {
            Some(item) => Ok(SlotState::Item(item)),
            // It was lost with a region. The caller compares what the member relies on.
            None if self.items.may_lose() => Ok(SlotState::Free),
            None => {
                let log = &self.options.log;
                let why = format!(
                    "slot {slot} of log {log:?} is not there any more: items were removed by hand; restore the \
                     container"
                );
                Err(JournalError::Damaged(why).into())
            }
        }
    }

    /// The first free slot, and the nonces in the slots of known entries: all from the region that
    /// takes writes.
    pub(super) async fn state(&self, known: &[EntryId]) -> Result<(u64, Compared), Failure> {
        for _ in 0..REGIONS {
            let region = self.items.region();
            self.recede(known).await?;
            let found = self.find_tail_and_compare(known).await?;
            if !self.items.may_lose() {
                return Ok(found);
            }
            // Confirms afterwards that the responses came from the write region. The tag matches no
            // item.
            let none = Some("\"none\"".to_owned());
            let untouched = self.beginning_item(&Beginning::new(&self.options.cluster), none);
            let current = self.items.reads_where_it_writes(untouched).await?;
            if current && self.items.region() == region {
                return Ok(found);
            }
        }
        Err(Failure::Unknown("the account's write region is being changed".into()))
    }

    /// Searches the tail after the newest known entry, which a follower has from the leader, and
    /// compares that entry at the same time. If it is not there, the search is repeated from the
    /// slots that this client has seen itself.
    async fn find_tail_and_compare(&self, known: &[EntryId]) -> Result<(u64, Compared), Failure> {
        let seen = self.tail();
        let from = known.iter().map(|mark| mark.slot.0 + 1).fold(seen, u64::max);
        let (tail, compared) =
            join(self.find_tail(from), self.compared(Purpose::Tail, known)).await;
        let (tail, compared) = (tail?, compared?);
        let confirmed =
            compared.iter().any(|(mark, nonce)| mark.slot.0 + 1 == from && nonce.is_some());
        if from > seen && !confirmed {
            return Ok((self.find_tail(seen).await?, compared));
        }
        let mut extent = self.extent.lock();
        extent.tail = extent.tail.max(tail);
        Ok((tail, compared))
    }

    /// Finds the first free slot by exponential and then binary search. All slots before `from`
    /// must be taken.
    async fn find_tail(&self, from: u64) -> Result<u64, Failure> {
        if self.end().is_some() {
            return Ok(self.tail());
        }
        let (mut low, mut high) = (from, None);
        let (mut probe, mut step) = (low, 1);
        loop {
            match self.slot(Purpose::Tail, probe).await? {
                SlotState::Free => high = Some(probe),
                SlotState::Trimmed => low = low.max(self.first()),
                SlotState::Item(item) => {
                    self.saw(&item);
                    if item.kind == ItemKind::END {
                        return Ok(probe);
                    }
                    low = low.max(probe + 1);
                }
            }
            probe = match high {
                Some(high) if high == low => return Ok(low),
                Some(high) if high > low => low + (high - low) / 2,
                // No free slot was found yet, or another member has appended past it.
                _ => {
                    high = None;
                    step *= 2;
                    low + step / 2 - 1
                }
            };
        }
    }

    /// Lowers the cached tail if the service has lost slots that this client saw but never returned
    /// to the member.
    async fn recede(&self, known: &[EntryId]) -> Result<(), Failure> {
        let relied_on = known.iter().map(|mark| mark.slot.0 + 1).fold(self.first(), u64::max);
        let tail = self.tail();
        if !self.items.may_lose() || self.end().is_some() || tail <= relied_on {
            return Ok(());
        }
        for again in [false, true] {
            if again {
                self.items.refresh().await?;
            }
            if self.header(Purpose::Tail, tail - 1).await?.is_some() {
                return Ok(());
            }
        }
        self.extent.lock().tail = relied_on;
        Ok(())
    }

    /// The nonces in the slots of known entries, without those that were trimmed.
    pub(super) async fn compared(
        &self,
        purpose: Purpose,
        known: &[EntryId],
    ) -> Result<Compared, Failure> {
        let first = self.first();
        let known = known.iter().filter(|mark| mark.slot.0 >= first);
        let items = known.clone().map(|mark| self.header(purpose, mark.slot.0));
        let mut compared = Vec::new();
        for (mark, item) in known.zip(join_all(items).await) {
            let nonce = item?.filter(|item| item.kind != ItemKind::END).map(|item| item.nonce);
            if nonce.is_some() || mark.slot.0 >= self.beginning(purpose).await?.0.first {
                compared.push((*mark, nonce));
            }
        }
        Ok(compared)
    }

    /// Notes that a slot is taken.
    pub(super) fn saw(&self, item: &Item) {
        let mut extent = self.extent.lock();
        if item.kind == ItemKind::END {
            let successor = String::from_utf8_lossy(&item.body).into_owned();
            extent.ends(item.slot, Successor(successor));
        } else {
            extent.tail = extent.tail.max(item.slot + 1);
        }
    }

    pub(super) fn first(&self) -> u64 {
        self.extent.lock().first
    }

    /// Every slot below was taken.
    pub(super) fn tail(&self) -> u64 {
        self.extent.lock().tail
    }

    /// The successor, if the log is sealed.
    pub(super) fn end(&self) -> Option<Successor> {
        self.extent.lock().end.clone()
    }

    /// Records a connect, and returns true if the role has connected before.
    pub(super) fn connects_again(&self, role: Role) -> bool {
        self.connected[role as usize].swap(true, Ordering::Relaxed)
    }

    pub(super) async fn get(&self, purpose: Purpose, name: Name) -> Result<Option<Item>, Failure> {
        self.repeat(|| self.items.get(purpose, name.clone())).await
    }

    async fn header(&self, purpose: Purpose, slot: u64) -> Result<Option<Item>, Failure> {
        self.repeat(|| self.items.header(purpose, self.layout.slot(slot))).await
    }

    /// Retries an idempotent request until it succeeds or the deadline passes.
    pub(super) async fn repeat<'a, T>(
        &'a self,
        request: impl Fn() -> BoxFuture<'a, Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let retry = Retry { within: SOON, deadline: self.options.deadline };
        let request = &request;
        let limited = |within| async move {
            let mut response = request();
            let mut wait = within;
            loop {
                match timeout(wait, &mut response).await {
                    Ok(answer) => return answer,
                    Err(_) if self.items.is_receiving() => wait = SOON,
                    Err(_) => return Err(Failure::Unknown(format!("no answer within {within:?}"))),
                }
            }
        };
        retry.run(limited).await
    }
}
