//! The compressed form of an entry: `0xe5 0x04`, and then the whole entry as `compression` encodes
//! it. The formats 2 and 3 are those of encrypted entries, which may hold either form.

use bytes::Bytes;
use compression::Compression;

use crate::codec::DecodeError;
use crate::command::Entry;

const START: [u8; 2] = [0xe5, 0x04];
/// No journal takes a longer entry.
const MAX_ENTRY: usize = 64 << 20;

impl Entry {
    /// The form in which an encoded entry is stored: the compressed one, if that is shorter. Only
    /// members of [`Level::COMPRESSION`](crate::Level::COMPRESSION) can read that.
    #[must_use]
    pub fn compress(encoded: &Bytes, compression: Compression) -> Bytes {
        if compression == Compression::None || encoded.len() > MAX_ENTRY {
            return encoded.clone();
        }
        let compressed = [&START[..], &compression.encode(encoded)].concat();
        if compressed.len() < encoded.len() { compressed.into() } else { encoded.clone() }
    }

    /// Reverses [`Entry::compress`].
    ///
    /// # Errors
    /// If `stored` is compressed and malformed.
    pub fn expand(stored: &Bytes) -> Result<Bytes, DecodeError> {
        if !stored.starts_with(&START) {
            return Ok(stored.clone());
        }
        let malformed =
            DecodeError::Damaged { what: "a malformed compressed entry", offset: START.len() };
        compression::decode(&stored.slice(START.len()..), MAX_ENTRY).map_err(|_| malformed)
    }

    /// The length of the result of [`Entry::expand`], which is the measure of an entry's work.
    #[must_use]
    pub fn expanded_len(stored: &[u8]) -> usize {
        stored.strip_prefix(&START).and_then(compression::content_length).unwrap_or(stored.len())
    }
}
