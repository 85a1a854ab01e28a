//! The primitives that a database gives to the shared client: one request each, where the database
//! can do that.
//!
//! [`Session`] is for databases that create a slot only if the entry before it is the expected one,
//! as an SQL statement can. Databases that create single items and nothing else implement
//! [`Items`](super::items::Items).

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, pending, ready};

use super::failure::Failure;
use super::known::EntryId;
use super::retry::{Retry, TimeoutRange};
use crate::{JournalError, Nonce, Slot, Successor, Writers};

/// The response to a request that has already been sent.
pub type Response<T> = BoxFuture<'static, Result<T, Failure>>;

/// A database that keeps logs.
pub trait Backend: Send + Sync + 'static {
    /// Opens a session with the server or region that takes writes now.
    fn connect(&self, role: Role) -> BoxFuture<'_, Result<Arc<dyn Session>, Failure>>;

    /// The limits and timeouts of this backend.
    fn limits(&self) -> Limits;

    /// The last known round trip to the database; 0 if there is none.
    fn distance(&self) -> Duration {
        Duration::ZERO
    }

    /// Notes that the server has contradicted a known entry. The next session for reads must lead
    /// to the server that takes writes now, even if this one claims to.
    fn doubt_server(&self) {}

    /// Completes when the backend learns that another server has taken over the writes. An attempt
    /// to connect that began before, and the pause after a failed one, are then cut short.
    fn failover(&self) -> BoxFuture<'_, ()> {
        pending().boxed()
    }

    /// True if the backend itself ends a request that makes no progress. Chunks then have no time
    /// limit and large entries a longer one, so that they arrive over a slow link.
    fn detects_stalls(&self) -> bool {
        false
    }

    /// Waits until a deletion may send its next request without starving appends.
    fn background_turn(&self) -> BoxFuture<'_, ()> {
        ready(()).boxed()
    }

    /// The same for an upload.
    fn upload_turn(&self) -> BoxFuture<'_, ()> {
        self.background_turn()
    }

    /// See [`Journal::serve`](crate::Journal::serve).
    fn serve(&self, _writers: Writers) {}

    /// See [`Journal::hurry`](crate::Journal::hurry).
    fn hurry(&self, _is_awaited: bool) {}

    /// See [`Journal::gathers_for`](crate::Journal::gathers_for).
    fn gathers_for(&self) -> Option<Duration> {
        None
    }

    /// True for one of many logs of a process, which may be open only for seconds at a time.
    fn removes_on_demand(&self) -> bool {
        false
    }

    /// False if no trimmed data is waiting to be deleted, so that the periodic removal may pause
    /// until this client's next trim.
    fn may_have_trimmed_data(&self) -> bool {
        true
    }
}

/// The purpose of a session. Each role has its own, so that none blocks another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Creating slots.
    Append,
    /// Reading slots and the state of the log.
    Read,
    /// Chunks, objects and trims.
    Background,
}

/// The sizes and times that differ between backends. The client reads them once, when it opens.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The exclusive upper bound of slot numbers.
    pub slots: u64,
    /// The maximum size of a body stored in its slot; longer ones are stored in chunks.
    pub inline: usize,
    /// Bytes of a chunk.
    pub chunk: usize,
    /// Concurrent chunk uploads per object.
    pub uploads: usize,
    /// The most chunks of an object that are read ahead.
    pub downloads: usize,
    /// Appends in flight. More than one only if the session creates slots in request order.
    pub appends: usize,
    /// The initial timeout of an append.
    pub append_within: Duration,
    /// True if a [`ReadBatch`] sees the log at one instant, at the cost of a barrier. All waiting
    /// reads then share one; otherwise each read is its own request.
    pub one_instant: bool,
    /// The minimum interval between two shared [`ReadBatch`]s.
    pub batch_interval: Duration,
    /// The timeout of a [`ReadBatch`].
    pub batch_timeout: TimeoutRange,
    /// A hint for the operator, appended as a question to the error of a batch that timed out.
    pub batch_advice: &'static str,
    /// The timeouts of background requests.
    pub retry: Retry,
    /// The interval of [`Session::remove`], if trimmed slots cannot be deleted immediately.
    pub remove_every: Option<Duration>,
}

