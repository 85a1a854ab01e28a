//! Creates a slot. A batch that writes a proven head with it is all that takes (`head.rs`).
//!
//! Any other create that succeeds proves only that the name was free. Two reads follow it, side by
//! side, and the append is committed only if both agree:
//!
//! * The log's beginning shows that the slot has not been trimmed, and so was not merely free
//!   again after a deletion (`removal.rs`).
//! * The slot before holds the expected entry, so the service has not gone back (step 5 in
//!   `known.rs`).
//!
//! After a loss, the create leaves an item behind a gap, which has to be deleted again. So the
//! expected entries are also read before it, unless the last append has succeeded a moment ago
//! ([`TRUSTED_FOR`]): a failover or a restore takes longer, and requests fail meanwhile. That time
//! decides only how likely a stray item is, and never what is acknowledged.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::{join, try_join};
use tokio::time::Instant;

use super::head::Head;
use super::layout::{Beginning, ItemKind};
use super::log::{Appended, ItemLog};
use super::{Batched, Item, Purpose};
use crate::Slot;
use crate::remote::backend::{Content, Created, Expected, KnownSlot, Stored};
use crate::remote::{EntryId, Failure};

/// A control plane renews the leases of its controllers every two seconds, so none of its appends
/// reads first.
const TRUSTED_FOR: Duration = Duration::from_secs(5);

/// Creates a slot. The one before it is known to be taken.
pub(super) async fn append(
    log: &ItemLog,
    entry: Stored,
    expected: Expected,
) -> Result<Created, Failure> {
    let slot = entry.slot.0;
    let began = Instant::now();
    let item = item_of(log, entry);
    let predecessor = expected.predecessor;

    // Only a success puts it back, so an append that follows any other outcome reads first.
    let own = log.appended.lock().take().filter(|last| last.entry == predecessor);
    let own_head = match &own {
        Some(own) if log.writes_heads() => own.head.as_ref(),
        _ => None,
    };
    let mut head = own_head.and_then(|head| head.followed_by(&item, predecessor, log.uses_heads()));
    if head.is_none() && own.is_some_and(|own| own.began.elapsed() < TRUSTED_FOR) {
        head = log.writes_heads().then(|| Head::unproven(&item, None));
    } else if head.is_none() {
        let expected = [expected.older, predecessor];
        let (is_held, next) =
            try_join(holds(log, &expected), prepare_head(log, &item, predecessor)).await?;
        if !is_held {
            return Ok(Created::Nothing);
        }
        head = next;
    }

    // A trimmed slot may have been deleted, so creating it would prove nothing.
    if slot < log.first() {
        return Ok(Created::Nothing);
    }
    let is_created = create(log, &item, head.as_mut()).await?;

    // The item exists now, perhaps from an earlier attempt, and no error may deny that.
    warn_readers(log).await.map_err(Failure::after_effect)?;
    let is_proven = head.as_ref().is_some_and(|head| head.is_proven);
    if !is_created
        || !(is_proven || confirm(log, &item, predecessor).await.map_err(Failure::after_effect)?)
    {
        return Ok(Created::Nothing);
    }

    log.saw(&item);
    let entry = EntryId { slot: Slot(slot), nonce: Some(item.nonce) };
    *log.appended.lock() = Some(Appended { entry, began, head });
    Ok(Created::New)
}

/// The head to write with `item`, whose predecessor may have a proven one. A client that proves
/// none writes a head all the same, because only that makes its slot depend on what it has read.
async fn prepare_head(
    log: &ItemLog,
    item: &Item,
    predecessor: EntryId,
) -> Result<Option<Head>, Failure> {
    if !log.has_batches() {
        log.delete_head(Purpose::Append, item.slot).await?;
        return Ok(None);
    }

    let found = log.get(Purpose::Append, log.layout.head(item.slot)).await?;
    let proven = found.as_ref().and_then(Head::of_item).filter(|it| it.is_proven);
    let next = proven.and_then(|head| head.followed_by(item, predecessor, log.uses_heads()));
    Ok(next.or_else(|| Some(Head::unproven(item, found.and_then(|found| found.tag)))))
}

