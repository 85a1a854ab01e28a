//! Creates a slot on a service that cannot make a create depend on another item.
//!
//! If the service can lose entries, an append must find out that the entries before it are still
//! there (step 5 in `known.rs`). That takes a read, and there are two moments for it:
//!
//! * **Before the create.** This costs a round trip, and creates nothing after a loss.
//! * **Beside the create.** The append is committed only if both succeed, so it promises the same.
//!   But after a loss it leaves an item behind a gap, which has to be deleted again.
//!
//! A failover or a restore takes minutes, in which requests fail. So the read goes beside the
//! create if the append before has succeeded a moment ago ([`ItemOptions::trusted_for`]), and
//! before it in every other case: after a start, a pause, a failure, or an entry of another member.
//! That time decides only how likely a stray item is, and never what is acknowledged.
//!
//! [`ItemOptions::trusted_for`]: super::ItemOptions::trusted_for

use futures::future::join;

use super::extent::Moment;
use super::layout::ItemKind;
use super::log::{Appended, ItemLog};
use super::{Item, Purpose};
use crate::Slot;
use crate::remote::backend::{Content, Created, Expected, KnownSlot, Stored};
use crate::remote::{EntryId, Failure};

/// Creates a slot. The one before it is known to be taken.
pub(super) async fn append(
    log: &ItemLog,
    entry: Stored,
    expected: Expected,
) -> Result<Created, Failure> {
    let slot = entry.slot.0;
    let began = Moment::now();

    // Only a success puts it back, so an append that follows any other outcome reads first.
    let last = log.appended.lock().take();
    let is_trusted = last.is_some_and(|last| {
        last.entry == expected.predecessor && last.began.age() < log.options.trusted_for
    });

    // A trimmed slot may have been deleted, so creating it would prove nothing.
    if slot < log.refresh(Purpose::Append).await? {
        return Ok(Created::Nothing);
    }

    // The check rules out that the entry continues another history than the member's. The create
    // cannot depend on it, so a loss can fall between the two. The next append or read notices
    // that, because it compares the entry before the last too; see `known.rs`.
    let item = item_of(log, entry);
    let create = || log.items.create(Purpose::Append, item.clone());
    let is_created = if !log.items.may_lose() {
        create().await?
    } else if is_trusted {
        create_beside_check(log, &item, expected).await?
    } else {
        holds(log, expected).await? && create().await?
    };
    if !is_created {
        return Ok(Created::Nothing);
    }

    // The first look at the beginning is not enough, because the create may have been delayed until
    // the slot was trimmed and deleted. If this one fails, the item exists, and the error must not
    // deny that.
    let first = log.refresh(Purpose::Append).await.map_err(Failure::after_effect)?;
    if slot < first {
        return Ok(Created::Nothing);
    }

    log.saw(&item);
    let entry = EntryId { slot: Slot(slot), nonce: Some(item.nonce) };
    *log.appended.lock() = Some(Appended { entry, began });
    Ok(Created::New)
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

/// Returns true if the item was created and continues the expected entries.
async fn create_beside_check(
    log: &ItemLog,
    item: &Item,
    expected: Expected,
) -> Result<bool, Failure> {
    let create = log.items.create(Purpose::Append, item.clone());
    let (is_created, is_held) = join(create, holds(log, expected)).await;
    if !is_created? {
        return Ok(false);
    }
    if is_held.map_err(Failure::after_effect)? {
        return Ok(true);
    }

    remove_if_stray(log, item, expected.predecessor).await.map_err(Failure::after_effect)?;
    Ok(false)
}

/// Deletes an item that this append has created behind a gap, where it would keep members from
/// starting. Nobody has read it, because a reader stops at the gap. If the slot before it is taken,
/// somebody may have, and so it stays.
async fn remove_if_stray(log: &ItemLog, item: &Item, predecessor: EntryId) -> Result<(), Failure> {
    log.items.refresh().await?;
    let compared = log.compared(Purpose::Append, &[predecessor]).await?;
    if compared.iter().any(|slot| slot.stored.is_none()) {
        log.items.delete(Purpose::Append, item.name.clone()).await?;
    }
    Ok(())
}

/// Returns true if the log still holds both expected entries, as far as they are not trimmed.
async fn holds(log: &ItemLog, expected: Expected) -> Result<bool, Failure> {
    let compared = log.compared(Purpose::Append, &[expected.older, expected.predecessor]).await?;
    let is_same = |KnownSlot { known, stored }: &KnownSlot| {
        stored.is_some() && (known.nonce.is_none() || known.nonce == *stored)
    };
    Ok(compared.iter().all(is_same))
}
