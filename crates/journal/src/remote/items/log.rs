//! Reads the first slot, the tail and single slots of a log that is stored as items.
//!
//! A response about a slot is valid only if the log's [`Beginning`] is read *after* it, and is not
//! beyond that slot. `removal.rs` has the reason.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, join, join_all, try_join_all};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::extent::Extent;
use super::head::Head;
use super::layout::{Beginning, ItemKind, Layout, TaggedBeginning, damaged, segment_end};
use super::{Item, ItemOptions, Items, Name, Purpose, Range};
use crate::remote::retry::allow_for;
use crate::remote::{EntryId, Failure, KnownSlot, Retry, Role, SOON};
use crate::{JournalError, Nonce, Successor, Writers};

/// The most attempts to find the tail while the write region changes.
const REGIONS: usize = 3;

/// The slots that the first search for the tail reads at once.
const PROBES: u64 = 8;

/// Below this distance, that search saves requests instead of round trips.
const FAR: Duration = Duration::from_millis(10);

/// Where a search for the tail has ended.
struct End {
    slot: u64,
    /// The item in that slot, if the log is sealed.
    seal: Option<Item>,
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
    pub(super) began: Instant,
    /// The head that it has written.
    pub(super) head: Option<Head>,
}

/// One client's access to a log, with its cached first slot and tail. The client's sessions share
/// it.
pub(super) struct ItemLog {
    pub(super) items: Arc<dyn Items>,
    pub(super) options: ItemOptions,
    pub(super) layout: Layout,
    /// The beginning, when it was last read, had trimmed slots that were not deleted yet.
    pub(super) has_trimmed_slots: AtomicBool,
    /// Reads in a row that found the next slot taken.
    pub(super) found: AtomicU32,
    /// The last append, if it has succeeded.
    pub(super) appended: Mutex<Option<Appended>>,
    /// This client has rewritten the beginning while the service may miss items.
    pub(super) has_warned_readers: AtomicBool,
    /// See [`Journal::hurry`](crate::Journal::hurry).
    pub(super) is_awaited: AtomicBool,
    /// The service has refused a batch.
    pub(super) lacks_batches: AtomicBool,
    /// What the member that serves from this log has said; `None` if there is no such member.
    writers: Mutex<Option<Writers>>,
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
            extent: Mutex::new(Extent::new(1)),
            distance: Mutex::default(),
            has_searched: AtomicBool::new(false),
            appended: Mutex::default(),
            has_warned_readers: AtomicBool::new(false),
            has_trimmed_slots: AtomicBool::new(false),
            is_awaited: AtomicBool::new(false),
            lacks_batches: AtomicBool::new(false),
            writers: Mutex::default(),
            found: AtomicU32::new(0),
            connected: Default::default(),
            items,
            options,
        };
        let first = match log.find_beginning(Purpose::Tail).await? {
            Some(found) => found.beginning.first,
            None => log.begin().await?,
        };
        *log.extent.lock() = Extent::new(first);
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
            let beginning = self.layout.beginning();
            if !held.is_empty() && self.look_again(Purpose::Tail, beginning).await?.is_none() {
                let log = &self.options.log;
                let why =
                    format!("log {log:?} has items and no mark, as if it was emptied while in use");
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
        let before = self.first();
        let name = self.layout.beginning();
        let mut found = self.find_beginning(purpose).await?;
        if found.as_ref().is_none_or(|found| found.beginning.first < before) {
            found = self.parse_beginning(self.look_again(purpose, name).await?)?;
        }

        // The service was emptied, or restored to a time before the log was created.
        let log = &self.options.log;
        let gone = || JournalError::Diverged(format!("the mark of log {log:?} is gone"));
        let found = found.ok_or_else(gone)?;

        self.extent.lock().begins(found.beginning.first, before);
        Ok(found)
    }

    /// The first slot, from a read of the beginning that is sent now.
    pub(super) async fn read_first(&self, purpose: Purpose) -> Result<u64, Failure> {
        Ok(self.beginning(purpose).await?.beginning.first)
    }

    async fn find_beginning(&self, purpose: Purpose) -> Result<Option<TaggedBeginning>, Failure> {
        self.parse_beginning(self.get(purpose, self.layout.beginning()).await?)
    }

    fn parse_beginning(&self, item: Option<Item>) -> Result<Option<TaggedBeginning>, Failure> {
        let Some(item) = item else { return Ok(None) };
        let beginning = Beginning::read(&item, &self.options.cluster)?;
        self.has_trimmed_slots.store(beginning.removed < beginning.first, Ordering::Relaxed);
        Ok(Some(TaggedBeginning { beginning, tag: item.tag }))
    }

    /// Reads a slot. Unless the slot is trimmed, which the caller finds out afterwards, the result
    /// reflects every append that was acknowledged before the call.
    pub(super) async fn slot(&self, purpose: Purpose, slot: u64) -> Result<Option<Item>, Failure> {
        let was_taken = slot < self.tail();
        let name = self.layout.slot(slot);
        let mut item = self.get(purpose, name.clone()).await?;
        if item.is_none() && was_taken && slot >= self.read_first(purpose).await? {
            item = self.look_again(purpose, name).await?;
        }

        // An earlier release leaves the head as it is when it seals.
        if self.uses_heads() && item.as_ref().is_some_and(|item| item.kind == ItemKind::END) {
            self.delete_head(purpose, slot).await?;
        }

        match item {
            Some(item) if item.slot != slot => {
                Err(damaged(&item, "is of another slot than its name"))
            }
            item => Ok(item),
        }
    }

    /// The damage if `slot`, which was found free, is missing although a later one exists. A
    /// lifecycle rule or an incomplete copy leaves such a gap, and a reader would take it for the
    /// end of the log.
    pub(super) async fn gap_at(&self, slot: u64) -> Result<Option<JournalError>, Failure> {
        let mut searches = Vec::new();
        for from in [slot + 1, segment_end(slot + 1)] {
            let partition = self.layout.segment(from);
            let range = Range { partition, from, to: segment_end(from), most: 1, bytes: 1 };
            searches.push(self.repeat(move || self.items.later_slots(range.clone())));
        }
        let found = try_join_all(searches).await?;
        let Some(later) = found.iter().flatten().next() else { return Ok(None) };

        // Other members may have appended or trimmed since the slot was read.
        let name = self.layout.slot(slot);
        let is_there = self.look_again(Purpose::Tail, name.clone()).await?.is_some();
        if is_there || slot < self.read_first(Purpose::Tail).await? {
            return Ok(None);
        }
        Ok(Some(JournalError::Damaged(format!(
            "{}/{} is missing although slot {} exists: restore slot {slot}, or delete the later \
             slots and run `meridian repair`",
            name.partition, name.id, later.slot
        ))))
    }

    /// The first free slot, and the nonces in the slots of known entries: all from the region that
    /// takes writes.
    pub(super) async fn state(&self, known: &[EntryId]) -> Result<Tail, Failure> {
        for _ in 0..REGIONS {
            let region = self.items.region();
            let found = if let Some(found) = self.tail_by_head(Purpose::Tail, known).await? {
                found
            } else {
                self.recede(known).await?;
                self.find_tail_and_compare(known).await?
            };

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

    /// The same from one read, if a proven head has the newest known entry.
    pub(super) async fn tail_by_head(
        &self,
        purpose: Purpose,
        known: &[EntryId],
    ) -> Result<Option<Tail>, Failure> {
        if !self.uses_heads() {
            return Ok(None);
        }
        let Some(newest) = known.last() else { return Ok(None) };
        let seen = self.tail();
        let item = self.get(purpose, self.layout.head(newest.slot.0)).await?;
        let Some((slot, known)) = item.as_ref().and_then(|it| Head::of_item(it)?.tail(known))
        else {
            return Ok(None);
        };

        // The service has lost slots, which only a search sorts out.
        if slot < seen {
            return Ok(None);
        }
        let mut extent = self.extent.lock();
        extent.tail = extent.tail.max(slot);
        Ok(Some(Tail { slot, known }))
    }

    /// Deletes the head of the partition that has `slot`, if the service can have one.
    pub(super) async fn delete_head(&self, purpose: Purpose, slot: u64) -> Result<(), Failure> {
        if !self.items.has_batches() {
            return Ok(());
        }
        self.repeat(|| self.items.delete(purpose, self.layout.head(slot))).await
    }

    /// See [`Journal::serve`](crate::Journal::serve).
    pub(super) fn serve(&self, writers: Writers) {
        *self.writers.lock() = Some(writers);
    }

    pub(super) fn is_served(&self) -> bool {
        self.writers.lock().is_some()
    }

    pub(super) fn has_batches(&self) -> bool {
        self.items.has_batches() && !self.lacks_batches.load(Ordering::Relaxed)
    }

    /// False for a member beside an earlier release, for which a head after its own entry would be
    /// a waste.
    pub(super) fn writes_heads(&self) -> bool {
        self.has_batches() && *self.writers.lock() != Some(Writers::Any)
    }

    /// True if this client proves heads, and relies on them.
    pub(super) fn uses_heads(&self) -> bool {
        self.has_batches() && *self.writers.lock() == Some(Writers::HeedingHeads)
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

    /// Finds the first free slot. All slots before `from` must be taken.
    async fn find_tail(&self, mut from: u64) -> Result<u64, Failure> {
        loop {
            let was_wary = self.items.may_miss();
            let End { slot, seal } = match self.end() {
                Some(_) => End { slot: self.tail(), seal: None },
                None => self.search(from).await?,
            };

            // The search may have ended at a slot that is free because it was deleted.
            let first = self.read_first(Purpose::Tail).await?;
            from = from.max(first);

            // That read may also have shown that the service misses items (`append.rs`).
            let may_have_missed = self.items.may_miss() && !was_wary;
            if slot >= first && !may_have_missed {
                if let Some(seal) = seal {
                    self.saw(&seal);
                }
                return Ok(slot);
            }
        }
    }

    /// Searches a free slot, first exponentially and then by halves.
    ///
    /// The log has no gaps, so a slot that is free while the one before it is taken was the tail
    /// at some instant during the call. That makes the result linearizable.
    async fn search(&self, from: u64) -> Result<End, Failure> {
        // All slots before `low` are taken. `high` is the lowest slot that was found free.
        let mut low = self.approach_tail(from).await?;
        let mut high = None;
        let mut probe = low;
        let mut step = 1;
        loop {
            match self.slot(Purpose::Tail, probe).await? {
                None => high = Some(probe),
                Some(item) if item.kind == ItemKind::END => {
                    return Ok(End { slot: probe, seal: Some(item) });
                }
                Some(item) => {
                    self.saw(&item);
                    low = low.max(probe + 1);
                }
            }

            probe = match high {
                Some(high) if high == low => return Ok(End { slot: low, seal: None }),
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
                    Some(item) if item.kind != ItemKind::END => {
                        self.saw(&item);
                        low = slot + 1;
                    }
                    // Later probes are ignored, so that a gap is not jumped over.
                    _ => {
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
        if self.end().is_some() || tail <= relied_on {
            return Ok(());
        }

        if !self.exists(Purpose::Tail, tail - 1).await? {
            self.extent.lock().tail = relied_on;
        }
        Ok(())
    }

    /// Returns true if a slot that was taken is still there.
    pub(super) async fn exists(&self, purpose: Purpose, slot: u64) -> Result<bool, Failure> {
        Ok(self.header(purpose, slot).await?.is_some()
            || self.look_again(purpose, self.layout.slot(slot)).await?.is_some())
    }

    /// Reads the slots of known entries, without those that were trimmed. The caller judges them.
    pub(super) async fn compared(
        &self,
        purpose: Purpose,
        known: &[EntryId],
    ) -> Result<Vec<KnownSlot>, Failure> {
        let entries = known.iter().filter(|entry| entry.slot.0 > 0);
        let slots = try_join_all(entries.map(|entry| self.known_slot(purpose, *entry))).await?;
        Ok(slots.into_iter().flatten().collect())
    }

    async fn known_slot(
        &self,
        purpose: Purpose,
        known: EntryId,
    ) -> Result<Option<KnownSlot>, Failure> {
        let nonce_of = |item: Option<Item>| {
            item.filter(|item| item.kind != ItemKind::END).map(|item| item.nonce)
        };
        let mut stored = nonce_of(self.header(purpose, known.slot.0).await?);
        if stored.is_some() && stored == known.nonce {
            return Ok(Some(KnownSlot { known, stored }));
        }

        // Anything may be in a slot that was trimmed and deleted. A verdict would stop the member,
        // so the beginning is read last.
        if stored.is_none() && known.slot.0 >= self.read_first(purpose).await? {
            stored = nonce_of(self.look_again(purpose, self.layout.slot(known.slot.0)).await?);
        }
        let is_kept =
            known.slot.0 >= self.first() && known.slot.0 >= self.read_first(purpose).await?;
        Ok(is_kept.then_some(KnownSlot { known, stored }))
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

    /// See [`Items::look_again`].
    async fn look_again(&self, purpose: Purpose, name: Name) -> Result<Option<Item>, Failure> {
        self.repeat(|| self.items.look_again(purpose, name.clone())).await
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
