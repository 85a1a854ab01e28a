//! Finds out which timeline of the archive a journal continues.

use journal::{Journal, JournalError, Record, Slot};
use state::Revision;

use crate::catalog::{Catalog, Timeline};
use crate::error::Error;
use crate::name::Link;

/// The highest revision in the archive, if `journal` continues none of its timelines. A store below that revision has
/// gone back without a restore, as after an old copy of its data directory or database was put in place.
///
/// A store that continues any timeline gets `None`, however high the others are: they belong to a restore drill.
///
/// # Errors
/// The journal cannot be read.
pub async fn lost_revision(
    catalog: &Catalog,
    journal: &dyn Journal,
) -> Result<Option<Revision>, Error> {
    if continued(catalog, journal).await?.is_some() {
        return Ok(None);
    }
    Ok(catalog.highest_revision())
}

/// The newest timeline whose whole history is that of `journal`.
pub(super) async fn continued<'a>(
    catalog: &'a Catalog,
    journal: &dyn Journal,
) -> Result<Option<&'a Timeline>, Error> {
    for timeline in catalog.timelines().rev() {
        // A checkpoint can be ahead of the segments, with entries that the journal has lost since.
        let (head, end) = (timeline.head().link, timeline.end().link);
        if has(journal, head).await? && (end == head || has(journal, end).await?) {
            return Ok(Some(timeline));
        }
    }
    Ok(None)
}

/// True if the journal has this entry, and so continues the history that ends with it.
pub(super) async fn has(journal: &dyn Journal, entry: Link) -> Result<bool, Error> {
    if entry.slot >= journal.tail().await? {
        return Ok(false);
    }
    match link_at(journal, entry.slot).await {
        Err(JournalError::Trimmed { .. }) => Ok(false),
        found => Ok(found? == entry),
    }
}

/// The link of an occupied slot.
pub(super) async fn link_at(journal: &dyn Journal, slot: Slot) -> Result<Link, JournalError> {
    record_at(journal, slot).await.map(|record| Link::from(&record))
}

/// The entry in an occupied slot.
pub(super) async fn record_at(journal: &dyn Journal, slot: Slot) -> Result<Record, JournalError> {
    let records = journal.read(slot, 1).await?;
    records.into_iter().next().ok_or_else(|| not_readable_yet(slot))
}

/// A read may lag behind the journal's tail.
pub(super) fn not_readable_yet(slot: Slot) -> JournalError {
    JournalError::Unavailable(format!("slot {slot} of the journal cannot be read yet"))
}
