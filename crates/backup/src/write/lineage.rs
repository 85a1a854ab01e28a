//! Finds out which timeline of the archive a journal continues.
//!
//! Slots and revisions cannot tell: a store that was put back from an old copy uses the same
//! numbers for other entries. An entry's nonce is random, so a journal that has the same [`Link`]
//! as the archive has the same history up to there. When in doubt, as after a trim, the answer is
//! no. That costs a checkpoint, while a wrong yes would join two histories into one that never was.

use journal::{Journal, JournalError, Record, Slot};
use state::Revision;

use crate::catalog::{Catalog, Timeline};
use crate::error::Error;
use crate::name::Link;
use crate::timestamp;

/// The highest revision in the archive, if it has history that `journal` does not continue. A store
/// below that revision has gone back without a restore, as after an old copy of its data directory
/// or database was put in place.
///
/// A later timeline does not count if the store went on writing beside it: that one is a restore
/// drill. If the store was quiet since, a drill cannot be told from its successor, and is taken for
/// one.
///
/// # Errors
/// The journal cannot be read.
pub async fn lost_revision(
    catalog: &Catalog,
    journal: &dyn Journal,
) -> Result<Option<Revision>, Error> {
    if let Some(own) = continued(catalog, journal).await? {
        let succeeds = |other: &Timeline| {
            other.id() > own.id() && !timestamp::goes_back(own.end().time, other.start().time)
        };
        if !catalog.timelines().any(succeeds) {
            return Ok(None);
        }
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
        let head = timeline.head().link;
        let end = timeline.end().link;
        if has(journal, head).await? && (end == head || has(journal, end).await?) {
            return Ok(Some(timeline));
        }
    }
    Ok(None)
}

/// True if the journal has this entry, and so continues the history that ends with it.
pub(super) async fn has(journal: &dyn Journal, entry: Link) -> Result<bool, Error> {
    // A read may lag, so only the tail can tell that the slot is free.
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
