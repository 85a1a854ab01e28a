//! Compresses entries, packs and archive objects with Zstandard, before they are encrypted.
//!
//! Each is compressed by itself, so nothing of one store shapes the bytes of another. The result
//! begins with a byte for its method, which is all that a reader needs to know:
//!
//! ```text
//! 0   the bytes as they are
//! 1   one Zstandard frame that states its size, with the raw dictionary of `dictionary`
//! ```

mod dictionary;

use std::cell::RefCell;

use bytes::Bytes;
use zstd_safe::{CCtx, DCtx};

use self::dictionary::DICTIONARY;

const PLAIN: u8 = 0;
const ZSTD: u8 = 1;

/// The fastest of the regular levels, because a leader compresses on the way of each write.
const LEVEL: i32 = 1;
/// The shortest block of a frame has four bytes, and none stands for more than 128 KiB (RFC 8878).
const MAX_RATIO: u64 = 32 << 10;

thread_local! {
    // Setting up a context costs more than a small entry does. It keeps nothing of its last input
    // that could affect the next.
    static COMPRESSOR: RefCell<CCtx<'static>> = RefCell::new(CCtx::create());
    static DECOMPRESSOR: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
}

/// How new data is written. Readers take both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compression {
    /// Compressed, unless that makes it no smaller.
    #[default]
    Zstd,
    /// As it is.
    None,
}

/// The reason why stored bytes cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("its compressed content is malformed")]
pub struct Malformed;

impl Compression {
    /// The bytes to store for `content`. They are at most one more.
    #[must_use]
    pub fn encode(self, content: &[u8]) -> Vec<u8> {
        let frame = if self == Self::Zstd { compress(content) } else { None };
        match frame {
            Some(frame) => [&[ZSTD], &frame[..]].concat(),
            None => [&[PLAIN], content].concat(),
        }
    }
}

/// `None` if the frame would be longer than the content.
fn compress(content: &[u8]) -> Option<Vec<u8>> {
    let mut frame = Vec::with_capacity(content.len());
    let written = COMPRESSOR
        .with_borrow_mut(|it| it.compress_using_dict(&mut frame, content, DICTIONARY, LEVEL));
    written.is_ok_and(|length| length < content.len()).then_some(frame)
}

/// Reverses [`Compression::encode`].
///
/// # Errors
/// If `stored` is malformed, or its content is longer than `limit`.
pub fn decode(stored: &Bytes, limit: usize) -> Result<Bytes, Malformed> {
    let length = content_length(stored).filter(|length| *length <= limit).ok_or(Malformed)?;
    if stored[0] == PLAIN {
        return Ok(stored.slice(1..));
    }

    let mut content = Vec::with_capacity(length);
    let written = DECOMPRESSOR
        .with_borrow_mut(|it| it.decompress_using_dict(&mut content, &stored[1..], DICTIONARY));
    if written == Ok(length) { Ok(content.into()) } else { Err(Malformed) }
}

/// The length of the content, without decoding it; `None` if `stored` is malformed.
#[must_use]
pub fn content_length(stored: &[u8]) -> Option<usize> {
    match stored.split_first()? {
        (&PLAIN, content) => Some(content.len()),
        (&ZSTD, frame) => {
            let length = zstd_safe::get_frame_content_size(frame).ok()??;
            usize::try_from(length).ok().filter(|_| length / MAX_RATIO <= frame.len() as u64)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_encoded_decodes_and_is_at_most_one_byte_longer() {
        let contents =
            [Vec::new(), vec![7], (0..=255).collect(), b"lease".repeat(999), vec![0; 8 << 20]];
        for content in contents {
            for compression in [Compression::Zstd, Compression::None] {
                let stored = Bytes::from(compression.encode(&content));
                assert!(stored.len() <= content.len() + 1);
                assert_eq!(content_length(&stored), Some(content.len()));
                assert_eq!(decode(&stored, content.len()), Ok(content.clone().into()));
            }
        }
    }

    #[test]
    fn only_zstd_compresses() {
        let content = b"lease".repeat(999);
        assert!(Compression::Zstd.encode(&content).len() < 50);
        assert_eq!(Compression::None.encode(&content)[1..], content);
    }

    /// A host compresses the entries of all its accounts on the same threads.
    #[test]
    fn what_a_thread_has_compressed_does_not_shape_its_next_result() {
        let secret: Vec<u8> =
            (0..200_u32).flat_map(|n| crc32c::crc32c(&n.to_be_bytes()).to_be_bytes()).collect();
        let guess = secret.repeat(2);
        let alone = std::thread::scope(|it| it.spawn(|| Compression::Zstd.encode(&guess)).join());

        assert_eq!(Compression::Zstd.encode(&secret.repeat(3))[0], ZSTD);
        assert_eq!(Compression::Zstd.encode(&guess), alone.unwrap());
    }

    #[test]
    fn the_dictionary_is_the_one_that_stored_data_needs() {
        assert_eq!((DICTIONARY.len(), crc32c::crc32c(DICTIONARY)), (1878, 3_430_464_653));
    }

    #[test]
    fn a_content_beyond_the_limit_or_a_frame_that_is_cut_off_is_refused() {
        let stored = Bytes::from(Compression::Zstd.encode(&[0; 1000]));
        assert_eq!(decode(&stored, 999), Err(Malformed));
        for length in 0..stored.len() {
            assert_eq!(decode(&stored.slice(..length), 1000), Err(Malformed));
        }
    }
}
