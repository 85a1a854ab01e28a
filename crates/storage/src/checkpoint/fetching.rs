//! Fetches a [shared checkpoint](super::shared), and tells whether there is one to fetch.
//!
//! A member that finds a checkpoint damaged reports it to the leader, which then shares another.
//! Meanwhile the one before it may do, because the journal still reaches back to that.

use std::collections::BTreeSet;
use std::io;
use std::ops::RangeBounds;

use boxed::boxed;
use encryption::Encryption;
use futures::StreamExt;
use journal::file::Reserve;
use journal::{Journal, JournalError, Objects, Pieces, Slot};

use super::file::{self, Room, Unfinished, cannot_save, name_of, remove_before};
use super::incoming::Incoming;
use super::packs;
use super::shared::{slots, slots_among};
use super::unpacking::Unpacking;
use crate::disk_path::DiskPath;
use crate::error::OpenError;
use crate::object_blocks::damaged;
use crate::pack_object::report_damage;
use crate::space;
use crate::values::{Place, ValueFolder};

/// Downloads the newest sound checkpoint of the slots `within` into `folder`. Returns false if it
/// is gone. The value files that it names are then awaited (`values/place.rs`). `values` has the
/// limits of the state that it is for.
pub async fn fetch(
    objects: &dyn Objects,
    folder: &DiskPath,
    within: impl RangeBounds<Slot>,
    encryption: &Encryption,
    values: &ValueFolder,
) -> Result<bool, OpenError> {
    let mut candidates = slots(objects).await?;
    candidates.retain(|slot| within.contains(slot));

    let mut first_damage = None;
    while let Some(slot) = candidates.pop() {
        match fetch_at(objects, folder, slot, encryption, values).await {
            Err(damage @ OpenError::Journal(JournalError::Damaged(_))) => {
                first_damage.get_or_insert(damage);
            }
            fetched => return fetched,
        }
    }
    first_damage.map_or(Ok(false), Err)
}

/// Downloads the checkpoint at `slot` into `folder`. Returns false if it is gone.
#[boxed]
pub async fn fetch_at(
    objects: &dyn Objects,
    folder: &DiskPath,
    slot: Slot,
    encryption: &Encryption,
    values: &ValueFolder,
) -> Result<bool, OpenError> {
    let fetched = unpack(objects, folder, slot, encryption, values).await;
    if let Err(OpenError::Journal(JournalError::Damaged(_))) = fetched {
        report(objects, slot).await;
    }
    fetched
}

/// Reports the checkpoint that has just been fetched into `folder` and cannot be loaded, and
/// removes it there. Returns the error for the operator; `None` if the folder has no checkpoint.
pub async fn reject_fetched(
    objects: &dyn Objects,
    folder: &DiskPath,
    cause: &str,
) -> Option<OpenError> {
    let newest = file::newest(folder).ok()??;
    let slot = file::slot_of(&newest)?;
    report(objects, slot).await;
    // If it stays, the next start finds the damage and removes it.
    drop(clear(folder, &Reserve::default()));
    Some(damaged(&name_of(slot), cause).into())
}

async fn report(objects: &dyn Objects, slot: Slot) {
    tracing::warn!(position = %slot, "a shared checkpoint is damaged; asking for another");
    if let Err(error) = report_damage(objects, &name_of(slot)).await {
        tracing::warn!(%error, "cannot tell the leader of the damage");
    }
}

async fn unpack(
    objects: &dyn Objects,
    folder: &DiskPath,
    slot: Slot,
    encryption: &Encryption,
    values: &ValueFolder,
) -> Result<bool, OpenError> {
    let Some(incoming) = Incoming::begin(objects, slot).await? else { return Ok(false) };
    tracing::info!(position = %slot, "fetching a shared checkpoint");

    let failed = |error| cannot_save(folder, &error);
    let reserve = values.reserve();
    if reserve.is_disk_full() || reserve.looks_full() {
        // The journal no longer reaches back to these files, and the download needs their space.
        clear(folder, reserve).map_err(failed)?;
    }

    // The size is not known, so this asks for the largest piece if the disk is full.
    let bytes = if reserve.is_disk_full() { reserve.held_bytes() } else { 0 };
    let room = &Room { reserve: reserve.clone(), bytes };
    let file = || Unfinished::create(folder, slot, room).map_err(failed);
    match incoming {
        Incoming::Full(pieces) => save(pieces, file()?, folder).await?,
        Incoming::Bundle(bundle) => {
            let file = file()?;
            save(bundle.unpack(folder).await?, file, folder).await?;
        }
        Incoming::Packed(manifest) => {
            let unpacking = Unpacking { objects, slot, folder, room, encryption, values };
            if !unpacking.save(&manifest.read(encryption).await?).await? {
                return Ok(false);
            }
        }
    }

    // Unless the disk is full, the member's own checkpoints stay until the download is durable.
    remove_before(folder, slot, reserve).map_err(failed)?;
    Ok(true)
}

