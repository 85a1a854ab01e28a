//! A session over items: the primitives of the shared client, each made of a few requests.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::try_join;

use super::append::append;
use super::layout::{ItemKind, damaged, segment_end};
use super::log::{ItemLog, Tail};
use super::{Item, Purpose, Range, records, removal};
use crate::remote::backend::{
    BatchResult, Content, Created, Expected, Key, Occupant, Owner, ReadBatch, ReadRange, Record,
    RecordKind, Response, Session, State, Stored,
};
use crate::remote::{EntryId, Failure};
use crate::{JournalError, Nonce, Slot};

/// The most slots that one read returns.
const MAX_SLOTS: usize = 4096;

/// After this many consecutive reads that found an entry, the reader switches to ranges.
const BEHIND: u32 = 2;

/// The result of one read. Damage is a result too, because a loss of entries must be reported
/// first.
type Entries = Result<Vec<Stored>, JournalError>;

/// A handle on the shared [`ItemLog`]. It has no connection of its own, so it is always open.
pub(super) struct ItemSession(Arc<ItemLog>);

impl ItemSession {
    pub(super) const fn new(log: Arc<ItemLog>) -> Self {
        Self(log)
    }

    /// Runs `work` when the result is awaited; dropping the future cancels it.
    fn run<T: Send + 'static, F>(&self, work: impl FnOnce(Arc<ItemLog>) -> F) -> Response<T>
    where
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        work(Arc::clone(&self.0)).boxed()
    }
}

impl Session for ItemSession {
    fn is_open(&self) -> bool {
        true
    }

    fn append(&self, entry: Stored, expected: Expected) -> Response<Created> {
        self.run(|log| async move { append(&log, entry, expected).await })
    }

    fn read_batch(&self, batch: ReadBatch) -> Response<BatchResult> {
        self.run(|log| async move { read_batch(&log, batch).await })
    }

    fn ping(&self) -> Response<Duration> {
        self.run(|log| async move { log.ping().await })
    }

    fn trim(&self, first: Slot) -> Response<()> {
        self.run(|log| async move { removal::trim(&log, first.0).await })
    }

    fn skip_past(&self, slot: Slot, nonce: Nonce) -> Response<()> {
        self.run(|log| async move { removal::skip_past(&log, slot.0, nonce).await })
    }

    fn remove(&self) -> Response<bool> {
        self.run(|log| async move { removal::remove(&log).await })
    }

    fn put_chunk(&self, owner: Owner, number: u64, bytes: Bytes) -> Response<()> {
        self.run(|log| async move { records::put_chunk(&log, owner, number, bytes).await })
    }

    fn chunk(&self, owner: Owner, number: u64) -> Response<Option<Bytes>> {
        self.run(|log| async move { records::chunk(&log, owner, number).await })
    }

    fn delete_chunks(&self, owner: Owner, numbers: std::ops::Range<u64>) -> Response<()> {
        self.run(|log| async move { records::delete_chunks(&log, owner, numbers).await })
    }

    fn lowest_chunk(&self, upload: Nonce) -> Response<Option<u64>> {
        self.run(|log| async move { records::lowest_chunk(&log, upload).await })
    }

    fn create_record(&self, record: Record) -> Response<bool> {
        self.run(|log| async move {
            log.items.create(Purpose::Objects, records::record_item(&log, record)?).await
        })
    }

    fn record(&self, key: Key) -> Response<Option<Record>> {
        self.run(|log| async move {
            let name = records::record_name(&log, &key)?;
            let item = records::find(&log, Purpose::Objects, name).await?;
            item.map(Record::read).transpose()
        })
    }

    fn records(&self, kind: RecordKind) -> Response<Vec<Record>> {
        self.run(move |log| async move { records::records(&log, kind).await })
    }

    fn replace_record(&self, record: Record) -> Response<bool> {
        self.run(|log| async move {
            log.items.replace(Purpose::Objects, records::record_item(&log, record)?).await
        })
    }

    fn delete_record(&self, key: Key) -> Response<()> {
        self.run(|log| async move {
            log.items.delete(Purpose::Objects, records::record_name(&log, &key)?).await
        })
    }
}

/// Executes a batch as a sequence of requests.
async fn read_batch(log: &ItemLog, batch: ReadBatch) -> Result<BatchResult, Failure> {
    if let Some(result) = read_by_head(log, &batch).await? {
        return Ok(result);
    }

    let mut reads = Vec::with_capacity(batch.reads.len());
    for &ReadRange { from, limit } in &batch.reads {
        reads.push(entries(log, from.0, limit).await?);
    }

    let mut slots = Vec::with_capacity(batch.slots.len());
    for slot in &batch.slots {
        let item = log.slot(Purpose::Append, slot.0).await?;
        slots.push(item.map(|item| {
            let content = content(&item).unwrap_or(Content::Body);
            Occupant { nonce: item.nonce, content }
        }));
    }

    // The known entries and the beginning are read last. If the entries are still there, no loss
    // of them came before any of the reads above, and the beginning tells the caller which of
    // those reads were of trimmed slots.
    let Tail { slot: tail, known } = if batch.tail {
        log.state(&batch.known).await?
    } else if let Some(newest) = idle_poll(&batch, &reads) {
        Tail { slot: log.tail(), known: log.compared(Purpose::Read, &[newest]).await? }
    } else {
        let slot = log.tail();
        let compared = log.compared(Purpose::Read, &batch.known);
        let (known, _) = try_join(compared, log.read_first(Purpose::Read)).await?;
        Tail { slot, known }
    };

    let state = State { first: Slot(log.first()), tail: Slot(tail), successor: log.end() };
    Ok(BatchResult { state, reads, slots, known })
}

