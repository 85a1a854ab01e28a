//! Trims a log of items, and deletes the trimmed items much later.
//!
//! The service creates any item whose name is free, and a deleted slot has a free name. A create
//! that was delayed, or that comes from a member which has slept, would succeed there. That member
//! would take its entry for committed, although the slot had held another. A reader could likewise
//! take a deleted slot for the end of the log. Two rules prevent both (invariant 21):
//!
//! 1. A slot is deleted only after the log's [`Beginning`] has moved beyond it.
//! 2. A member believes a response about a slot only if it has read the beginning *after* that
//!    response, and the beginning is not beyond the slot.
//!
//! If the response concerned a deleted slot, the trim came before it, so the later read shows the
//! trim, and the response is discarded. No clock takes part in this, and it does not matter for how
//! long a request or a whole machine was held up. The price is a second round trip for every append
//! and every search for the tail, unless a head saves that (`head.rs`).
//!
//! A process still waits forty minutes ([`removed_after`](super::ItemOptions::removed_after))
//! between seeing a trim and deleting its slots. That is for members of earlier releases, which
//! rely on a beginning for five minutes after they have read it.

use futures::FutureExt;
use futures::stream::{self, StreamExt, TryStreamExt};

use super::layout::{Beginning, TaggedBeginning, chunks_end, segment_end};
use super::log::ItemLog;
use super::trims::{Due, Pace};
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
            if !log.exists(Purpose::Trim, before - 1).await? {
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

/// Makes the log begin after `slot`, which is beyond the end, and creates that slot.
///
/// The beginning moves first. Otherwise an interruption would leave a gap before the slot, and
/// nobody could open the log to try again.
pub(super) async fn skip_past(
    log: &ItemLog,
    slot: u64,
    nonce: crate::Nonce,
) -> Result<(), Failure> {
    // The head of the present end would go on calling that the tail.
    log.delete_head(Purpose::Trim, log.tail()).await?;

    loop {
        let TaggedBeginning { beginning, tag } = log.beginning(Purpose::Trim).await?;
        if slot < beginning.first {
            break;
        }

        // The skipped slots count as deleted, or the removal would ask for each of them. Those of
        // an earlier attempt at a move stay behind with that.
        let item =
            log.beginning_item(&Beginning { first: slot + 1, removed: slot, ..beginning }, tag);
        log.repeat(|| log.items.replace(Purpose::Trim, item.clone())).await?;
    }

    let name = log.layout.slot(slot);
    let kind = super::layout::ItemKind::BODY;
    let item = super::Item { name, slot, nonce, kind, body: bytes::Bytes::new(), tag: None };
    log.repeat(|| log.items.create(Purpose::Trim, item.clone())).await.map(drop)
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
        let mut seen = log.options.trims.lock();
        let others_are_deleting = std::mem::replace(&mut seen.removed, begun) != begun;
        let due = seen.due(&beginning, log.options.removed_after);
        if others_are_deleting { None } else { due }
    };
    let Some(Due { before: due, pace }) = due else { return Ok(false) };

    // `removed` moves only after the deletion, so an interruption repeats work and leaks nothing.
    let end = due.min(begun + REMOVED_AT_ONCE);
    remove_slots(log, begun, end, pace).await?;
    while !replace(log, &Beginning { removed: end, ..beginning }, tag).await? {
        TaggedBeginning { beginning, tag } = log.beginning(Purpose::Trim).await?;
        if beginning.removed != begun {
            // Another member is deleting, or this update succeeded and its response was lost.
            return Ok(false);
        }
    }
    log.options.trims.lock().removed = end;
    Ok(end < due)
}

/// Removes slots and the chunks of their bodies.
async fn remove_slots(log: &ItemLog, from: u64, end: u64, pace: Pace) -> Result<(), Failure> {
    let mut next = from;
    while next < end {
        let to = end.min(chunks_end(next));
        remove_chunks(log, next, to, pace).await?;
        next = to;
    }
    if end >= segment_end(from) {
        log.delete_head(Purpose::Trim, from).await?;
    }

    stream::iter((from..end).map(|slot| log.layout.slot(slot)))
        .map(|name| async move {
            turn(log, pace).await;
            log.repeat(|| log.items.delete(Purpose::Trim, name.clone())).await
        })
        .buffer_unordered(AT_ONCE)
        .try_collect()
        .await
}

/// Deletes the chunks of slots in one segment, including chunks that no slot refers to.
async fn remove_chunks(log: &ItemLog, from: u64, to: u64, pace: Pace) -> Result<(), Failure> {
    let partition = log.layout.chunks(from);
    let range = Range { partition, from, to, most: LISTED, bytes: 1 << 20 };
    loop {
        turn(log, pace).await;
        let chunks = log.repeat(|| log.items.range(Purpose::Trim, range.clone())).await?;
        if chunks.is_empty() {
            return Ok(());
        }
        for chunk in chunks {
            turn(log, pace).await;
            log.repeat(|| log.items.delete(Purpose::Trim, chunk.name.clone())).await?;
        }
    }
}

async fn turn(log: &ItemLog, pace: Pace) {
    if pace == Pace::Background {
        log.items.background_turn().await;
    }
}
