//! Tells a member whose files hold a lost history that an operator has ended that history.
//!
//! Such a member cannot reach the entry of the new timeline, because the journal does not continue
//! its files. So a repair also leaves a notice beside the journal, which names the timeline's first
//! revision. A member that has never reached that revision gives up its files and loads the store
//! like a new member.

use futures::{StreamExt, stream};
use journal::stored::{self, OnRepair, Place, Stored};
use journal::{JournalError, Objects};
use state::Revision;

use super::file::TIMELINE;
use crate::disk_path::DiskPath;
use crate::entries::object_names;
use crate::error::OpenError;

/// The beginning of a notice's name, which is all that it holds.
const NOTICE: &str = stored::REPAIR_NOTICE;

/// Leaves the notice of a timeline whose entry is committed. Before that, it would make members
/// give up the files that a second attempt at the repair needs.
pub async fn announce(objects: &dyn Objects, first: Revision) -> Result<(), JournalError> {
    match objects.put(&format!("{NOTICE}{first}"), stream::empty().boxed()).await {
        Ok(()) | Err(JournalError::Occupied(_)) => {}
        Err(error) => return Err(error),
    }

    // Older notices go only now, so that there is no moment without one.
    for older in notices(objects).await?.into_iter().filter(|older| *older < first) {
        objects.delete(&format!("{NOTICE}{older}")).await?;
    }
    Ok(())
}

/// The first revision of the last repair.
pub async fn last(objects: &dyn Objects) -> Result<Option<Revision>, JournalError> {
    Ok(notices(objects).await?.into_iter().max())
}

/// As [`last`], among the `names` of a listing.
pub fn last_among(names: &[String]) -> Option<Revision> {
    names.iter().filter_map(|name| revision_of(name)).max()
}

/// Removes the member's state from `folder` if it is from before the repair at revision `first`.
///
/// The copy that a member has kept of a lost history stays.
pub fn obey(folder: &DiskPath, first: Revision) -> Result<(), OpenError> {
    if entered(folder) >= first {
        return Ok(());
    }

    tracing::warn!(
        revision = %first,
        "the store was repaired or replaced: loading its new timeline"
    );
    // The record of the last applied entry goes too. It names an entry of the lost history, for
    // which recovery would refuse the journal again.
    let remove = || {
        let name_of = |path: DiskPath| Some(path.file_name()?.to_str()?.to_owned());
        let found = Vec::from_iter(folder.list()?.into_iter().filter_map(name_of));
        let is_lost = |row: &Stored| row.on_repair == OnRepair::Removed;
        for name in stored::select(&[Place::Checkpoints], &found, is_lost) {
            folder.join(name).remove_if_present()?;
        }
        folder.sync_dir()
    };

    remove().map_err(|error| OpenError::Io(format!("cannot clear {}: {error}", folder.display())))
}

/// Notes that the member's state has reached the timeline that begins at `first`.
pub fn enter(folder: &DiskPath, first: Revision) {
    if entered(folder) >= first {
        return;
    }
    // Without the note, the member only loads the store once more at its next start.
    if let Err(error) = path(folder).replace_durably(&format!("{first}\n")) {
        tracing::warn!(folder = %folder.display(), %error, "cannot record the member's timeline");
    }
}

/// The first revision of the newest timeline that the member has noted; 0 if there is none.
pub fn entered(folder: &DiskPath) -> Revision {
    let text = path(folder).read_to_string().unwrap_or_default();
    text.trim().parse().map(Revision).unwrap_or_default()
}

fn path(folder: &DiskPath) -> DiskPath {
    folder.join(TIMELINE)
}

async fn notices(objects: &dyn Objects) -> Result<Vec<Revision>, JournalError> {
    Ok(object_names(objects).await?.iter().filter_map(|name| revision_of(name)).collect())
}

fn revision_of(notice: &str) -> Option<Revision> {
    notice.strip_prefix(NOTICE)?.parse().ok().map(Revision)
}
