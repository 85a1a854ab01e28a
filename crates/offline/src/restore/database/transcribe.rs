//! Converts an etcd database to a checkpoint while it is read, without holding the keys in memory.

use bytes::Bytes;
use etcd_db::{bucket, key};
use state::{Digest, KvRef, Revision, State, StreamError, StreamedCheckpoint, Timestamp};
use storage::checkpoint::{ParallelWriter, unforeseeable_hash};

use super::{Database, note_keyless, note_missing_leases, refused};
use crate::restore::{Destination, Progress, StoreError};

/// Greater than the key of every record.
const AFTER_LAST: &[u8] = &[0xff; key::REVISION + 2];

/// The summary of a checkpoint that was converted from a database.
#[derive(Debug)]
pub struct Transcribed {
    /// The state without its keys.
    pub rest: State,
    /// The digest of the whole state.
    pub digest: Digest,
    /// The size of the checkpoint.
    pub bytes: u64,
    /// The differences from the source, for the operator.
    pub notes: Vec<String>,
}

/// The reason for which the conversion ends early.
enum Stop {
    StoreError(StoreError),
    /// The database cannot be streamed. Loading it succeeds or gives the exact error.
    NeedsLoad,
    /// The checkpoint writer has failed; finishing it gives the error.
    WriteFailed,
}

impl From<StoreError> for Stop {
    fn from(error: StoreError) -> Self {
        Self::StoreError(error)
    }
}

impl From<StreamError> for Stop {
    fn from(_: StreamError) -> Self {
        Self::NeedsLoad
    }
}

/// Writes the checkpoint of `database` to `destination`. Returns `None` if it has to be loaded
/// instead; the unfinished file is then deleted.
pub(super) fn transcribe(
    database: &Database,
    destination: &Destination,
    now: Timestamp,
    progress: Progress<'_>,
) -> Result<Option<Transcribed>, StoreError> {
    // All but the records is small, and is imported as usual. It gives the checkpoint's first
    // blocks.
    let (import, mut notes) = database.load_all_but_records()?;
    let finished =
        import.finish(newest(database)?, database.meta.scheduled, database.meta.restored_epoch());
    let (mut rest, _) = finished.map_err(|error| database.invalid(0, error))?;
    rest.raise_epoch(state::first_revision(now, rest.revision()).epoch());

    let hashes = [unforeseeable_hash(), unforeseeable_hash()];
    let mut transcript = StreamedCheckpoint::new(rest.checkpoint(), hashes);
    let file = destination.parallel(rest.slot())?;
    // A failed write shows again at the next block.
    transcript.first_blocks().all(|block| file.write(block));

    let done = transcribe_records(database, &mut transcript, &file, &mut notes, progress);
    let ended = done.and_then(|()| {
        let (blocks, digest, missing_leases) = transcript.finish()?;
        blocks.into_iter().try_for_each(|block| put(&file, block))?;
        note_missing_leases(missing_leases, &mut notes);
        Ok(digest)
    });

    match ended {
        Ok(digest) => {
            let bytes = destination.finish_writing(file)?;
            progress(database.reader.bytes(), database.reader.bytes());
            Ok(Some(Transcribed { rest, digest, bytes, notes }))
        }
        Err(Stop::NeedsLoad) => Ok(None),
        Err(Stop::WriteFailed) => match destination.finish_writing(file) {
            Err(error) => Err(error),
            Ok(_) => unreachable!("it took no more blocks"),
        },
        Err(Stop::StoreError(error)) => Err(error),
    }
}

/// The newest revision that any record has.
fn newest(database: &Database) -> Result<Revision, StoreError> {
    let Some(mut cursor) = database.cursor(bucket::KEY)? else { return Ok(Revision(0)) };
    cursor.seek(AFTER_LAST).map_err(|error| refused(&database.path, &error))?;
    let Some(last) = cursor.before() else { return Ok(Revision(0)) };
    let at = key::decode_revision(last.key);
    at.map(|key| key.at.main).map_err(|why| database.malformed(cursor.page(), "a record", why))
}

fn transcribe_records(
    database: &Database,
    transcript: &mut StreamedCheckpoint,
    file: &ParallelWriter,
    notes: &mut Vec<String>,
    progress: Progress<'_>,
) -> Result<(), Stop> {
    let mut done = 0;
    let mut keyless = 0;
    database.each_until::<Stop>(bucket::KEY, |key, value, page| {
        done += (key.len() + value.len()) as u64;
        let Some(kv) = record(database, key, value, page)? else {
            keyless += 1;
            return Ok(());
        };
        if let Some(block) = transcript.push(&kv)? {
            put(file, block)?;
            progress(done, database.reader.bytes());
        }
        Ok(())
    })?;
    note_keyless(keyless, notes);
    if transcript.needs_second_pass() {
        second_pass(database, transcript)?;
    }
    Ok(())
}

/// Gives `transcript` the records once more, for as long as it asks for them.
fn second_pass(database: &Database, transcript: &mut StreamedCheckpoint) -> Result<(), StoreError> {
    let Some(mut cursor) = database.cursor(bucket::KEY)? else { return Ok(()) };
    loop {
        let page = cursor.page();
        let entry = cursor.next().map_err(|error| refused(&database.path, &error))?;
        let Some(entry) = entry else {
            return Err(database.damaged(page, "it has fewer records than before"));
        };
        if let Some(kv) = record(database, entry.key, entry.value, page)?
            && !transcript.push_again(&kv)
        {
            return Ok(());
        }
    }
}

/// Decodes an entry of the bucket `key`; `None` if it has no key.
fn record<'a>(
    database: &Database,
    key: &[u8],
    value: &'a [u8],
    page: u64,
) -> Result<Option<KvRef<'a>>, StoreError> {
    let at = key::decode_revision(key);
    let key::RecordKey { at, tombstone } =
        at.map_err(|why| database.malformed(page, "a record", why))?;
    if value.is_empty() {
        return Ok(None);
    }
    let record = key::decode(at, tombstone, value);
    let malformed = |why| database.malformed(page, &format!("record {}_{}", at.main, at.sub), why);
    record.map(Some).map_err(malformed)
}

fn put(file: &ParallelWriter, block: Bytes) -> Result<(), Stop> {
    if file.write(block) { Ok(()) } else { Err(Stop::WriteFailed) }
}
