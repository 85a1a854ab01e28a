//! Reads the first slot, the tail and single slots of a log that is stored as items.
//!
//! A response about a slot is valid only if the log's [`Beginning`] was read recently and is not
//! after that slot: `removal.rs` has the reason and two exceptions, and [`ItemLog::slot`] the
//! check.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, join, join_all};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::extent::{Extent, Moment};
use super::layout::{Beginning, ItemKind, Layout, TaggedBeginning, damaged, segment_end};
use super::trims::TrimHistory;
use super::{Item, ItemOptions, Items, Name, Purpose, Range};
use crate::remote::retry::allow_for;
use crate::remote::{EntryId, Failure, KnownSlot, Retry, Role, SOON};
use crate::{JournalError, Nonce, Successor};

/// The most attempts to find the tail while the write region changes.
const REGIONS: usize = 3;

/// The slots that the first search for the tail reads at once.
const PROBES: u64 = 8;

/// Below this distance, that search saves requests instead of round trips.
const FAR: Duration = Duration::from_millis(10);

/// The state of a slot.
pub(super) enum SlotState {
    /// This item, of the append that created the slot first.
    Item(Item),
    /// The slot has not been created.
    Free,
    /// The slot is before the first slot.
    Trimmed,
}

/// The first free slot, and what the slots of the known entries held when it was found.
pub(super) struct Tail {
    pub(super) slot: u64,
    pub(super) known: Vec<KnownSlot>,
}

/// An append of this client that has created its slot.
pub(super) struct Appended {
    pub(super) entry: EntryId,
    /// When its first request was sent.
    pub(super) began: Moment,
}

/// One client's access to a log, with its cached first slot and tail. The client's sessions share
/// it.
pub(super) struct ItemLog {
    pub(super) items: Arc<dyn Items>,
    pub(super) options: ItemOptions,
    pub(super) layout: Layout,
    pub(super) trims: Mutex<TrimHistory>,
    /// The beginning, when it was last read, had trimmed slots that were not deleted yet.
    pub(super) has_trimmed_slots: AtomicBool,
    /// Reads in a row that found the next slot taken.
    pub(super) found: AtomicU32,
    /// The last append, if it has succeeded.
    pub(super) appended: Mutex<Option<Appended>>,
    extent: Mutex<Extent>,
    /// The last ping, or any quicker read since; `None` before the first response.
    distance: Mutex<Option<Duration>>,
    /// Set by the first search for the tail.
    has_searched: AtomicBool,
    /// For each [`Role`], whether it has had a session.
    connected: [AtomicBool; 3],
}

impl ItemLog {
    pub(super) async fn open(items: Arc<dyn Items>, options: ItemOptions) -> Result<Self, Failure> {
        let log = Self {
            layout: Layout::new(&options.log)?,
            extent: Mutex::new(Extent::new(1, Moment::now())),
            distance: Mutex::default(),
            has_searched: AtomicBool::new(false),
            trims: Mutex::default(),
            appended: Mutex::default(),
            has_trimmed_slots: AtomicBool::new(false),
            found: AtomicU32::new(0),
            connected: Default::default(),
            items,
            options,
        };
        let asked = Moment::now();
        let first = match log.find_beginning(Purpose::Tail).await? {
            Some(found) => found.beginning.first,
            None => log.begin().await?,
        };
        *log.extent.lock() = Extent::new(first, asked);
        Ok(log)
    }

    /// Creates the beginning of a new log. Fails if objects or slots of the first segment exist,
    /// because the beginning was then deleted, and a new one would present trimmed slots as free.
    ///
    /// Later segments are not searched. The engine trims only behind a shared checkpoint, so a log
    /// that has lost its first segment has an object, unless that was deleted by hand too.
    async fn begin(&self) -> Result<u64, Failure> {
        for partition in [self.layout.segment(1), self.layout.objects()] {
            let range = Range { partition, from: 0, to: segment_end(0), most: 1, bytes: 1 };
            let held = self.repeat(|| self.items.range(Purpose::Tail, range.clone())).await?;
            // Another member may have created the beginning and appended in the meantime.
            if !held.is_empty() && self.find_beginning(Purpose::Tail).await?.is_none() {
                let log = &self.options.log;
                let why = format!("log {log:?} has items and no mark; restore a backup");
                return Err(JournalError::Damaged(why).into());
            }
        }

        // Another member may win this create, so the result is read back, and its cluster checked.
        let item = self.beginning_item(&Beginning::new(&self.options.cluster), None);
        self.repeat(|| self.items.create(Purpose::Tail, item.clone())).await?;
        Ok(self.beginning(Purpose::Tail).await?.beginning.first)
    }