/// The kind of data in a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    /// An entry's body.
    Body,
    /// A [`Pointer`](super::chunks::Pointer) to the chunks of a long body.
    Chunks,
    /// The end of the log: the address of its successor. The slot counts as free.
    End,
}

/// A slot as the database stores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// Its number.
    pub slot: Slot,
    /// The nonce of the append that created it.
    pub nonce: Nonce,
    /// The meaning of `bytes`.
    pub content: Content,
    /// The stored bytes.
    pub bytes: Bytes,
}

/// How [`Session::append`] ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Created {
    /// The slot holds the entry, and is durable.
    New,
    /// The response does not settle the append, so the client reads the slot. Usually nothing was
    /// created: the slot is taken, perhaps by an earlier attempt of the same append, or trimmed, or
    /// the entry before it is not the expected one. A backend also says this if it did create the
    /// slot but cannot rule out that it has been trimmed.
    Nothing,
}

/// The entries that the log must hold for an append to create its slot. They chain the new entry to
/// the history that its member knows; see `known.rs`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Expected {
    /// The entry in the slot before the new one; slot 0 for the first entry of a log. It has no
    /// nonce if it was trimmed.
    pub predecessor: EntryId,
    /// An older entry that the member relies on, or slot 0. Only a backend that cannot check and
    /// create in one request needs it.
    pub older: EntryId,
}

/// A request for consecutive entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadRange {
    /// The first slot.
    pub from: Slot,
    /// The approximate limit of the bodies' total size, in bytes.
    pub limit: usize,
}

/// What an occupied slot holds, without its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Occupant {
    /// The nonce of the append that created the slot.
    pub nonce: Nonce,
    /// Callers only tell [`Content::End`] from the rest, so any entry may be reported as a body.
    pub content: Content,
}

/// A known entry, and what the database holds in its slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownSlot {
    /// The entry as the client knows it.
    pub known: EntryId,
    /// The nonce in that slot; `None` if the slot is free.
    pub stored: Option<Nonce>,
}

/// A batch of reads for [`Session::read_batch`].
#[derive(Clone, Debug, Default)]
pub struct ReadBatch {
    /// Ranges of entries.
    pub reads: Vec<ReadRange>,
    /// Slots of which only the [`Occupant`] is needed.
    pub slots: Vec<Slot>,
    /// Requests a linearizable tail.
    pub tail: bool,
    /// Entries that the member relies on, the older one first.
    pub known: Vec<EntryId>,
}

/// The result of a [`ReadBatch`]. It is at least as new as the database at one instant after the
/// request.
#[derive(Clone, Debug)]
pub struct BatchResult {
    /// The log as a whole. The tail may lag if it was not asked for.
    pub state: State,
    /// For each read, its entries in order or the damage found. The client checks for gaps.
    pub reads: Vec<Result<Vec<Stored>, JournalError>>,
    /// For each requested slot, its occupant if it has one.
    pub slots: Vec<Option<Occupant>>,
    /// The slots of the known entries. They must be read *after* `reads` and `slots`: otherwise a
    /// loss in between would let entries of the new history pass.
    ///
    /// A trimmed entry may be omitted. So may the older entry, if [`Session::append`] checks its
    /// predecessor and creates the slot in one step, or if the reads found nothing.
    pub known: Vec<KnownSlot>,
}

/// The bounds of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// The first slot that can be read.
    pub first: Slot,
    /// The first free slot.
    pub tail: Slot,
    /// The successor, if the log is sealed.
    pub successor: Option<Successor>,
}

/// The owner of a set of chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// A long body, by the slot and the nonce of its append.
    Entry(Slot, Nonce),
    /// An object, by its upload.
    Upload(Nonce),
}

