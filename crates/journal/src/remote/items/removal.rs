//! A trim only updates the mark. The items are deleted later, in the background.
//!
//! A process deletes a slot after it has seen it trimmed for forty minutes on its monotonic clock. A member accepts a
//! response about a slot only if it has read the mark within five minutes, including suspended time. So no member takes
//! a deleted slot for a free one, however long a request was delayed. Clocks of different machines are never compared.

use futures::stream::{self, StreamExt, TryStreamExt};

use super::layout::{Beginning, chunks_end};
use super::log::ItemLog;
use super::{Purpose, Range};
use crate::remote::Failure;

/// Slots that are deleted between two updates of the mark.
const REMOVED_AT_ONCE: u64 = 256;

/// Concurrent deletes.
const AT_ONCE: usize = 8;

/// Chunks that are listed at once.
const LISTED: usize = 64;

impl ItemLog {
    /// Trims the slots before `before`. The trim is durable on return.
    pub(super) async fn trim(&self, before: u64) -> Result<(), Failure> {
        loop {
            let (beginning, tag) = self.beginning(Purpose::Trim).await?;
            if before <= beginning.first {
                return Ok(());
            }
            if self.replace(&Beginning { first: before, ..beginning }, tag).await? {
                self.beginning(Purpose::Trim).await?;
                return Ok(());
            }
        }
    }

    /// Replaces the mark if it still has `tag`. May return false although an earlier attempt succeeded.
    async fn replace(&self, beginning: &Beginning, tag: Option<String>) -> Result<bool, Failure> {
        let item = self.beginning_item(beginning, tag);
        self.repeat(|| self.items.replace(Purpose::Trim, item.clone())).await
    }

    /// Deletes a batch of slots that have been trimmed for long enough. Returns true if more are due.
    pub(super) async fn remove(&self) -> Result<bool, Failure> {
        let (mut beginning, mut tag) = self.beginning(Purpose::Trim).await?;
        let begun = beginning.removed;
        let due = {
            let mut seen = self.trims.lock();
            let others_are_deleting = std::mem::replace(&mut seen.removed, begun) != begun;
            let due = seen.due(beginning.first, self.options.removed_after);
            if others_are_deleting { None } else { due }
        };
        let Some(due) = due.filter(|due| begun < *due) else { return Ok(false) };
        let end = due.min(begun + REMOVED_AT_ONCE);
        self.remove_slots(begun, end).await?;
        while !self.replace(&Beginning { removed: end, ..beginning }, tag).await? {
            (beginning, tag) = self.beginning(Purpose::Trim).await?;
            if beginning.removed != begun {
                // Another member is deleting, or this update succeeded and its response was lost.
                return Ok(false);
            }
        }
        self.trims.lock().removed = end;
        Ok(end < due)
    }

    /// Removes slots and the chunks of their bodies.
    async fn remove_slots(&self, from: u64, end: u64) -> Result<(), Failure> {
        let mut next = from;
        while next < end {
            let to = end.min(chunks_end(next));
            self.remove_chunks(next, to).await?;
            next = to;
        }
        stream::iter((from..end).map(|slot| self.layout.slot(slot)))
            .map(|name| async move {
                self.items.background_turn().await;
                self.repeat(|| self.items.delete(Purpose::Trim, name.clone())).await
            })
            .buffer_unordered(AT_ONCE)
            .try_collect()
            .await
    }

    /// Deletes the chunks of slots in one segment, including chunks that no slot refers to.
    async fn remove_chunks(&self, from: u64, to: u64) -> Result<(), Failure> {
        let partition = self.layout.chunks(from);
        let range = Range { partition, from, to, most: LISTED, bytes: 1 << 20 };
        loop {
            self.items.background_turn().await;
            let chunks = self.repeat(|| self.items.range(Purpose::Trim, range.clone())).await?;
            if chunks.is_empty() {
                return Ok(());
            }
            for chunk in chunks {
                self.items.background_turn().await;
                self.repeat(|| self.items.delete(Purpose::Trim, chunk.name.clone())).await?;
            }
        }
    }
}
