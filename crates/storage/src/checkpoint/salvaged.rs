//! Replaces a single server's history by a checkpoint that its journal does not lead to.
//!
//! As long as the journal has the entries before that checkpoint, a replay of them would give
//! another state: the archive would continue its old timeline, and healing would fetch its values.
//! So the checkpoint waits in a folder of its own until the journal has been trimmed, and no store
//! opens while it waits.

use std::io;

use encryption::Encryption;
use journal::file::Reserve;
use journal::stored;
use journal::{Journal, Slot};
use state::Checkpoint;

use super::file::{self, SPARE};
use super::parallel::write_at_once;
use crate::disk_path::DiskPath;
use crate::error::OpenError;

/// The subfolder in which the checkpoint waits.
const WAITING: &str = stored::SALVAGED;

/// The first step, after which the replacement is decided. The journal must end with the
/// checkpoint's slot, and that entry must begin a segment.
pub fn write(
    folder: &DiskPath,
    checkpoint: &Checkpoint,
    encryption: &Encryption,
) -> Result<(), OpenError> {
    let written = write_at_once(&folder.join(WAITING), checkpoint, &mut |_| {}, encryption);
    written.map(drop).map_err(|error| failed(folder, &error))
}

/// The second step, if the first was taken. Can be repeated after an interruption. `journal` is the
/// file journal itself, because those that wrap it for encryption or an archive keep entries that
/// they are asked to trim.
pub async fn install(folder: &DiskPath, journal: &dyn Journal) -> Result<(), OpenError> {
    let failed = |error| failed(folder, &error);
    if !folder.join(WAITING).exists() {
        return Ok(());
    }

    // An earlier version ignores the waiting checkpoint. If it has appended since, the journal no
    // longer ends at that slot, and its history is the one that counts.
    if let Some((path, slot)) = waiting(folder).map_err(failed)?
        && journal.tail().await? == slot.next()
    {
        // The trim comes first, so that the checkpoint is never in use beside entries that lead to
        // another state.
        journal.trim(slot).await?;
        move_in(folder, &path, slot).map_err(failed)?;
    }

    folder.join(WAITING).remove_tree().map_err(failed)
}

/// Fails between the two steps, when the journal may be trimmed and the checkpoint that follows it
/// not be in place.
pub fn check_none_waits(folder: &DiskPath) -> Result<(), OpenError> {
    if waiting(folder).map_err(|error| failed(folder, &error))?.is_none() {
        return Ok(());
    }
    Err(OpenError::Io(format!(
        "`meridian salvage` was interrupted in {}; run it again or start the server, either of \
         which finishes it",
        folder.display()
    )))
}

fn waiting(folder: &DiskPath) -> io::Result<Option<(DiskPath, Slot)>> {
    let newest = file::list(&folder.join(WAITING))?.checkpoints.pop();
    Ok(newest.and_then(|path| file::slot_of(&path).map(|slot| (path, slot))))
}

fn move_in(folder: &DiskPath, checkpoint: &DiskPath, slot: Slot) -> io::Result<()> {
    // The old checkpoints and spare copies go first, so that nothing is ever mended from them.
    file::remove_before(folder, slot, &Reserve::default())?;
    for path in folder.list()? {
        if path.extension().is_some_and(|extension| extension == SPARE) {
            path.remove()?;
        }
    }
    folder.sync_dir()?;

    let named = folder.join(checkpoint.file_name().unwrap_or_default());
    checkpoint.rename(&named)?;
    folder.sync_dir()?;
    super::parity::protect(&named, &Reserve::default());
    Ok(())
}

fn failed(folder: &DiskPath, error: &io::Error) -> OpenError {
    OpenError::Io(format!("cannot use {}: {error}", folder.join(WAITING).display()))
}
