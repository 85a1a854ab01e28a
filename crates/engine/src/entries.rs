//! Reads entries from the journal, with retries, and decodes them.

use std::time::Duration;

use bytes::Bytes;
use journal::{Journal, JournalError, Nonce, Objects, Record, Slot};
use state::{DecodeError, Entry, Level, Outcome, Reply, State};

use crate::error::{NEWER, OpenError, REPLACE};
use crate::level::check_stored;

/// The attempts of a read and the pause between them, which doubles up to the maximum: about six
/// seconds in all.
const TRIES: u32 = 12;
const MIN_BACKOFF: Duration = Duration::from_millis(5);
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// The body with which `meridian restore` blocks a shared journal until it has finished.
pub const RESTORING: &[u8] = b"RESTORING";

/// A durable entry in its encoded form.
#[derive(Clone, Copy)]
pub(crate) struct Stored<'a> {
    pub(crate) slot: Slot,
    /// `None` if a leader of an earlier version sent the entry.
    pub(crate) nonce: Option<Nonce>,
    pub(crate) body: &'a Bytes,
}

impl<'a> From<&'a Record> for Stored<'a> {
    fn from(record: &'a Record) -> Self {
        Self { slot: record.slot, nonce: Some(record.nonce), body: &record.body }
    }
}

/// Decodes an entry. One above this member's `own` level is an error.
pub fn decode(slot: Slot, body: &Bytes, own: Level) -> Result<Entry, OpenError> {
    if body == RESTORING {
        let why = "a restore into this journal is in progress or was interrupted: run `meridian restore` again";
        return Err(OpenError::Entry(why.to_owned()));
    }
    let entry = Entry::decode(body).map_err(|error| {
        let remedy = match error {
            DecodeError::Newer { .. } => format!("; {NEWER}"),
            DecodeError::Damaged { .. } => String::new(),
        };
        OpenError::Entry(format!(
            "the journal's entry at slot {slot} cannot be understood: {error}{remedy}"
        ))
    })?;
    check_stored(entry.level(), own, format_args!("the journal's entry at slot {slot}"))?;
    Ok(entry)
}

/// Fails if `entry` is the first of a restored store's journal, and `state` is not the restored
/// one.
///
/// Such a journal begins at slot 1 like that of a new store, but in the epoch of its source.
/// Applied to the empty state, all its entries would be void, and the result an empty store.
pub(crate) fn check_origin(state: &State, entry: &Entry) -> Result<(), OpenError> {
    if state.slot() > Slot(0) || entry.epoch <= state.epoch() {
        return Ok(());
    }
    Err(OpenError::Checkpoint(format!(
        "the journal continues a restored store, whose checkpoint is missing or damaged; {REPLACE}"
    )))
}

/// True if these are the outcomes of an entry that had no effect because its epoch was over.
pub(crate) fn is_void(outcomes: &[Outcome]) -> bool {
    matches!(outcomes.first(), Some(Outcome { result: Ok(Reply::Void), .. }))
}

/// Reads the one entry at `slot`, which is known to be occupied, and its record.
pub(crate) async fn read_entry(
    journal: &dyn Journal,
    slot: Slot,
    own: Level,
) -> Result<(Entry, Record), OpenError> {
    let records = read(journal, slot, 1).await?;
    let Some(record) = records.into_iter().next() else { return Err(missing(slot)) };
    Ok((decode(record.slot, &record.body, own)?, record))
}

/// Reads from `slot`, which is known to be occupied. Retries while the backend lags or is
/// unavailable.
pub async fn read(
    journal: &dyn Journal,
    slot: Slot,
    limit: usize,
) -> Result<Vec<Record>, OpenError> {
    let mut pause = MIN_BACKOFF;
    let mut last = missing(slot);
    for _ in 0..TRIES {
        match journal.read(slot, limit).await {
            Ok(records) if records.is_empty() => last = missing(slot),
            Ok(records) => return Ok(records),
            Err(error @ JournalError::Unavailable(_)) => last = error.into(),
            Err(error) => return Err(error.into()),
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(MAX_BACKOFF);
    }
    Err(last)
}

/// The first free slot. Retries while the backend is unavailable.
pub async fn tail(journal: &dyn Journal) -> Result<Slot, OpenError> {
    let mut pause = MIN_BACKOFF;
    for _ in 1..TRIES {
        match journal.tail().await {
            Err(JournalError::Unavailable(_)) => tokio::time::sleep(pause).await,
            answer => return Ok(answer?),
        }
        pause = (pause * 2).min(MAX_BACKOFF);
    }
    Ok(journal.tail().await?)
}

/// The names of the objects beside the journal. Retries while the backend is unavailable.
pub(crate) async fn object_names(objects: &dyn Objects) -> Result<Vec<String>, JournalError> {
    let mut pause = MIN_BACKOFF;
    let mut listed = objects.list().await;
    for _ in 1..TRIES {
        if !matches!(listed, Err(JournalError::Unavailable(_))) {
            break;
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(MAX_BACKOFF);
        listed = objects.list().await;
    }
    Ok(listed?.into_iter().map(|object| object.name).collect())
}

fn missing(slot: Slot) -> OpenError {
    OpenError::Entry(format!("the journal's slot {slot} is missing below its tail"))
}
