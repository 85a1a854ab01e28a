//! The blocks of a checkpoint: kind, length, checksum, payload.
//!
//! ```text
//! byte   size
//! 0      1      kind: 1 header, 2 leases, 3 records, 4 trailer, 5 users and roles, 16 cluster,
//!               17 files, 18 segment, 19 index, 20 import
//! 1      4      length of the payload, little-endian, at most 1 GiB
//! 5      4      CRC-32C of bytes 0..5 and the payload, little-endian
//! 9      …      payload
//! ```

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::codec::DecodeError;

/// The length of kind, length and checksum.
pub(crate) const HEAD: usize = 9;
/// No block is longer. A greater length is damage, so a reader does not wait for more bytes.
const LONGEST: usize = 1 << 30;

/// The content of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BlockKind {
    Header = 1,
    Leases = 2,
    Records = 3,
    Trailer = 4,
    Auth = 5,
    Cluster = 16,
    Files = 17,
    Segment = 18,
    Index = 19,
    Import = 20,
}

impl BlockKind {
    /// In the order of the blocks.
    const ALL: [Self; 10] = [
        Self::Header,
        Self::Auth,
        Self::Cluster,
        Self::Import,
        Self::Leases,
        Self::Records,
        Self::Files,
        Self::Segment,
        Self::Index,
        Self::Trailer,
    ];

    /// True if a block may follow another one.
    pub(crate) fn may_follow(self, before: Self) -> bool {
        let place = |kind| Self::ALL.into_iter().position(|one| one == kind);
        let repeats = matches!(self, Self::Leases | Self::Records | Self::Segment | Self::Index);
        place(self) > place(before) || (repeats && self == before)
    }

    fn of(byte: u8, offset: usize) -> Result<Self, DecodeError> {
        let known = Self::ALL.into_iter().find(|kind| *kind as u8 == byte);
        known.ok_or(DecodeError::Damaged { what: "an unknown kind of block", offset })
    }
}

/// An empty block with room for its head.
pub(crate) fn begin(capacity: usize) -> BytesMut {
    let mut out = BytesMut::with_capacity(capacity + HEAD);
    out.put_bytes(0, HEAD);
    out
}

/// Fills in the head.
pub(crate) fn finish(mut out: BytesMut, kind: BlockKind) -> Bytes {
    let length = out.len() - HEAD;
    assert!(length <= LONGEST, "a block has at most 1 GiB");
    out[0] = kind as u8;
    out[1..5].copy_from_slice(&(length as u32).to_le_bytes());
    let sum = checksum(&out[..5], &out[HEAD..]);
    out[5..HEAD].copy_from_slice(&sum.to_le_bytes());
    out.freeze()
}

fn checksum(head: &[u8], payload: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(head), payload)
}

/// Checks the block at the start of `bytes` and returns its kind and length. `None` if it is not
/// complete yet. `offset` is its place in the checkpoint, for errors.
pub(crate) fn first(
    bytes: &[u8],
    offset: usize,
) -> Result<Option<(BlockKind, usize)>, DecodeError> {
    if bytes.len() < HEAD {
        return Ok(None);
    }
    let kind = BlockKind::of(bytes[0], offset)?;

    let length = (&bytes[1..5]).get_u32_le() as usize;
    if length > LONGEST {
        return Err(DecodeError::Damaged { what: "a block that is too long", offset });
    }
    if bytes.len() - HEAD < length {
        return Ok(None);
    }

    let (head, payload) = bytes[..HEAD + length].split_at(HEAD);
    if checksum(&head[..5], payload) != (&head[5..]).get_u32_le() {
        return Err(DecodeError::Damaged { what: "a block whose checksum does not match", offset });
    }
    Ok(Some((kind, HEAD + length)))
}
