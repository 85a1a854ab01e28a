//! Named objects in the journal's database, such as shared checkpoints.
//!
//! An object is larger than anything that the database writes atomically, so [`put`] takes steps:
//!
//! 1. It creates an *upload record* with a random id and the time.
//! 2. It stores the chunks under that id, and *touches* the record every hour to show progress.
//! 3. It creates the *object record*, which names the upload. This one write makes the object
//!    visible, and it fails if the name is taken.
//! 4. It deletes the upload record.
//!
//! An empty object has no chunks, and takes step 3 alone. Each starting member stores one, and a
//! far one would wait for every round trip.
//!
//! A member can die after any step. Chunks are found only through a record, so there is one from
//! before the first chunk is written until after the last is deleted ([`delete`] has one
//! exception). A later `put` of any member [sweeps](sweep) the uploads that have not been touched
//! for a day.
//!
//! A sweep must not delete the chunks of an upload that is merely slow. Touching and claiming for
//! deletion are both conditional on the record's version, so only one of them succeeds, and the
//! uploader touches once more just before step 3.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use futures::future::ready;
use futures::stream::{self, FuturesOrdered, FuturesUnordered, StreamExt, TryStreamExt};
use futures::{FutureExt, TryFutureExt};
use rand::RngExt;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::backend::{Key, Note, Owner, Record, RecordKind};
use super::background::Background;
use super::failure::{Failure, unavailable};
use crate::{JournalError, Nonce, Object, Pieces, cut_to};

/// Chunks that are read ahead at first, and that each prompt chunk adds to them.
const READ_AHEAD: usize = 3;

/// A chunk that takes longer has waited for bandwidth. More requests would only lengthen that wait,
/// until they time out.
const PROMPT: Duration = Duration::from_secs(1);

/// An upload that was not touched for this many seconds is abandoned.
const ABANDONED_AFTER: u64 = 24 * 3600;

/// How often an upload is touched.
const TOUCH_INTERVAL: Duration = Duration::from_secs(3600);

/// The time in the record of an upload whose chunks are being deleted. It can no longer be touched,
/// and is old enough for any sweep to finish the work.
const CLAIMED: u64 = 0;

/// An object's bytes as they were stored.
#[derive(Default)]
struct Uploaded {
    size: u64,
    chunks: u64,
    checksum: u32,
}

/// Why an upload has not become an object.
struct Unnamed {
    why: JournalError,
    /// An object may name the upload all the same, now or later, so its chunks must stay.
    is_in_doubt: bool,
}

impl From<JournalError> for Unnamed {
    fn from(why: JournalError) -> Self {
        let is_refused = matches!(why, JournalError::Occupied(_) | JournalError::Full(_));
        Self { why, is_in_doubt: !is_refused }
    }
}

fn unix_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

fn taken(name: &str) -> JournalError {
    JournalError::Occupied(format!("there is an object {name:?} already"))
}

fn upload_record(upload: Nonce, touched: u64, version: Option<String>) -> Record {
    Record { key: Key::Upload(upload), upload, note: Note::Upload { touched }, version }
}

/// See [`Objects::put`](crate::Objects::put).
pub(super) async fn put(
    background: &Background,
    name: String,
    pieces: Pieces,
) -> Result<(), JournalError> {
    if name.is_empty() || name.contains(['\0', '\u{1}']) {
        return Err(unavailable(format!("{name:?} cannot be an object's name")));
    }

    let upload = Nonce(rand::rng().random());
    let mut pieces = pieces.try_skip_while(|piece| ready(Ok(piece.is_empty())));
    match pieces.try_next().await? {
        Some(first) => {
            let pieces = stream::iter([Ok(first)]).chain(pieces).boxed();
            put_chunks(background, name, upload, pieces).await?;
        }
        None => {
            create(background, name, upload, &Uploaded::default()).await.map_err(|it| it.why)?
        }
    }

    // An earlier attempt that was never acknowledged may have written a part of the object, so
    // success so far does not show that all of it is durable.
    background.request(|session| session.sync()).await.map_err(Failure::into_journal)
}

