//! The contract that every journal backend implements: when an entry is durable, and what a caller
//! may assume.

use std::time::Duration;

pub use basics::Slot;
use bytes::Bytes;
use futures::future::BoxFuture;

/// Identifies an append across retries: an append that finds its own nonce in the slot is
/// committed. The caller chooses it at random and never reuses it for another entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Nonce(pub u128);

/// The content of a slot. Opaque to the journal.
pub type Body = Bytes;

/// An entry as read from the journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The slot that holds the entry.
    pub slot: Slot,
    /// The nonce of the append that wrote it.
    pub nonce: Nonce,
    /// The bytes that were appended.
    pub body: Body,
}

/// The outcome of an append. A caller must not treat an unknown outcome as a failure.
#[derive(Debug)]
pub enum Append {
    /// The entry is durable in the slot and will never change.
    Committed,
    /// The slot holds another entry. Read and apply it, then try the next slot.
    Lost,
    /// The entry may have been written, may be written later, or never. Retry with the *same* slot,
    /// nonce and body until it is committed or lost; an empty slot proves nothing. After
    /// [`JournalError::Failed`] no retry can tell.
    Unknown(JournalError),
    /// The backend knows that the entry was not written and cannot be written later, for example
    /// because the disk is full or the journal is sealed. The slot is unchanged.
    Refused(JournalError),
}

/// The address of the journal that continues the log after [`Journal::seal`], in the notation of
/// that journal's backend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Successor(pub String);

/// The error of a journal operation. There is one variant for each way in which callers react.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JournalError {
    /// There is no space for the entry. Nothing was written, and reads still work.
    #[error("journal full: {0}")]
    Full(String),
    /// The log is sealed and continues at the successor.
    #[error("journal sealed, continues at {}", .0.0)]
    Sealed(Successor),
    /// [`Journal::trim`] has removed the slot.
    #[error("journal trimmed, begins at slot {first}")]
    Trimmed {
        /// The first slot that can still be read.
        first: Slot,
    },
    /// Stored data is corrupt; it is never repaired silently. The text has the location and the
    /// remedy.
    #[error("journal damaged: {0}")]
    Damaged(String),
    /// The database has lost or replaced an entry that it had acknowledged or returned to this
    /// client. The error is permanent for this client, whose member must stop serving.
    #[error("the journal has lost entries: {0}")]
    Diverged(String),
    /// The journal is locked by another process, or belongs to another cluster or version. The text
    /// has the owner and the remedy.
    #[error("{0}")]
    Occupied(String),
    /// The entry needs an encryption key that is not available. The text names the key and the
    /// remedy.
    #[error("{0}")]
    Encrypted(String),
    /// A write or sync of the journal's disk failed, so its content is unknown. The error is
    /// permanent: the member must stop, and only opening the journal again shows what was stored.
    #[error("the journal's disk failed: {0}")]
    Failed(String),
    /// Any other failure of the backend. The text is meant for the log.
    #[error("journal unavailable: {0}")]
    Unavailable(String),
}

/// The releases that may still append to a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writers {
    /// Any release.
    Any,
    /// Only those that heed the head of a partition (`remote/items/head.rs`).
    HeedingHeads,
}

/// Write-once slots of opaque bytes, in one gap-free sequence from slot 1.
///
/// Dropping the future of an [`append`](Journal::append) does not cancel it: its outcome is then
/// unknown. All methods may be called from any thread. Appends may overlap: slot n+1 may be
/// appended while n is in flight, and no reader sees n+1 before n.
pub trait Journal: Send + Sync + 'static {
    /// Creates `slot` with `body` if it is absent.
    ///
    /// The append is committed only when this slot and all earlier ones are durable. A retry that
    /// finds its own nonce in the slot is committed, not lost.
    ///
    /// An append beyond the first free slot waits for its predecessor without a time limit. If the
    /// predecessor is refused, it is refused too or keeps waiting. An append to a trimmed slot
    /// whose nonce is no longer known always returns [`Append::Unknown`] with
    /// [`JournalError::Trimmed`].
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append>;

    /// Reads consecutive entries starting at `from`, up to about `limit` bytes of bodies. Returns
    /// at least one if `from` is occupied and none if it is free. May lag behind
    /// [`tail`](Journal::tail), which is safe because a slot never changes.
    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>>;

    /// Records an entry that the member has applied without this client: one received from another
    /// member, or applied before a restart. `nonce` is `None` if it is not known.
    ///
    /// The client then treats the entry as if it had read or appended it: the other methods fail
    /// with [`JournalError::Diverged`] once they find that the journal has lost it, and an append
    /// only ever follows an entry that the client knows.
    fn remember(&self, slot: Slot, nonce: Option<Nonce>);

    /// Returns the first free slot. Linearizable: every append acknowledged before the call has a
    /// lower slot.
    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>>;

    /// Measures one round trip to where appends are decided now. Members compare these times to
    /// find out who should lead, so a backend should leave out all that is not distance: queues,
    /// new connections, and waits for the disk or for replicas.
    fn ping(&self) -> BoxFuture<'_, Result<Duration, JournalError>> {
        Box::pin(async {
            let began = tokio::time::Instant::now();
            self.tail().await.map(|_| began.elapsed())
        })
    }

    /// Removes the slots below `before`, which a durable checkpoint must cover. A backend may keep
    /// more than requested, and an error only delays freeing the space. Never moves the tail.
    /// Reading a removed slot fails with [`JournalError::Trimmed`].
    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>>;

    /// Makes the next append begin a new segment, so that a trim can remove all earlier entries.
    /// Only backends that trim whole segments need this. Best effort: without space for a new
    /// segment, the log continues in the current one.
    fn start_segment(&self) {}

    /// Says that a member serves from this journal now, and which releases may write to it. Until
    /// then, a backend assumes any release, and that somebody waits for its uploads.
    fn serve(&self, _writers: Writers) {}

    /// Says whether somebody waits for the uploads and deletions of a journal that is served.
    fn hurry(&self, _is_awaited: bool) {}

    /// For how long writes should gather unless the user says otherwise, if each append has a
    /// price.
    fn gathers_for(&self) -> Option<Duration> {
        None
    }

    /// Durably ends the log, records its successor and returns the tail. Idempotent for the same
    /// successor; fails with [`JournalError::Sealed`] for another. Later appends beyond the end are
    /// refused with [`JournalError::Sealed`]; reads still work.
    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>>;

    /// Returns the successor if the log is sealed.
    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>>;

    /// The tail, and the successor if the log was sealed before the call. A remote backend answers
    /// both with one request.
    fn end(&self) -> BoxFuture<'_, Result<(Slot, Option<Successor>), JournalError>> {
        // In this order, the tail of a sealed log is its last one.
        Box::pin(async {
            let successor = self.successor().await?;
            Ok((self.tail().await?, successor))
        })
    }

    /// Makes the log begin at `first`, which must be after its tail, as if all earlier slots had
    /// been filled and trimmed. That prepares it to continue another log, so no member may use it
    /// yet. Other clients must be opened anew, because they may remember for a while where the log
    /// began. A file journal is created with its first slot instead.
    fn begin_at(&self, first: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        let why = format!("this kind of journal cannot skip to slot {first}");
        Box::pin(async { Err(JournalError::Unavailable(why)) })
    }
}
