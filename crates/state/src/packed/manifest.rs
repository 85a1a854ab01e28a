//! The manifest of a packed checkpoint. In the notation of entries:
//!
//! ```text
//! 8        MRDNMAN1
//! string   the blocks of a full checkpoint that come before its records
//! u        count of packs, in the order of their records, and for each:
//!            string name, u stored bytes, u offset of its keys,
//!            u size of all its records, u size of the live ones, string their revisions
//! byte     1 if the trailer has the HashKV, and 0 if it has 0 in its place
//! string   the block with the trailer
//! ```

use bytes::{BufMut, Bytes};

use super::revisions::Revisions;
use crate::codec::{DecodeError, Reader, put_string, put_unsigned};
use crate::mvcc::KvRef;

const MAGIC: &[u8; 8] = b"MRDNMAN1";
/// About the memory that a record takes beside its key and value.
const RECORD_OVERHEAD: u64 = 32;

/// A checkpoint without its records. Its head, the live records of its packs and its trailer are a
/// full checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackedCheckpoint {
    /// The blocks before the records.
    pub head: Bytes,
    /// In the order of their records.
    pub packs: Vec<Pack>,
    /// False if the writer has left the keys out of the digest, to spare reading all values. Such a
    /// checkpoint is loaded from the keys of its packs.
    pub has_digest: bool,
    /// The last block.
    pub trailer: Bytes,
}

/// A pack, as one checkpoint uses it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pack {
    /// Where it is stored.
    pub place: PackPlace,
    /// The size of all its records.
    pub(super) size: u64,
    /// The size of those that are `live`.
    pub(super) live_size: u64,
    pub(super) live: Revisions,
}

/// The object that holds a pack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackPlace {
    /// The name, which no other content ever gets.
    pub name: String,
    /// The stored size.
    pub bytes: u64,
    /// The offset at which the records end and the keys begin, if it has any.
    pub keys_at: u64,
}

/// What a record counts in the sizes of packs.
pub(super) fn size_of(kv: &KvRef<'_>) -> u64 {
    RECORD_OVERHEAD + (kv.key.len() + kv.value.len()) as u64
}

impl PackedCheckpoint {
    /// True if `bytes` begin like a manifest.
    #[must_use]
    pub fn is_manifest(bytes: &[u8]) -> bool {
        bytes.starts_with(MAGIC)
    }

    /// The size of the state before compression.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.head.len() as u64 + self.packs.iter().map(|pack| pack.live_size).sum::<u64>()
    }

    /// The manifest.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        put_string(&mut out, &self.head);
        put_unsigned(&mut out, self.packs.len() as u64);
        for Pack { place, size, live_size, live } in &self.packs {
            put_string(&mut out, place.name.as_bytes());
            for number in [place.bytes, place.keys_at, *size, *live_size] {
                put_unsigned(&mut out, number);
            }
            put_string(&mut out, &live.encoded);
        }
        out.put_u8(self.has_digest.into());
        put_string(&mut out, &self.trailer);
        out
    }

    /// Reads a manifest.
    ///
    /// # Errors
    /// If it is malformed. The head and the trailer are checked when they are loaded.
    pub fn decode(manifest: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(manifest);
        for expected in MAGIC {
            if reader.byte()? != *expected {
                return reader.damaged("not a manifest");
            }
        }

        let head = reader.string()?;
        let packs = reader.list(|reader| {
            let name = reader.name()?.to_string();
            let place = PackPlace { name, bytes: reader.unsigned()?, keys_at: reader.unsigned()? };
            let size = reader.unsigned32()?.into();
            let live_size = reader.unsigned32()?.into();
            Ok(Pack { place, size, live_size, live: Revisions::decode(reader)? })
        })?;
        let packed = Self { head, packs, has_digest: reader.flag()?, trailer: reader.string()? };

        if !packed.packs.is_sorted_by(|one, next| one.live.last < next.live.first) {
            return reader.damaged("packs out of order");
        }
        if reader.remaining() != 0 {
            return reader.damaged("bytes after the end");
        }
        Ok(packed)
    }
}