/// Answers a comparison, or a poll that finds nothing, with one read of the head.
async fn read_by_head(log: &ItemLog, batch: &ReadBatch) -> Result<Option<BatchResult>, Failure> {
    let Some(next) = batch.known.last().map(|newest| newest.slot.next()) else { return Ok(None) };
    let is_poll = |read: &ReadRange| read.from == next && log.tail() <= next.0;
    if batch.tail || !batch.slots.is_empty() || !batch.reads.iter().all(is_poll) {
        return Ok(None);
    }

    let found = log.tail_by_head(Purpose::Read, &batch.known).await?;
    let found = found.filter(|tail| batch.reads.is_empty() || tail.slot == next.0);
    Ok(found.map(|Tail { slot, known }| BatchResult {
        state: State { first: Slot(log.first()), tail: Slot(slot), successor: log.end() },
        reads: batch.reads.iter().map(|_| Ok(Vec::new())).collect(),
        slots: Vec::new(),
        known,
    }))
}

/// The newest known entry, if the batch has only asked for the next one, in vain.
///
/// Such a result shows nothing of another history or of a trimmed slot, so comparing this entry is
/// enough. If the next slot was deleted, this one is missing too, or soon will be.
fn idle_poll(batch: &ReadBatch, reads: &[Entries]) -> Option<EntryId> {
    let newest = *batch.known.last()?;
    let is_poll = matches!(batch.reads[..], [read] if read.from == newest.slot.next());
    let is_empty = reads.iter().all(|read| read.as_ref().is_ok_and(Vec::is_empty));
    (is_poll && is_empty && batch.slots.is_empty()).then_some(newest)
}

/// The entries from `from` on, without a gap. A follower mostly finds nothing in the next slot, so
/// that is read by name, which costs least; one that is behind reads a range.
async fn entries(log: &ItemLog, from: u64, limit: usize) -> Result<Entries, Failure> {
    if from < log.first() {
        return Ok(Ok(Vec::new()));
    }

    let is_behind = log.tail() > from + 1;
    if is_behind || log.found.load(Ordering::Relaxed) >= BEHIND {
        let items = range(log, from, limit).await?;
        if items.len() < 2 {
            log.found.store(0, Ordering::Relaxed);
        }
        if !items.is_empty() {
            return items.into_iter().map(stored).collect::<Result<_, _>>().map(Ok);
        }
    }

    if let Some(item) = log.slot(Purpose::Read, from).await? {
        log.found.fetch_add(1, Ordering::Relaxed);
        return Ok(Ok(vec![stored(item)?]));
    }
    log.found.store(0, Ordering::Relaxed);

    let may_be_gap = is_behind && from >= log.first();
    let gap = if may_be_gap { log.gap_at(from).await? } else { None };
    Ok(gap.map_or(Ok(Vec::new()), Err))
}

/// The items that a query finds from `from` on, without a gap.
async fn range(log: &ItemLog, from: u64, limit: usize) -> Result<Vec<Item>, Failure> {
    let mut items: Vec<Item> = Vec::new();
    let mut next = from;
    let mut bytes = 0;
    while items.len() < MAX_SLOTS && (bytes < limit || items.is_empty()) {
        let to = segment_end(next);
        let range = Range {
            partition: log.layout.segment(next),
            from: next,
            to,
            most: MAX_SLOTS - items.len(),
            bytes: limit.saturating_sub(bytes).max(1),
        };
        for item in log.repeat(|| log.items.slots(range.clone())).await? {
            if item.slot != next {
                // The next read fetches the missing slot by name, which finds the cause of the gap.
                return Ok(items);
            }
            bytes += item.body.len();
            next += 1;
            items.push(item);
        }
        if next < to {
            break;
        }
    }
    Ok(items)
}

/// The content type of a slot's item; `None` if this version does not know it.
fn content(item: &Item) -> Option<Content> {
    match item.kind {
        ItemKind::BODY => Some(Content::Body),
        ItemKind::CHUNKS => Some(Content::Chunks),
        ItemKind::END => Some(Content::End),
        _ => None,
    }
}

fn stored(item: Item) -> Result<Stored, Failure> {
    let Some(content) = content(&item) else {
        let why = format!("is of kind {}: written by a newer version, or damaged", item.kind);
        return Err(damaged(&item, &why));
    };
    Ok(Stored { slot: Slot(item.slot), nonce: item.nonce, content, bytes: item.body })
}
