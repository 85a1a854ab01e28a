//! Copies entries from one journal to the same slots of another, as they are stored.

use journal::{Append, Journal, JournalError, Record, Slot};

use super::backend::Backend;

pub(super) const READ_BYTES: usize = 4 << 20;

/// Copies one entry. It may be there already.
pub(super) async fn copy(record: Record, to: &dyn Journal) -> Result<(), JournalError> {
    let Record { slot, nonce, body } = record;
    match to.append(slot, nonce, body).await {
        Append::Committed => Ok(()),
        Append::Lost => Err(JournalError::Occupied(format!(
            "slot {slot} of the target holds another entry: somebody else has written to it"
        ))),
        Append::Unknown(error) | Append::Refused(error) => Err(error),
    }
}

/// Refuses a `target` that waits for the entries of another journal than the sealed `from`. Its
/// database has then been emptied since the seal, and a later move has chosen it again.
pub(super) async fn check_target(from: &dyn Journal, target: &Backend) -> Result<(), JournalError> {
    if target.is_released().await? {
        return Ok(());
    }
    let to = &*target.opened.journal;
    let (end, next) = futures::try_join!(from.tail(), to.tail())?;
    let last = Slot(end.min(next).0 - 1);
    let nonce_in = async |journal: &dyn Journal| match journal.read(last, 1).await {
        Ok(records) => records.first().map(|it| Some(it.nonce)).ok_or_else(|| lags(last)),
        Err(JournalError::Trimmed { .. }) => Ok(None),
        Err(error) => Err(error),
    };
    match futures::try_join!(nonce_in(from), nonce_in(to))? {
        (Some(sealed), Some(copied)) if sealed == copied => Ok(()),
        _ => Err(JournalError::Unavailable(format!(
            "{} does not continue the sealed journal, and may be the target of a later move: give \
             this process the --journal that the store uses now",
            target.place
        ))),
    }
}

/// Copies what `target` lacks of the sealed `from`, and returns the slot after its last entry.
///
/// A target that has been released lacks nothing, however short it is: a store that was restored
/// there has numbered its slots anew.
pub(super) async fn complete(from: &dyn Journal, target: &Backend) -> Result<Slot, JournalError> {
    let to = &*target.opened.journal;
    let (end, mut next, is_released) =
        futures::try_join!(from.tail(), to.tail(), target.is_released())?;

    // The leader has made the target begin later than that before it sealed. Whatever answers at
    // this address is therefore another database, or has lost the store.
    if next == Slot(1) {
        return Err(JournalError::Unavailable(format!(
            "{} is empty: check that this address means the same database on this machine. If the \
             store is lost there, run `meridian recover` with that --journal",
            target.place
        )));
    }

    while next < end && !is_released {
        let records = from.read(next, READ_BYTES).await?;
        if records.is_empty() {
            return Err(lags(next));
        }
        for record in records {
            next = record.slot.next();
            copy(record, to).await?;
        }
    }
    Ok(end)
}

fn lags(slot: Slot) -> JournalError {
    JournalError::Unavailable(format!("slot {slot} cannot be read yet"))
}
