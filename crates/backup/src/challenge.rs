//! Asks whoever writes to an archive to show that it is alive.
//!
//! An idle store adds nothing to its archive, and so looks like one that is gone. But its leader
//! looks for the next *challenge* at every interval, and answers it by archiving an entry that
//! changes nothing. No copy can have that entry, and it voids a note that calls the timeline ended
//! or abandoned.

use std::time::Duration;

use boxed::boxed;

use crate::catalog::Catalog;
use crate::error::Error;
use crate::heritage::Ends;
use crate::name::TimelineId;
use crate::note::Note;
use crate::store::Store;

/// How long an answer may take, if leaders copy entries at this `interval`.
pub(crate) fn patience(interval: Duration) -> Duration {
    interval * 5 / 2
}

/// Writes the challenge that follows those in `catalog`.
pub(crate) async fn issue(store: &Store, catalog: &Catalog) -> Result<(), Error> {
    store.write_note(Note::Challenge(catalog.next_challenge())).await
}

/// True if a running store writes the archive. `interval` is that at which leaders copy entries.
///
/// # Errors
/// The archive cannot be written.
#[boxed]
pub async fn is_written(store: &Store, interval: Duration) -> Result<bool, Error> {
    let before = store.catalog().await?;
    issue(store, &before).await?;
    tokio::time::sleep(patience(interval)).await;
    Ok(Ends::of(&store.catalog().await?) != Ends::of(&before))
}

/// Notes that `timelines` no longer count: no restore chooses them by itself, no store is behind
/// them, and they expire. `interval` is that at which leaders copy entries.
///
/// # Errors
/// The archive cannot be written or lacks one of the timelines, or a running store writes it.
#[boxed]
pub async fn abandon(
    store: &Store,
    timelines: &[TimelineId],
    interval: Duration,
) -> Result<Catalog, Error> {
    let catalog = store.catalog().await?;
    catalog.require_backup()?;
    let note_of = |id: &TimelineId| match catalog.timeline(*id) {
        Some(timeline) => Ok(Note::Abandoned(*id, timeline.end().link.slot)),
        None => Err(Error::Refused(format!(
            "the archive has no timeline {id}: `meridian backup list` shows those that it has"
        ))),
    };
    for note in timelines.iter().map(note_of).collect::<Result<Vec<_>, _>>()? {
        store.write_note(note).await?;
    }

    issue(store, &catalog).await?;
    tokio::time::sleep(patience(interval)).await;
    let catalog = store.catalog().await?;
    match timelines.iter().find(|id| !catalog.succession().is_abandoned(**id)) {
        Some(alive) => Err(Error::Refused(format!(
            "timeline {alive} is not abandoned, because a running store writes it: if that store \
             does not count, stop it and run the command again"
        ))),
        None => Ok(catalog),
    }
}