/// Takes all four steps.
async fn put_chunks(
    background: &Background,
    name: String,
    upload: Nonce,
    mut pieces: Pieces,
) -> Result<(), JournalError> {
    // This only saves a useless upload; step 3 decides who gets the name. It also refuses a name
    // that the database does not take, before anything is stored.
    let held = background.request(|session| session.record(Key::Object(name.clone()))).await;
    if held.map_err(Failure::into_journal)?.is_some() {
        return Err(taken(&name));
    }
    sweep(background).await.map_err(Failure::into_journal)?;

    let record = upload_record(upload, unix_seconds(), None);
    let noted = background.request(|session| session.create_record(record.clone())).await;
    noted.map_err(Failure::into_journal)?;

    let named = async {
        let uploaded = store(background, upload, &mut pieces).await?;
        // Rules out that a sweep is deleting the chunks, and keeps sweeps away for another day.
        touch(background, upload).await?;
        create(background, name, upload, &uploaded).await
    };

    match named.await {
        Err(Unnamed { why, is_in_doubt }) => {
            // A later sweep settles a doubt, and repeats a cleanup that fails.
            if !is_in_doubt {
                drop(clear(background, upload).await);
            }
            Err(why)
        }
        Ok(()) => {
            let done = background.request(|session| session.delete_record(Key::Upload(upload)));
            done.await.map_err(Failure::into_journal)
        }
    }
}

/// Stores the chunks of an upload.
async fn store(
    background: &Background,
    upload: Nonce,
    pieces: &mut Pieces,
) -> Result<Uploaded, JournalError> {
    let chunk = background.log.limits.chunk;
    let mut uploaded = Uploaded::default();
    let mut filling = BytesMut::with_capacity(chunk);
    let mut storing = FuturesUnordered::new();
    let mut ended = false;
    let mut touched = Instant::now();
    loop {
        while filling.len() < chunk && !ended {
            match pieces.next().await.transpose()? {
                Some(piece) => filling.extend_from_slice(&piece),
                None => ended = true,
            }
        }
        if filling.is_empty() {
            break;
        }

        if touched.elapsed() >= TOUCH_INTERVAL {
            touch(background, upload).await?;
            touched = Instant::now();
        }

        let bytes = filling.split_to(filling.len().min(chunk)).freeze();
        uploaded.size += bytes.len() as u64;
        uploaded.checksum = crc32c::crc32c_append(uploaded.checksum, &bytes);
        let owner = Owner::Upload(upload);
        let number = uploaded.chunks;
        uploaded.chunks += 1;

        background.log.backend.upload_turn().await;
        storing.push(
            background.transfer(move |session| session.put_chunk(owner, number, bytes.clone())),
        );
        if storing.len() >= background.log.limits.uploads
            && let Some(stored) = storing.next().await
        {
            stored.map_err(Failure::into_journal)?;
        }
    }

    while let Some(stored) = storing.next().await {
        stored.map_err(Failure::into_journal)?;
    }
    Ok(uploaded)
}

/// Refreshes an upload's timestamp. Fails if another member is already deleting it.
async fn touch(background: &Background, upload: Nonce) -> Result<(), JournalError> {
    loop {
        let record = background.request(|session| session.record(Key::Upload(upload))).await;
        let version = match record.map_err(Failure::into_journal)? {
            Some(Record { note: Note::Upload { touched }, version, .. }) if touched != CLAIMED => {
                version
            }
            _ => {
                let why = "the upload was taken for broken off, and cleared; put the object again";
                return Err(unavailable(why));
            }
        };

        // The replace fails if a sweep has claimed the record, or if an earlier attempt has
        // succeeded unnoticed. Reading it again tells which.
        let record = upload_record(upload, unix_seconds(), version);
        let touched = background.request(|session| session.replace_record(record.clone())).await;
        if touched.map_err(Failure::into_journal)? {
            return Ok(());
        }
    }
}