/// Returns true if this request has created `item`. The `head` then has its new tag.
async fn create(log: &ItemLog, item: &Item, head: Option<&mut Head>) -> Result<bool, Failure> {
    if basics::planted("slot-without-head") && item.slot.is_multiple_of(7) {
        return log.items.create(Purpose::Append, item.clone()).await;
    }
    let Some(head) = head else { return log.items.create(Purpose::Append, item.clone()).await };

    let name = log.layout.head(item.slot);
    match log.items.create_with_head(item.clone(), head.to_item(name)).await? {
        Batched::Written(tag) => {
            head.tag = Some(tag);
            Ok(true)
        }
        Batched::Conflict => Ok(false),
        Batched::Unsupported => {
            tracing::warn!("the service refuses batches, so requests take two round trips");
            log.lacks_batches.store(true, Ordering::Relaxed);
            Ok(false)
        }
    }
}

fn item_of(log: &ItemLog, entry: Stored) -> Item {
    let slot = entry.slot.0;
    let kind = match entry.content {
        Content::Body => ItemKind::BODY,
        Content::Chunks => ItemKind::CHUNKS,
        Content::End => ItemKind::END,
    };
    let name = log.layout.slot(slot);
    Item { name, slot, nonce: entry.nonce, kind, body: entry.bytes, tag: None }
}

/// Rewrites the log's beginning once, if the service [may miss](super::Items::may_miss) new items.
///
/// A reader learns of that only from a response about a new item. One that misses this entry has
/// had none, and would take its slot for the tail. But every search for the tail ends by reading
/// the beginning, which is now a new item too, and which no reader believes to be missing.
async fn warn_readers(log: &ItemLog) -> Result<(), Failure> {
    if !log.items.may_miss() || log.has_warned_readers.load(Ordering::Relaxed) {
        return Ok(());
    }

    // If the replace fails, somebody else has just rewritten the item, which does as well.
    let found = log.beginning(Purpose::Append).await?;
    log.items.replace(Purpose::Append, log.beginning_item(&found.beginning, found.tag)).await?;
    log.has_warned_readers.store(true, Ordering::Relaxed);
    Ok(())
}

/// Returns true if an item that has just been created is an entry of the log.
async fn confirm(log: &ItemLog, item: &Item, predecessor: EntryId) -> Result<bool, Failure> {
    let expected = [predecessor];
    let (found, is_held) = join(log.beginning(Purpose::Append), holds(log, &expected)).await;
    let Beginning { first, removed, .. } = found?.beginning;
    if item.slot < removed {
        // The removal has passed this slot, and will not come back for it.
        log.items.delete(Purpose::Trim, item.name.clone()).await?;
    }
    if item.slot < first {
        return Ok(false);
    }
    if is_held? {
        return Ok(true);
    }

    remove_if_stray(log, item, predecessor).await?;
    Ok(false)
}

/// Deletes an item that this append has created behind a gap, where it would keep members from
/// starting. Nobody has read it, because a reader stops at the gap. If the slot before it is taken,
/// somebody may have, and so it stays.
async fn remove_if_stray(log: &ItemLog, item: &Item, predecessor: EntryId) -> Result<(), Failure> {
    let compared = log.compared(Purpose::Append, &[predecessor]).await?;
    if compared.iter().any(|slot| slot.stored.is_none()) {
        log.items.delete(Purpose::Append, item.name.clone()).await?;
    }
    Ok(())
}

/// Returns true if the log still holds the expected entries, as far as they are not trimmed.
async fn holds(log: &ItemLog, expected: &[EntryId]) -> Result<bool, Failure> {
    let compared = log.compared(Purpose::Append, expected).await?;
    let is_same = |KnownSlot { known, stored }: &KnownSlot| {
        stored.is_some() && (known.nonce.is_none() || known.nonce == *stored)
    };
    Ok(compared.iter().all(is_same))
}