/// The name of a [`Record`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Key {
    /// The name of an object.
    Object(String),
    /// An upload that is in progress or whose chunks are being deleted.
    Upload(Nonce),
}

/// The two kinds of [`Record`], which are listed separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordKind {
    /// Records with a [`Key::Object`].
    Object,
    /// Records with a [`Key::Upload`].
    Upload,
}

/// The metadata of an object or an upload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Its name.
    pub key: Key,
    /// The upload that the chunks belong to.
    pub upload: Nonce,
    /// The fields that depend on the kind of record.
    pub note: Note,
    /// The version for a conditional replace, if the record was read from the database.
    pub version: Option<String>,
}

/// See [`Record`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Note {
    /// A complete object.
    Object {
        /// Bytes.
        size: u64,
        /// Chunks.
        chunks: u64,
        /// CRC-32C of all bytes, where the database has a place for it.
        checksum: Option<u32>,
    },
    /// An upload.
    Upload {
        /// The Unix time of its last activity, or 0 while its chunks are being deleted.
        touched: u64,
    },
}

/// One connection to a database. Its requests may overlap; it repeats none whose outcome is
/// unknown.
pub trait Session: Send + Sync + 'static {
    /// Returns false once the session is unusable, for example after an ambiguous response.
    fn is_open(&self) -> bool;

    /// Creates a slot if it is free and the log holds the `expected` entries. A backend that cannot
    /// check and create in one request reads them before or after it.
    ///
    /// The caller applies a timeout. Requests take effect in the order of the calls.
    fn append(&self, entry: Stored, expected: Expected) -> Response<Created>;

    /// Reads entries and the state of the log. The caller applies a timeout.
    ///
    /// After [`Failure::Busy`] without a pause, the caller sends the batch once more, over a new
    /// session if this one has closed. That is for a failover which the backend has found.
    fn read_batch(&self, batch: ReadBatch) -> Response<BatchResult>;

    /// Times one round trip to where appends are decided. The session has no batch in flight, and a
    /// batch that follows this call must not add to the time. The caller applies a timeout.
    fn ping(&self) -> Response<Duration>;

    /// Durably records that the log begins at `first`, and deletes nothing. Does nothing if the log
    /// ends before that slot, as it may after a loss.
    fn trim(&self, first: Slot) -> Response<()>;

    /// Creates `slot` without a body and without a predecessor, unless it exists, and records that
    /// the log begins after it.
    fn skip_past(&self, slot: Slot, nonce: Nonce) -> Response<()>;

    /// Deletes some trimmed data, within a time limit of its own. Returns true if more can be
    /// deleted now.
    fn remove(&self) -> Response<bool>;

    /// Stores a chunk. Idempotent: an existing chunk has the same bytes.
    fn put_chunk(&self, owner: Owner, number: u64, bytes: Bytes) -> Response<()>;

    /// Reads a chunk.
    fn chunk(&self, owner: Owner, number: u64) -> Response<Option<Bytes>>;

    /// Deletes the chunks with these numbers, ignoring missing ones.
    fn delete_chunks(&self, owner: Owner, numbers: Range<u64>) -> Response<()>;

    /// The lowest number of an upload's chunks, if there are any.
    fn lowest_chunk(&self, upload: Nonce) -> Response<Option<u64>>;

    /// Creates a record whose name is free; false if it is taken.
    fn create_record(&self, record: Record) -> Response<bool>;

    /// Reads a record.
    fn record(&self, key: Key) -> Response<Option<Record>>;

    /// The records of all objects, or of all uploads.
    fn records(&self, kind: RecordKind) -> Response<Vec<Record>>;

    /// Replaces a record that is still of this version; false if it is not.
    fn replace_record(&self, record: Record) -> Response<bool>;

    /// Deletes a record. Succeeds if it does not exist.
    fn delete_record(&self, key: Key) -> Response<()>;

    /// Waits until everything that was created through this session is durable.
    fn sync(&self) -> Response<()> {
        ready(Ok(())).boxed()
    }
}