/// Atomically turns an upload into an object.
async fn create(
    background: &Background,
    name: String,
    upload: Nonce,
    uploaded: &Uploaded,
) -> Result<(), Unnamed> {
    let &Uploaded { size, chunks, checksum } = uploaded;
    let note = Note::Object { size, chunks, checksum: Some(checksum) };
    let record = Record { key: Key::Object(name.clone()), upload, note, version: None };

    // An attempt without a response may have succeeded, even after its timeout. Such an attempt is
    // dropped without notice, so each sets `uncertain` first, and a clear response takes that back.
    let uncertain = Arc::new(AtomicBool::new(false));
    let created = background.request(|session| {
        let before = uncertain.swap(true, Ordering::Relaxed);
        let uncertain = Arc::clone(&uncertain);
        let created = session.create_record(record.clone());
        let settled = move |answer: &Result<bool, Failure>| {
            if !matches!(answer, Err(Failure::Unknown(_))) {
                uncertain.store(before, Ordering::Relaxed);
            }
        };
        created.inspect(settled).boxed()
    });
    let created = created.await;
    let uncertain = uncertain.load(Ordering::Relaxed);
    match created {
        Ok(true) => return Ok(()),
        Ok(false) => {}
        // The record may still be created, so its chunks must stay.
        Err(failure) if uncertain => return Err(unavailable(failure.to_string()).into()),
        Err(failure) => return Err(failure.into_journal().into()),
    }

    // The name is taken, perhaps by an earlier attempt of this upload. An attempt without a
    // response can also land later, once the other object has been deleted.
    let held = background.request(|session| session.record(Key::Object(name.clone()))).await;
    let why = match held {
        Ok(Some(held)) if held.upload == upload => return Ok(()),
        Ok(None) if uncertain => unavailable(format!("object {name:?} was put and deleted again")),
        Ok(_) => taken(&name),
        Err(failure) => return Err(Unnamed { why: failure.into_journal(), is_in_doubt: true }),
    };
    Err(Unnamed { why, is_in_doubt: uncertain })
}

/// Deletes an upload's chunks. Its record goes last, so that a sweep can finish after a failure.
async fn clear(background: &Background, upload: Nonce) -> Result<(), Failure> {
    background.delete_upload(upload).await?;
    background.request(|session| session.delete_record(Key::Upload(upload))).await
}

/// Deletes abandoned uploads.
async fn sweep(background: &Background) -> Result<(), Failure> {
    let oldest = unix_seconds().saturating_sub(ABANDONED_AFTER);
    for record in background.request(|session| session.records(RecordKind::Upload)).await? {
        let Note::Upload { touched } = record.note else { continue };
        if touched >= oldest {
            continue;
        }

        let upload = record.upload;
        let claimed = upload_record(upload, CLAIMED, record.version);
        if !background.request(|session| session.replace_record(claimed.clone())).await? {
            // The upload is active again, or another member is deleting it.
            continue;
        }

        // The uploader may have died between steps 3 and 4, and the chunks then belong to an
        // object. The objects are listed after the claim, from which on the touch before step 3
        // fails. The create itself does not depend on the record, so this takes it that none lands
        // a day after its touch. One that did would make an object that fails when it is read.
        let objects = background.request(|session| session.records(RecordKind::Object)).await?;
        if objects.iter().any(|object| object.upload == upload) {
            background.request(|session| session.delete_record(Key::Upload(upload))).await?;
        } else {
            clear(background, upload).await?;
        }
    }
    Ok(())
}

/// See [`Objects::get`](crate::Objects::get), and with a `range`
/// [`Objects::get_range`](crate::Objects::get_range).
pub(super) async fn get(
    background: Arc<Background>,
    name: String,
    range: Option<Range<u64>>,
) -> Result<Option<Pieces>, JournalError> {
    let found = background.request(|session| session.record(Key::Object(name.clone()))).await;
    let Some(object) = found.map_err(Failure::into_journal)? else { return Ok(None) };
    let Note::Object { chunks, .. } = object.note else { return Ok(None) };

    // All chunks but the last have the size of this backend.
    let chunk = background.log.limits.chunk as u64;
    let numbers = match &range {
        Some(range) => range.start / chunk..range.end.div_ceil(chunk).min(chunks),
        None => 0..chunks,
    };
    let offset = numbers.start * chunk;

    let (into, mut pieces) = mpsc::channel(1);
    tokio::spawn(async move { stream(&background, &name, &object, numbers, into).await });
    let pieces = stream::poll_fn(move |context| pieces.poll_recv(context)).boxed();
    Ok(Some(match range {
        Some(range) => cut_to(range, offset, pieces),
        None => pieces,
    }))
}