    pub(super) fn beginning_item(&self, beginning: &Beginning, tag: Option<String>) -> Item {
        let body = serde_json::to_vec(beginning).unwrap_or_default().into();
        let name = self.layout.beginning();
        let nonce = Nonce(rand::random());
        Item { name, slot: 0, nonce, kind: ItemKind::BEGINNING, body, tag }
    }

    /// Reads the beginning, and updates the cached first slot.
    pub(super) async fn beginning(&self, purpose: Purpose) -> Result<TaggedBeginning, Failure> {
        let asked = Moment::now();
        let mut found = self.find_beginning(purpose).await?;
        if found.is_none() {
            // Rules out a region that no longer takes the writes, and lags.
            self.items.refresh().await?;
            found = self.find_beginning(purpose).await?;
        }
        let found = found.ok_or_else(|| {
            let why = format!("the mark of log {:?} is gone", self.options.log);
            if self.items.may_lose() {
                // The service was emptied, or restored to a time before the log was created.
                return JournalError::Diverged(why);
            }
            JournalError::Damaged(format!("{why}; restore a backup"))
        })?;

        self.extent.lock().begins(found.beginning.first, asked);
        Ok(found)
    }

    async fn find_beginning(&self, purpose: Purpose) -> Result<Option<TaggedBeginning>, Failure> {
        let Some(item) = self.get(purpose, self.layout.beginning()).await? else { return Ok(None) };
        let beginning = Beginning::read(&item, &self.options.cluster)?;
        self.has_trimmed_slots.store(beginning.removed < beginning.first, Ordering::Relaxed);
        Ok(Some(TaggedBeginning { beginning, tag: item.tag }))
    }

    /// Returns the first slot, after reading the beginning again if the cached one has expired.
    pub(super) async fn refresh(&self, purpose: Purpose) -> Result<u64, Failure> {
        let is_stale = self.extent.lock().read.age() >= self.options.known_for;
        if is_stale {
            self.beginning(purpose).await?;
        }
        Ok(self.first())
    }

