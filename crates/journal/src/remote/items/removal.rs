//! Trims a log of items, and deletes the trimmed items much later.
//!
//! The service creates any item whose name is free, and a deleted slot has a free name. A create
//! that was delayed, or that comes from a member which has slept, would succeed there. That member
//! would take its entry for committed, although the slot had held another. A reader could likewise
//! take a deleted slot for the end of the log. Two rules prevent both (invariant 21):
//!
//! 1. A trim only moves the log's [`Beginning`]. A process deletes a slot after it has itself seen
//!    it trimmed for forty minutes ([`removed_after`](super::ItemOptions::removed_after)).
//! 2. A member believes a response about a slot only if, *after* that response, it has a beginning
//!    that was read within five minutes ([`known_for`](super::ItemOptions::known_for)) and is not
//!    beyond the slot.
//!
//! If the response concerned a deleted slot, the trim was forty minutes old by then. The member's
//! beginning is at most five minutes old, so it shows the trim, and the response is discarded. It
//! does not matter how long the request was delayed.
//!
//! Two reads in `log.rs` accept an item without the second rule. `slot_again` has read the
//! beginning just *before*, so it is misled only if it stalls for the forty minutes. `compared`
//! returns no entry to the member, only a nonce: that of a delayed create can at worst raise a
//! false alarm.
//!
//! Safety here depends on elapsed time: one machine's forty minutes must not pass before another's
//! five. The five minutes include a suspend (`extent.rs`). Each process compares only readings of
//! its own clocks, so the clocks of different machines need not agree.

use futures::FutureExt;
use futures::stream::{self, StreamExt, TryStreamExt};

use super::layout::{Beginning, TaggedBeginning, chunks_end};
use super::log::ItemLog;
use super::{Purpose, Range};
use crate::remote::Failure;

/// Slots that are deleted between two updates of the beginning.
const REMOVED_AT_ONCE: u64 = 256;

/// Concurrent deletes.
const AT_ONCE: usize = 8;

/// Chunks that are listed at once.
const LISTED: usize = 64;

/// Trims the slots before `before`. The trim is durable on return.
pub(super) async fn trim(log: &ItemLog, before: u64) -> Result<(), Failure> {
    loop {
        let TaggedBeginning { beginning, tag } = log.beginning(Purpose::Trim).await?;
        if before <= beginning.first {
            return Ok(());
        }

        // Each attempt looks at the last slot to be trimmed. The service may have gone back since
        // the caller found the tail, and no member could start on a log that begins after its end.
        let item = log.beginning_item(&Beginning { first: before, ..beginning }, tag);
        let attempt = || async {
            let last = log.layout.slot(before - 1);
            if log.items.may_lose() && log.items.header(Purpose::Trim, last).await?.is_none() {
                return Ok(None);
            }
            log.items.replace(Purpose::Trim, item.clone()).await.map(Some)
        };
        match log.repeat(|| attempt().boxed()).await? {
            // The log no longer reaches the slot, so nothing is trimmed.
            None => return Ok(()),
            // Reading the new beginning makes this client's own reads respect it.
            Some(true) => return log.beginning(Purpose::Trim).await.map(drop),
            // Another member has changed it, or an earlier attempt has succeeded unnoticed.
            Some(false) => {}
        }
    }
}

/// Creates `slot`, which is beyond the end, and makes the log begin after it.
pub(super) async fn skip_past(
    log: &ItemLog,
    slot: u64,
    nonce: crate::Nonce,
) -> Result<(), Failure> {
    let name = log.layout.slot(slot);
    let kind = super::layout::ItemKind::BODY;
    let item = super::Item { name, slot, nonce, kind, body: bytes::Bytes::new(), tag: None };
    log.repeat(|| log.items.create(Purpose::Trim, item.clone())).await?;

    loop {
        let TaggedBeginning { beginning, tag } = log.beginning(Purpose::Trim).await?;
        if slot < beginning.first {
            return Ok(());
        }

        // The skipped slots count as deleted, or the removal would ask for each of them. Those of
        // an earlier attempt at a move stay behind with that.
        let item =
            log.beginning_item(&Beginning { first: slot + 1, removed: slot, ..beginning }, tag);
        log.repeat(|| log.items.replace(Purpose::Trim, item.clone())).await?;
    }
}

/// Replaces the beginning if it still has `tag`. May return false although an earlier attempt
/// succeeded.
async fn replace(
    log: &ItemLog,
    beginning: &Beginning,
    tag: Option<String>,
) -> Result<bool, Failure> {
    let item = log.beginning_item(beginning, tag);
    log.repeat(|| log.items.replace(Purpose::Trim, item.clone())).await
}

/// Deletes a batch of slots that have been trimmed for long enough. Returns true if more are due.
pub(super) async fn remove(log: &ItemLog) -> Result<bool, Failure> {
    let TaggedBeginning { mut beginning, mut tag } = log.beginning(Purpose::Trim).await?;
    let begun = beginning.removed;

    // If `removed` has moved since the last look, another member is at work. Deleting the same
    // slots would do no harm, but each request is paid for.
    let due = {
        let mut seen = log.trims.lock();
        let others_are_deleting = std::mem::replace(&mut seen.removed, begun) != begun;
        let due = seen.due(beginning.first, log.options.removed_after);
        if others_are_deleting { None } else { due }
    };
    let Some(due) = due.filter(|due| begun < *due) else { return Ok(false) };

    // `removed` moves only after the deletion, so an interruption repeats work and leaks nothing.
    let end = due.min(begun + REMOVED_AT_ONCE);
    remove_slots(log, begun, end).await?;
    while !replace(log, &Beginning { removed: end, ..beginning }, tag).await? {
        TaggedBeginning { beginning, tag } = log.beginning(Purpose::Trim).await?;
        if beginning.removed != begun {
            // Another member is deleting, or this update succeeded and its response was lost.
            return Ok(false);
        }
    }
    log.trims.lock().removed = end;
    Ok(end < due)
}

/// Removes slots and the chunks of their bodies.
async fn remove_slots(log: &ItemLog, from: u64, end: u64) -> Result<(), Failure> {
    let mut next = from;
    while next < end {
        let to = end.min(chunks_end(next));
        remove_chunks(log, next, to).await?;
        next = to;
    }

    stream::iter((from..end).map(|slot| log.layout.slot(slot)))
        .map(|name| async move {
            log.items.background_turn().await;
            log.repeat(|| log.items.delete(Purpose::Trim, name.clone())).await
        })
        .buffer_unordered(AT_ONCE)
        .try_collect()
        .await
}

/// Deletes the chunks of slots in one segment, including chunks that no slot refers to.
async fn remove_chunks(log: &ItemLog, from: u64, to: u64) -> Result<(), Failure> {
    let partition = log.layout.chunks(from);
    let range = Range { partition, from, to, most: LISTED, bytes: 1 << 20 };
    loop {
        log.items.background_turn().await;
        let chunks = log.repeat(|| log.items.range(Purpose::Trim, range.clone())).await?;
        if chunks.is_empty() {
            return Ok(());
        }
        for chunk in chunks {
            log.items.background_turn().await;
            log.repeat(|| log.items.delete(Purpose::Trim, chunk.name.clone())).await?;
        }
    }
}
