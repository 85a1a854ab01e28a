//! Deletes all items of a log that no member uses any more.
//!
//! The service cannot list a log's partitions, so they are found through other items: the pieces of
//! an object through its record, and the slots through the [`Beginning`]. Whatever leads to an item
//! is deleted after it, so an interrupted erasure can be repeated and leaves nothing behind.

use std::time::Duration;

use futures::stream::{self, StreamExt, TryStreamExt};
use tokio::time::timeout;

use super::layout::{Beginning, ItemKind, Layout, chunks_end, from_json};
use super::{Item, Items, MAX_SLOT, Purpose, Range};
use crate::remote::{Failure, Retry, SOON};

/// The items that are listed at once, and the approximate limit of their size.
const LISTED: usize = 256;
const LISTED_BYTES: usize = 1 << 20;

/// Concurrent deletes.
const AT_ONCE: usize = 8;

const RETRY: Retry = Retry { within: SOON, deadline: Duration::from_secs(30) };

/// Deletes the log, if it exists. A restore or a move may be waiting for that, so it goes at the
/// pace of [awaited work](Items::awaited_turn), which leaves a share to the appends of other logs.
///
/// # Errors
/// If the service does not answer, or an item is damaged and cannot be listed.
pub async fn erase(items: &dyn Items, log: &str) -> Result<(), Failure> {
    let erasure = Erasure { items, layout: Layout::new(log)? };
    erasure.delete_objects().await?;

    let name = erasure.layout.beginning();
    let beginning = match erasure.request(|| items.get(Purpose::Trim, name.clone())).await? {
        Some(item) => from_json(&item, ItemKind::BEGINNING)?,
        None => Beginning::new(""),
    };
    erasure.delete_slots(&beginning).await?;
    erasure.request(|| items.delete(Purpose::Trim, name.clone())).await
}

struct Erasure<'a> {
    items: &'a dyn Items,
    layout: Layout,
}

impl Erasure<'_> {
    /// Deletes objects and unfinished uploads. The nonce of either record names its pieces.
    async fn delete_objects(&self) -> Result<(), Failure> {
        loop {
            let records = self.list(self.layout.objects(), LISTED).await?;
            if records.is_empty() {
                return Ok(());
            }
            for record in &records {
                self.clear(self.layout.pieces(record.nonce)).await?;
            }
            self.delete(records).await?;
        }
    }

    async fn delete_slots(&self, beginning: &Beginning) -> Result<(), Failure> {
        // From the first slot on there are no gaps, so the log ends before the next empty segment.
        let mut last = beginning.first / Layout::SEGMENT_SLOTS;
        let partition = |segment: u64| self.layout.segment(segment * Layout::SEGMENT_SLOTS);
        while !self.list(partition(last + 1), 1).await?.is_empty() {
            last += 1;
        }

        // Going backwards keeps that true for a second attempt.
        for segment in (beginning.removed / Layout::SEGMENT_SLOTS..=last).rev() {
            // An append that failed may have left chunks for the slot after the segment's last.
            let mut slot = segment * Layout::SEGMENT_SLOTS;
            while slot <= (segment + 1) * Layout::SEGMENT_SLOTS {
                self.clear(self.layout.chunks(slot)).await?;
                slot = chunks_end(slot);
            }
            self.clear(partition(segment)).await?;
        }
        Ok(())
    }

    /// Deletes all items of a partition.
    async fn clear(&self, partition: String) -> Result<(), Failure> {
        loop {
            let found = self.list(partition.clone(), LISTED).await?;
            if found.is_empty() {
                return Ok(());
            }
            self.delete(found).await?;
        }
    }

    async fn list(&self, partition: String, most: usize) -> Result<Vec<Item>, Failure> {
        let range = Range { partition, from: 0, to: MAX_SLOT, most, bytes: LISTED_BYTES };
        self.request(|| self.items.range(Purpose::Trim, range.clone())).await
    }

    async fn delete(&self, found: Vec<Item>) -> Result<(), Failure> {
        let delete = |item: Item| async move {
            self.request(|| self.items.delete(Purpose::Trim, item.name.clone())).await
        };
        stream::iter(found).map(delete).buffer_unordered(AT_ONCE).try_collect().await
    }

    /// Sends a request in its turn, and repeats it after an unknown outcome.
    async fn request<T, F>(&self, send: impl Fn() -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        self.items.awaited_turn().await;
        let attempt = |within: Duration| {
            let response = timeout(within, send());
            async move {
                let late = |_| Err(Failure::Unknown(format!("no answer within {within:?}")));
                response.await.unwrap_or_else(late)
            }
        };
        RETRY.run(attempt).await
    }
}
