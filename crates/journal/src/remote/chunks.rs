//! Bodies that are too long for a slot: stored in chunks first, the slot then holds a [`Pointer`]
//! to them.
//!
//! Chunks are named by the slot *and* the nonce of their append. Members that compete for a slot
//! therefore never overwrite each other's chunks, and a retry writes the same bytes again.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures::stream::{self, StreamExt, TryStreamExt};

use super::MAX_BODY;
use super::backend::{Content, Owner, Stored};
use super::background::Background;
use super::failure::Failure;
use crate::{JournalError, Nonce, Slot};

/// Concurrent chunk requests per body.
const AT_ONCE: usize = 4;

/// The content of the slot of a chunked body: 16 bytes, little-endian.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pointer {
    /// Bytes of the body.
    pub length: usize,
    /// Its CRC-32C.
    pub checksum: u32,
    /// Bytes in each chunk but the last.
    pub chunk: usize,
}

impl Pointer {
    fn to(body: &[u8], chunk: usize) -> Self {
        Self { length: body.len(), checksum: crc32c::crc32c(body), chunk }
    }

    fn encode(self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(16);
        bytes.put_u64_le(self.length as u64);
        bytes.put_u32_le(self.checksum);
        bytes.put_u32_le(self.chunk as u32);
        bytes.freeze()
    }

    fn decode(mut bytes: &[u8]) -> Option<Self> {
        if bytes.len() != 16 {
            return None;
        }
        let length = usize::try_from(bytes.get_u64_le()).ok()?;
        let checksum = bytes.get_u32_le();
        let chunk = bytes.get_u32_le() as usize;
        (length <= MAX_BODY && chunk > 0).then_some(Self { length, checksum, chunk })
    }

    fn chunks(self) -> u64 {
        self.length.div_ceil(self.chunk) as u64
    }
}

impl Stored {
    /// Bytes of the entry's body, wherever they are stored. 0 for the log's end.
    #[must_use]
    pub fn length(&self) -> usize {
        match self.content {
            Content::Body => self.bytes.len(),
            Content::Chunks => Pointer::decode(&self.bytes).map_or(0, |pointer| pointer.length),
            Content::End => 0,
        }
    }
}

/// Stores the chunks of a long body and returns the entry to append afterwards.
pub(super) async fn store_body(
    background: &Background,
    slot: Slot,
    nonce: Nonce,
    body: Bytes,
) -> Result<Stored, Failure> {
    let pointer = Pointer::to(&body, background.log.limits.chunk);
    let owner = Owner::Entry(slot, nonce);
    stream::iter(0..pointer.chunks())
        .map(|number| {
            let from = number as usize * pointer.chunk;
            let bytes = body.slice(from..body.len().min(from + pointer.chunk));
            // An existing chunk comes from a retry of the same append and has the same bytes.
            background.transfer(move |session| session.put_chunk(owner, number, bytes.clone()))
        })
        .buffer_unordered(AT_ONCE)
        .try_for_each(|()| async { Ok(()) })
        .await?;
    Ok(Stored { slot, nonce, content: Content::Chunks, bytes: pointer.encode() })
}

/// The body of an entry.
pub(super) async fn read_body(
    background: &Background,
    entry: Stored,
) -> Result<Bytes, JournalError> {
    if entry.content != Content::Chunks {
        return Ok(entry.bytes);
    }

    let damaged = |what: &str| {
        let slot = entry.slot;
        JournalError::Damaged(format!("slot {slot} in the database {what}; restore the database"))
    };
    let pointer = Pointer::decode(&entry.bytes);
    let pointer = pointer.ok_or_else(|| damaged("does not say where its body is"))?;

    let owner = Owner::Entry(entry.slot, entry.nonce);
    let chunk = |number| background.transfer(move |session| session.chunk(owner, number));
    let mut chunks = stream::iter((0..pointer.chunks()).map(chunk)).buffered(AT_ONCE);
    let mut body = BytesMut::with_capacity(pointer.length);
    while let Some(chunk) = chunks.try_next().await.map_err(Failure::into_journal)? {
        body.extend_from_slice(&chunk.ok_or_else(|| damaged("misses a chunk of its body"))?);
    }

    if body.len() != pointer.length || crc32c::crc32c(&body) != pointer.checksum {
        return Err(damaged("has another body than its checksum says"));
    }
    Ok(body.freeze())
}

/// Deletes the chunks of an append that has lost its slot to another entry.
pub(super) async fn delete_body(background: &Background, entry: &Stored) {
    let Some(pointer) = Pointer::decode(&entry.bytes) else { return };
    let owner = Owner::Entry(entry.slot, entry.nonce);
    if let Err(failure) = background.delete_chunks(owner, pointer.chunks()).await {
        tracing::debug!(slot = entry.slot.0, error = %failure, "chunks are left for the next trim");
    }
}