    /// Reads a slot. The result reflects every append that was acknowledged before the call.
    pub(super) async fn slot(&self, purpose: Purpose, slot: u64) -> Result<SlotState, Failure> {
        let tail = self.tail();
        let item = self.get(purpose, self.layout.slot(slot)).await?;

        // The beginning is checked after the read, so it covers every deletion that the read saw.
        // A slot that was taken and is now missing was most likely trimmed, so the cache is not
        // trusted then.
        let missed = item.is_none() && slot < tail;
        let first = if missed {
            self.beginning(purpose).await?.beginning.first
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
                    "slot {slot} of log {log:?} is not there any more: items were removed by \
                     hand; restore the container"
                );
                Err(JournalError::Damaged(why).into())
            }
        }
    }

    /// The first free slot, and the nonces in the slots of known entries: all from the region that
    /// takes writes.
    pub(super) async fn state(&self, known: &[EntryId]) -> Result<Tail, Failure> {
        for _ in 0..REGIONS {
            let region = self.items.region();
            self.recede(known).await?;
            let found = self.find_tail_and_compare(known).await?;
            if !self.items.may_lose() {
                return Ok(found);
            }

            // Rules out a former write region. It would still hold the known entries and lack the
            // newer ones, so both the comparison and a stale tail would pass. Only the service
            // knows where writes go now, and a write finds out. The tag matches no item.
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
    async fn find_tail_and_compare(&self, known: &[EntryId]) -> Result<Tail, Failure> {
        let seen = self.tail();
        let from = known.iter().map(|entry| entry.slot.0 + 1).fold(seen, u64::max);
        let (tail, compared) =
            join(self.find_tail(from), self.compared(Purpose::Tail, known)).await;
        let tail = tail?;
        let known = compared?;

        // The search has assumed that all slots before `from` are taken. If the known entry is
        // gone, its result would hide that the log has become shorter.
        let confirmed =
            known.iter().any(|slot| slot.known.slot.0 + 1 == from && slot.stored.is_some());
        if from > seen && !confirmed {
            return Ok(Tail { slot: self.find_tail(seen).await?, known });
        }

        let mut extent = self.extent.lock();
        extent.tail = extent.tail.max(tail);
        Ok(Tail { slot: tail, known })
    }

    /// Finds the first free slot by exponential and then binary search. All slots before `from`
    /// must be taken.
    ///
    /// The log has no gaps, so a slot that is free while the one before it is taken was the tail
    /// at some instant during the call. That makes the result linearizable.
    async fn find_tail(&self, from: u64) -> Result<u64, Failure> {
        if self.end().is_some() {
            return Ok(self.tail());
        }

        // All slots before `low` are taken. `high` is the lowest slot that was found free.
        let mut low = self.approach_tail(from).await?;
        let mut high = None;
        let mut probe = low;
        let mut step = 1;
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

    /// Returns a slot near the tail, before which all are taken, as they must be before `from`.
    ///
    /// The first search may have the whole log before it, which takes two round trips for each
    /// doubling of its length. Far from the service, it therefore reads several slots at once:
    /// first at growing distances, then spread evenly between the taken and the free ones.
    async fn approach_tail(&self, from: u64) -> Result<u64, Failure> {
        if self.has_searched.swap(true, Ordering::Relaxed) || self.distance() < FAR {
            return Ok(from);
        }

        let mut low = from;
        let mut probes: Vec<_> =
            (0..PROBES).map(|power| from + 4_u64.pow(power as u32) - 1).collect();
        let mut high = None;
        while !probes.is_empty() {
            let found = join_all(probes.iter().map(|slot| self.slot(Purpose::Tail, *slot))).await;
            for (slot, found) in probes.iter().zip(found) {
                match found? {
                    SlotState::Item(item) if item.kind != ItemKind::END => {
                        self.saw(&item);
                        low = slot + 1;
                    }
                    SlotState::Trimmed => low = slot + 1,
                    // Later probes are ignored, so that a gap is not jumped over.
                    SlotState::Item(_) | SlotState::Free => {
                        high = Some(*slot);
                        break;
                    }
                }
            }

            let Some(high) = high else { break };
            probes = (1..=PROBES).map(|part| low + (high - low) * part / (PROBES + 1)).collect();
            probes.dedup();
            probes.retain(|slot| *slot < high);
        }
        Ok(low)
    }

    /// Lowers the cached tail if the service has lost slots that this client saw but never returned
    /// to the member. Otherwise the search for the tail would begin beyond the end of the log.
    async fn recede(&self, known: &[EntryId]) -> Result<(), Failure> {
        let relied_on = known.iter().map(|entry| entry.slot.0 + 1).fold(self.first(), u64::max);
        let tail = self.tail();
        if !self.items.may_lose() || self.end().is_some() || tail <= relied_on {
            return Ok(());
        }

        // The last slot must be missing twice, the second time after asking for the write region.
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

    /// Reads the slots of known entries, without those that were trimmed. The caller judges them.
    pub(super) async fn compared(
        &self,
        purpose: Purpose,
        known: &[EntryId],
    ) -> Result<Vec<KnownSlot>, Failure> {
        let first = self.first();
        let known = known.iter().filter(|entry| entry.slot.0 >= first);
        let items = known.clone().map(|entry| self.header(purpose, entry.slot.0));
        let mut compared = Vec::new();
        for (entry, item) in known.zip(join_all(items).await) {
            let nonce = item?.filter(|item| item.kind != ItemKind::END).map(|item| item.nonce);
            // A missing entry is no loss if it was trimmed and deleted. The verdict would stop the
            // member, so the beginning is read anew instead of taken from the cache.
            if nonce.is_some() || entry.slot.0 >= self.beginning(purpose).await?.beginning.first {
                compared.push(KnownSlot { known: *entry, stored: nonce });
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
        let sent = Instant::now();
        let item = self.repeat(|| self.items.get(purpose, name.clone())).await?;

        let took = sent.elapsed();
        let mut distance = self.distance.lock();
        *distance = Some(distance.map_or(took, |known| known.min(took)));
        Ok(item)
    }

    /// Measures the round trip to the service.
    pub(super) async fn ping(&self) -> Result<Duration, Failure> {
        let unused = Name { id: "ping".to_owned(), ..self.layout.beginning() };
        let took = self.items.ping(unused).await?;
        *self.distance.lock() = Some(took);
        Ok(took)
    }

    pub(super) fn distance(&self) -> Duration {
        self.distance.lock().unwrap_or_default()
    }

    async fn header(&self, purpose: Purpose, slot: u64) -> Result<Option<Item>, Failure> {
        self.repeat(|| self.items.header(purpose, self.layout.slot(slot))).await
    }

    /// Retries an idempotent request until it succeeds or the deadline passes.
    pub(super) async fn repeat<'a, T>(
        &'a self,
        request: impl Fn() -> BoxFuture<'a, Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let deadline = self.options.deadline;
        let retry = Retry { within: allow_for(self.distance(), SOON, deadline), deadline };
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
