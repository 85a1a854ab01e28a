//! Reads entries from the journal, with retries, and decodes them.

use std::time::Duration;

use basics::Backoff;
use bytes::Bytes;
use journal::{Journal, JournalError, Objects, Record, Slot};
use state::{DecodeError, Entry, Level, State};

use crate::error::{NEWER, OpenError, REPLACE};

/// The attempts of a request, and the pauses between them: a good four seconds in all.
const TRIES: u32 = 12;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_secs(1));

/// The body with which `meridian restore` blocks a shared journal until it has finished.
pub const RESTORING: &[u8] = b"RESTORING";

/// Decodes an entry. One above this member's `own_level` is an error.
pub fn decode(slot: Slot, body: &Bytes, own_level: Level) -> Result<Entry, OpenError> {
    if body == RESTORING {
        let why = "a restore into this journal is in progress or was interrupted: run `meridian \
                   restore` again";
        return Err(OpenError::Entry(why.to_owned()));
    }

    let entry = Entry::decode(body).map_err(|cause| match cause {
        DecodeError::Damaged { .. } => OpenError::DamagedEntry { slot, cause },
        DecodeError::Newer { .. } => OpenError::Entry(format!(
            "the journal's entry at slot {slot} cannot be understood: {cause}; {NEWER}"
        )),
    })?;

    // The whole entry is checked before any of it is applied. A member that skipped a command would
    // go on with another state than the rest.
    check_stored(entry.level(), own_level, format_args!("the journal's entry at slot {slot}"))?;
    Ok(entry)
}

/// Rejects stored data above this member's `own_level`. `subject` names the data in the error.
pub fn check_stored(
    required: Level,
    own_level: Level,
    subject: impl std::fmt::Display,
) -> Result<(), OpenError> {
    if required <= own_level {
        return Ok(());
    }
    let remedy = if own_level < Level::NEWEST {
        format!(
            "this member is held at level {own_level}: a level cannot be lowered, so start it \
             without --hold-level"
        )
    } else {
        format!("this program goes up to level {own_level}: {NEWER}")
    };
    Err(OpenError::Entry(format!("{subject} takes level {required}, and {remedy}")))
}

/// Fails if `entry` is the first of a restored store's journal, and `state` is not the restored
/// one.
///
/// Such a journal begins at slot 1 like that of a new store, but in the epoch of its source.
/// Applied to the empty state, all its entries would be void, and the result an empty store.
pub fn check_origin(state: &State, entry: &Entry) -> Result<(), OpenError> {
    if state.slot() > Slot(0) || entry.epoch <= state.epoch() {
        return Ok(());
    }
    let cause = "the journal continues a restored store, whose checkpoint is missing or damaged";
    Err(OpenError::damaged_with_remedy(cause.to_owned(), REPLACE))
}

/// Reads the one entry at `slot`, which is known to be occupied, and its record.
pub async fn read_entry(
    journal: &dyn Journal,
    slot: Slot,
    own_level: Level,
) -> Result<(Entry, Record), OpenError> {
    let records = read(journal, slot, 1).await?;
    let Some(record) = records.into_iter().next() else { return Err(missing(slot)) };
    Ok((decode(record.slot, &record.body, own_level)?, record))
}

/// Reads from `slot`, which is known to be occupied. Retries while the backend lags or is
/// unavailable.
pub async fn read(
    journal: &dyn Journal,
    slot: Slot,
    limit: usize,
) -> Result<Vec<Record>, OpenError> {
    // A read may lag behind the tail, so an empty answer is not yet a missing entry.
    let records = with_retries(|| journal.read(slot, limit), Vec::is_empty).await?;
    if records.is_empty() {
        return Err(missing(slot));
    }
    Ok(records)
}

/// The first free slot. Retries while the backend is unavailable.
pub async fn tail(journal: &dyn Journal) -> Result<Slot, OpenError> {
    Ok(with_retries(|| journal.tail(), |_| false).await?)
}

/// The names of the objects beside the journal. Retries while the backend is unavailable.
pub async fn object_names(objects: &dyn Objects) -> Result<Vec<String>, JournalError> {
    with_retries(|| objects.names(), |_| false).await
}

/// Repeats `request` while the backend is unavailable or its answer `lags`, at most [`TRIES`]
/// times. Returns the last result.
async fn with_retries<T, F>(
    request: impl Fn() -> F,
    lags: fn(&T) -> bool,
) -> Result<T, JournalError>
where
    F: Future<Output = Result<T, JournalError>>,
{
    let mut backoff = BACKOFF;
    for _ in 1..TRIES {
        match request().await {
            Err(JournalError::Unavailable(_)) => {}
            Ok(answer) if lags(&answer) => {}
            result => return result,
        }
        tokio::time::sleep(backoff.next_pause()).await;
    }
    request().await
}

fn missing(slot: Slot) -> OpenError {
    OpenError::Entry(format!("the journal's slot {slot} is missing below its tail"))
}