/// Downloads the object `name` as the checkpoint of `slot`. Returns false if there is no such
/// object.
pub(super) async fn download(
    objects: &dyn Objects,
    name: &str,
    folder: &DiskPath,
    slot: Slot,
    room: &Room,
) -> Result<bool, OpenError> {
    let Some(pieces) = objects.get(name).await? else { return Ok(false) };
    let file =
        Unfinished::create(folder, slot, room).map_err(|error| cannot_save(folder, &error))?;
    save(pieces, file, folder).await.map(|()| true)
}

/// Stores a download like a checkpoint that was written here: it gets its name only when it is
/// whole and synced. Its blocks are verified when it is loaded.
async fn save(
    mut pieces: Pieces,
    mut file: Unfinished,
    folder: &DiskPath,
) -> Result<(), OpenError> {
    let failed = |error| cannot_save(folder, &error);
    while let Some(piece) = pieces.next().await {
        file.copy(&piece?).map_err(failed)?;
    }
    file.install().map(drop).map_err(failed)
}

/// Removes a member's checkpoints and value files, so that it recovers from the shared ones.
/// Returns false and keeps them if the journal and the shared checkpoints cannot rebuild the state.
#[boxed]
pub async fn discard_local(
    folder: &DiskPath,
    journal: &dyn Journal,
    objects: &dyn Objects,
) -> Result<bool, OpenError> {
    if !can_rebuild(journal, objects).await? {
        return Ok(false);
    }

    let failed = |error| OpenError::Io(format!("cannot clear {}: {error}", folder.display()));
    clear(folder, &Reserve::default()).map_err(failed)?;
    Ok(true)
}

/// Removes the checkpoints, and then the value files that they name. In the other order, an
/// interruption would leave a checkpoint that cannot be loaded.
///
/// The folder is not synced in between, so a power loss can still leave one. That loses nothing:
/// these files are removed because the cluster has the state, and the next start fetches it.
fn clear(folder: &DiskPath, reserve: &Reserve) -> io::Result<()> {
    let listing = file::list(folder)?;
    listing
        .checkpoints
        .iter()
        .chain(&listing.values)
        .try_for_each(|path| space::remove(reserve, path))?;
    Place::await_in(folder, &[])
}

/// True if the journal and the objects beside it hold the whole state, with nothing else.
///
/// # Errors
/// If the backend does not answer, or its journal is damaged.
#[boxed]
pub async fn can_rebuild(
    journal: &dyn Journal,
    objects: &dyn Objects,
) -> Result<bool, JournalError> {
    // A listing may lag behind a deletion, so the object itself is asked for.
    let names = objects.names().await?;
    let newest = slots_among(&names).pop();
    if let Some(newest) = newest
        && !is_whole(objects, newest, &names).await?
    {
        return Ok(false);
    }

    match journal.read(newest.unwrap_or_default().next(), 1).await {
        Err(JournalError::Trimmed { .. }) => Ok(false),
        read => read.map(|_| true),
    }
}

/// True if the checkpoint at `slot` and its packs can be opened, and none is known to be damaged.
async fn is_whole(
    objects: &dyn Objects,
    slot: Slot,
    names: &[String],
) -> Result<bool, JournalError> {
    let name = name_of(slot);
    if packs::is_reported(&name, names) || !objects.holds(&name).await? {
        return Ok(false);
    }
    let named = match checked_packs(objects, slot).await {
        Ok(Some(named)) => named,
        Ok(None) => return Ok(false),
        Err(JournalError::Damaged(_)) => {
            report(objects, slot).await;
            return Ok(false);
        }
        Err(error) => return Err(error),
    };
    let is_reported = named.iter().any(|pack| packs::is_reported(pack, names));
    Ok(!is_reported && packs::first_missing(objects, named).await?.is_none())
}

/// The packs that the checkpoint at `slot` names; `None` if it is gone.
async fn checked_packs(
    objects: &dyn Objects,
    slot: Slot,
) -> Result<Option<BTreeSet<String>>, JournalError> {
    let Some(incoming) = Incoming::begin(objects, slot).await? else { return Ok(None) };
    incoming.into_checked_packs().await.map(Some)
}
