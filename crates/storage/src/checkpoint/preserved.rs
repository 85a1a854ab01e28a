//! Keeps a member's state aside when the journal lacks some of its entries.

use encryption::Encryption;
use journal::remote::EntryId;
use journal::{Journal, JournalError};
use state::State;

use super::file::{self, PRESERVED, Room};
use super::{applied, reader};
use crate::disk_path::DiskPath;
use crate::error::OpenError;

/// Writes all of `state` into the subfolder of the checkpoint `folder` that no start reads.
pub(super) fn write(
    folder: &DiskPath,
    state: &State,
    encryption: &Encryption,
) -> Result<(), OpenError> {
    let (aside, slot) = (folder.join(PRESERVED), state.slot());
    let mut sealer = encryption.seal_checkpoint(slot);
    let pinned = state.checkpoint();
    file::write(&aside, slot, pinned.try_chunks(), &mut sealer, &Room::default())
        .map_err(|error| file::cannot_save(&aside, &error))?;

    tracing::warn!(
        folder = %aside.display(),
        position = %slot,
        revision = %state.revision(),
        "kept this member's state"
    );
    Ok(())
}

/// Whether the journal has the entry `last`, if that can be told.
pub async fn holds(journal: &dyn Journal, last: EntryId) -> Result<Option<bool>, JournalError> {
    match journal.read(last.slot, 1).await {
        Ok(records) => Ok(match records.first() {
            Some(record) => last.nonce.map(|nonce| nonce == record.nonce),
            None => Some(false),
        }),
        Err(JournalError::Trimmed { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The checkpoint that has all which the member has applied, unless the journal is known to have
/// that too. A member writes one when it stops during an outage.
pub async fn only_copy(
    journal: &dyn Journal,
    folder: &DiskPath,
) -> Result<Option<DiskPath>, JournalError> {
    let newest = file::newest(folder).ok().flatten();
    let Some((path, last)) = newest.zip(applied::read(folder)) else { return Ok(None) };
    let is_only =
        file::slot_of(&path) >= Some(last.slot) && holds(journal, last).await? != Some(true);
    Ok(is_only.then_some(path))
}

/// Keeps the [`only_copy`] aside, before the member gives up its files for a new timeline.
pub async fn rescue(
    journal: &dyn Journal,
    folder: &DiskPath,
    encryption: &Encryption,
) -> Result<(), OpenError> {
    let Some(path) = only_copy(journal, folder).await? else { return Ok(()) };
    match reader::read(&path, &encryption.for_other_store()) {
        Ok(state) => write(folder, &state, encryption),
        Err(error) => {
            tracing::warn!(%error, "cannot read the state that this member gives up");
            Ok(())
        }
    }
}
