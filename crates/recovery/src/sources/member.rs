//! Reads what the directory of a stopped member has of a store in a shared journal.

use std::path::Path;

use encryption::Encryption;
use journal::JournalError;
use journal::remote::EntryId;
use offline::restore::StoreError;
use offline::timeline::SharedStore;
use state::{Revision, State};
use storage::DiskPath;
use storage::checkpoint::preserved::holds;
use storage::checkpoint::{self, PRESERVED, repaired};

/// How the entries that a member has applied relate to those of its journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The journal has all of them, as far as can be told.
    Covered,
    /// The journal lacks some, so the member does not start.
    Ahead,
    /// A repair has ended their history, so the member gives them up at its next start.
    Repaired,
}

/// Compares the member with this checkpoint folder with `store`, as its start would.
///
/// # Errors
/// If the journal cannot be read.
pub async fn standing(folder: &Path, store: &SharedStore) -> Result<Standing, StoreError> {
    let folder = &DiskPath::real(folder);
    let failed = |error: JournalError| StoreError(error.to_string());
    if repaired::last(&*store.objects).await.map_err(failed)? > Some(repaired::entered(folder)) {
        return Ok(Standing::Repaired);
    }

    let own = checkpoint::list(folder).map(|it| it.checkpoints).unwrap_or_default();
    let newest = own.iter().filter_map(|path| checkpoint::slot_of(path)).max();
    let mut is_ahead = newest >= Some(store.journal.tail().await.map_err(failed)?);
    if let Some(last) = checkpoint::read_applied(folder).filter(|it| it.slot.0 > 0) {
        is_ahead |= holds(&*store.journal, last).await.map_err(failed)? == Some(false);
    }
    Ok(if is_ahead { Standing::Ahead } else { Standing::Covered })
}

/// The first revision of the newest timeline that the member with this checkpoint folder has
/// reached, or 0.
///
/// A new timeline has to begin above this revision, or the member would take it for an earlier one
/// and keep its files. The clock does not ensure that, because a timeline can be ahead of it.
#[must_use]
pub fn last_timeline(folder: &Path) -> Revision {
    repaired::entered(&DiskPath::real(folder))
}

/// The state of the member's newest checkpoint, after which it may have applied more.
///
/// # Errors
/// If that file cannot be read.
pub fn last_checkpoint(folder: &Path, keys: &Encryption) -> Result<Option<State>, StoreError> {
    let folder = &DiskPath::real(folder);
    let listing = checkpoint::list(folder).map_err(|error| StoreError::io(folder, &error))?;
    let newest = listing.checkpoints.iter().max_by_key(|path| checkpoint::slot_of(path));
    Ok(newest.map(|path| checkpoint::read(path, &keys.for_other_store())).transpose()?)
}

/// All that the stopped member with this checkpoint folder had applied, if it has saved that.
///
/// # Errors
/// If the folder or the file with that state cannot be read.
pub fn saved_state(folder: &Path, keys: &Encryption) -> Result<Option<State>, StoreError> {
    let folder = &DiskPath::real(folder);
    applied_state(folder, checkpoint::read_applied(folder), &keys.for_other_store())
}

/// The state after the last entry that the member has applied, if a file has it.
///
/// That is the copy which the member kept when it noticed the loss, or a checkpoint after which it
/// applied nothing. An older checkpoint will not do: the operator would be told that the member's
/// state is kept, and lose the acknowledged writes after it.
pub(crate) fn applied_state(
    folder: &DiskPath,
    last: Option<EntryId>,
    encryption: &Encryption,
) -> Result<Option<State>, StoreError> {
    // Without that record, nothing tells whether the member has applied more after its checkpoint.
    let own = last.map(|_| folder.to_owned());
    let mut files = Vec::new();
    for folder in own.into_iter().chain([folder.join(PRESERVED)]) {
        let listing = checkpoint::list(&folder).map_err(|error| StoreError::io(&folder, &error))?;
        files.extend(listing.checkpoints);
    }

    let applied = last.map(|last| last.slot);
    let applied = if basics::planted("repair-takes-old-checkpoint") { None } else { applied };
    files.retain(|path| checkpoint::slot_of(path) >= applied);
    files.sort_by_key(|path| checkpoint::slot_of(path));

    for path in files.iter().rev() {
        let state = checkpoint::read(path, encryption)?;
        // A copy from an earlier loss can have a later slot, because the journal has gone back
        // since.
        if state.revision() >= repaired::entered(folder) {
            return Ok(Some(state));
        }
    }
    Ok(None)
}