/// Streams the chunks with these `numbers`, with backpressure. If they are all of the object, an
/// error follows if its size or checksum is wrong.
///
/// A fixed number of requests in flight would make a far member wait for round trips instead of
/// bytes. So their number grows, as TCP's window does, while the chunks come promptly.
/// Clients may be waiting for the object, so a download takes no turns as other background work
/// does.
async fn stream(
    background: &Background,
    name: &str,
    object: &Record,
    mut numbers: Range<u64>,
    into: mpsc::Sender<Result<Bytes, JournalError>>,
) {
    let Note::Object { size, chunks, checksum } = object.note else { return };
    let chunk = |number| async move {
        let owner = Owner::Upload(object.upload);
        let asked = Instant::now();
        let bytes = background.transfer(move |session| session.chunk(owner, number)).await;
        let bytes = match bytes {
            Ok(Some(bytes)) => Ok(bytes),
            Ok(None) => Err(why_a_chunk_is_missing(background, name, object).await),
            Err(failure) => Err(failure.into_journal()),
        };
        (bytes, asked.elapsed())
    };

    let mut read = Uploaded { size: 0, chunks, checksum: 0 };
    let is_whole = numbers == (0..chunks);
    let mut window = READ_AHEAD;
    let mut requests = FuturesOrdered::new();
    loop {
        while requests.len() < window
            && let Some(number) = numbers.next()
        {
            requests.push_back(chunk(number));
        }
        let Some((chunk, took)) = requests.next().await else { break };
        window = if took < PROMPT { window + READ_AHEAD } else { window - 1 };
        window = window.min(background.log.limits.downloads).max(READ_AHEAD);

        if let Ok(bytes) = &chunk {
            read.size += bytes.len() as u64;
            read.checksum = crc32c::crc32c_append(read.checksum, bytes);
        }
        let last = chunk.is_err();
        if into.send(chunk).await.is_err() || last {
            return;
        }
    }

    let differs = read.size != size || checksum.is_some_and(|checksum| checksum != read.checksum);
    if is_whole && differs {
        let why = format!("object {name:?} in the database is not what was put");
        drop(into.send(Err(JournalError::Damaged(why))).await);
    }
}

/// [`delete`] removes the record before the first chunk. So an object that still has its record
/// will never be whole again, and a reader must not wait for that.
async fn why_a_chunk_is_missing(
    background: &Background,
    name: &str,
    object: &Record,
) -> JournalError {
    match background.request(|session| session.record(Key::Object(name.to_owned()))).await {
        Ok(Some(now)) if now.upload == object.upload => {
            JournalError::Damaged(format!("object {name:?} in the database lacks a part"))
        }
        Ok(_) => unavailable(format!("object {name:?} was deleted while it was read")),
        Err(failure) => failure.into_journal(),
    }
}

/// See [`Objects::list`](crate::Objects::list).
pub(super) async fn list(background: &Background) -> Result<Vec<Object>, JournalError> {
    let records = background.request(|session| session.records(RecordKind::Object));
    let records = records.map_err(Failure::into_journal).await?;
    let mut objects = Vec::with_capacity(records.len());
    for record in records {
        if let (Key::Object(name), Note::Object { size, .. }) = (record.key, record.note) {
            objects.push(Object { name, size });
        }
    }
    objects.sort_unstable_by(|one, other| one.name.cmp(&other.name));
    Ok(objects)
}

/// See [`Objects::delete`](crate::Objects::delete).
pub(super) async fn delete(background: &Background, name: String) -> Result<(), JournalError> {
    let deleted = async {
        let found = background.request(|session| session.record(Key::Object(name.clone()))).await?;
        let Some(Record { upload, note: Note::Object { chunks, .. }, .. }) = found else {
            return Ok(());
        };

        // The steps of `put` in reverse. The upload record lets a sweep find the chunks if this is
        // interrupted, and the object becomes invisible before it loses its first chunk. A
        // concurrent sweep that still sees the object deletes that record, though. An interruption
        // then leaks the chunks, which costs only space.
        let record = upload_record(upload, CLAIMED, None);
        background.request(|session| session.create_record(record.clone())).await?;
        background.request(|session| session.delete_record(Key::Object(name.clone()))).await?;
        background.delete_chunks(Owner::Upload(upload), chunks).await?;
        background.request(|session| session.delete_record(Key::Upload(upload))).await
    };
    deleted.await.map_err(Failure::into_journal)
}
