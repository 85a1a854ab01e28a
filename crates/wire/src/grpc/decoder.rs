//! Splits the body of a request or response into gRPC messages.

use std::io::Read;

use bytes::{Buf, Bytes, BytesMut};
use flate2::read::GzDecoder;

use super::{Code, PREFIX, Status};

/// No input of deflate expands by more than this.
const MAX_DEFLATE_RATIO: usize = 1032;

/// What the five bytes before a message say.
struct Prefix {
    length: usize,
    is_compressed: bool,
}

/// An incremental decoder of gRPC frames. Buffers at most one message and the rest of the last
/// chunk.
#[derive(Debug)]
pub struct Decoder {
    chunk: Bytes,
    buffer: BytesMut,
    limit: usize,
    gzip: bool,
}

impl Decoder {
    /// Refuses messages over `limit` bytes. With `gzip` they may be compressed.
    #[must_use]
    #[inline]
    pub fn new(limit: usize, gzip: bool) -> Self {
        Self { chunk: Bytes::new(), buffer: BytesMut::new(), limit, gzip }
    }

    /// Adds input. Call it only after [`Decoder::message`] returned `None`.
    #[inline]
    pub fn push(&mut self, bytes: Bytes) {
        if self.buffer.is_empty() && self.chunk.is_empty() {
            self.chunk = bytes;
            return;
        }
        // The message spans chunks. Its length has been checked if the prefix is complete.
        self.buffer.extend_from_slice(&self.chunk);
        self.buffer.extend_from_slice(&bytes);
        self.chunk = Bytes::new();
    }

    /// The next message, if it is complete.
    ///
    /// # Errors
    /// grpc-go's errors for a message that is too large, corrupt, or compressed without an
    /// encoding.
    #[inline]
    pub fn message(&mut self) -> Result<Option<Bytes>, Status> {
        let Some(Prefix { length, is_compressed }) = self.prefix()? else { return Ok(None) };
        if self.buffered() < PREFIX + length {
            self.buffer.reserve((PREFIX + length).saturating_sub(self.buffer.len()));
            return Ok(None);
        }
        if !self.buffer.is_empty() {
            self.chunk = std::mem::take(&mut self.buffer).freeze();
        }
        self.chunk.advance(PREFIX);
        let message = self.chunk.split_to(length);
        if is_compressed {
            return decompressed(&message, self.limit).map(Some);
        }
        Ok(Some(message))
    }

    /// The memory that the next message will take, once its prefix is there.
    #[inline]
    pub fn next_size(&self) -> Result<Option<usize>, Status> {
        let Some(Prefix { length, is_compressed }) = self.prefix()? else { return Ok(None) };
        if !is_compressed {
            return Ok(Some(length));
        }

        // gzip ends with the size of its content (RFC 1952, 2.3.1).
        let content = match self.input().get(PREFIX..PREFIX + length) {
            Some([.., a, b, c, d]) => u32::from_le_bytes([*a, *b, *c, *d]) as usize,
            _ => length.saturating_mul(MAX_DEFLATE_RATIO),
        };
        Ok(Some(length + content.min(self.limit)))
    }

    /// The bytes that are there and not yet part of a returned message.
    #[inline]
    pub fn buffered(&self) -> usize {
        self.input().len()
    }

    #[inline]
    fn input(&self) -> &[u8] {
        if self.buffer.is_empty() { &self.chunk } else { &self.buffer }
    }

    #[inline]
    fn prefix(&self) -> Result<Option<Prefix>, Status> {
        let Some([flag, length @ ..]) = self.input().first_chunk::<PREFIX>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*length) as usize;
        Ok(Some(Prefix { length, is_compressed: self.is_compressed(*flag, length)? }))
    }

    /// Returns true if no partial message is buffered.
    #[must_use]
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.chunk.is_empty() && self.buffer.is_empty()
    }

    #[inline]
    fn is_compressed(&self, flag: u8, length: usize) -> Result<bool, Status> {
        if length > self.limit {
            let text =
                format!("grpc: received message larger than max ({length} vs. {})", self.limit);
            return Err(Status::too_large(text));
        }
        match flag {
            0 => Ok(false),
            1 if self.gzip => Ok(true),
            1 => Err(Status::fixed(
                Code::Internal,
                "grpc: compressed flag set with identity or empty encoding",
            )),
            other => Err(Status::new(
                Code::Internal,
                format!("grpc: received unexpected payload format {other}"),
            )),
        }
    }
}

/// Decompresses a message, and fails as soon as it exceeds `limit` bytes.
pub fn decompressed(message: &[u8], limit: usize) -> Result<Bytes, Status> {
    let mut out = Vec::new();
    let more = limit as u64 + 1;
    if let Err(error) = GzDecoder::new(message).take(more).read_to_end(&mut out) {
        let text = format!("grpc: failed to decompress the received message: {error}");
        return Err(Status::new(Code::Internal, text));
    }
    if out.len() > limit {
        let text = format!("grpc: received message after decompression larger than max {limit}");
        return Err(Status::too_large(text));
    }
    Ok(out.into())
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use proptest::prelude::*;

    use super::*;
    use crate::grpc::frame_with;

    fn framed(body: &[u8]) -> Bytes {
        frame_with(body.len(), |out| out.extend_from_slice(body))
    }

    fn decode(decoder: &mut Decoder, pieces: &[Bytes]) -> Vec<Bytes> {
        let mut messages = Vec::new();
        for piece in pieces {
            decoder.push(piece.clone());
            while let Some(message) = decoder.message().unwrap() {
                messages.push(message);
            }
        }
        messages
    }

    #[test]
    fn message_in_one_chunk_is_not_copied() {
        let whole = framed(b"hello");
        let mut decoder = Decoder::new(100, false);
        decoder.push(whole.clone());
        let message = decoder.message().unwrap().unwrap();
        assert_eq!(message.as_ptr(), whole[PREFIX..].as_ptr());
        assert!(decoder.is_empty());
    }

    #[test]
    fn oversized_message_is_rejected_by_its_prefix() {
        let mut decoder = Decoder::new(2_097_152, false);
        decoder.push(Bytes::from_static(&[0, 0, 0x20, 0, 1]));
        let status = decoder.message().unwrap_err();
        assert_eq!(status.code, Code::ResourceExhausted);
        assert_eq!(status.message, "grpc: received message larger than max (2097153 vs. 2097152)");
    }

    #[test]
    fn the_size_of_a_message_is_known_before_it_is_decoded() {
        let mut decoder = Decoder::new(1 << 20, true);
        decoder.push(framed(&[0; 100_000]).slice(..PREFIX));
        assert_eq!(decoder.next_size(), Ok(Some(100_000)));

        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(&[0; 100_000]).unwrap();
        let mut packed = BytesMut::from(framed(&encoder.finish().unwrap()));
        packed[0] = 1;
        let packed = packed.freeze();
        let mut decoder = Decoder::new(1 << 20, true);
        decoder.push(packed.clone());
        assert_eq!(decoder.next_size(), Ok(Some(packed.len() - PREFIX + 100_000)));
    }

    #[test]
    fn compressed_flag_requires_an_encoding() {
        let mut decoder = Decoder::new(100, false);
        decoder.push(Bytes::from_static(&[1, 0, 0, 0, 0]));
        assert_eq!(decoder.message().unwrap_err().code, Code::Internal);
    }

    proptest! {
        #[test]
        fn chunk_boundaries_do_not_matter(
            bodies in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..40), 0..6),
            cuts in prop::collection::vec(1..17usize, 1..40),
        ) {
            let mut stream = BytesMut::new();
            for body in &bodies {
                stream.extend_from_slice(&framed(body));
            }
            let mut rest = stream.freeze();
            let mut pieces = Vec::new();
            for cut in cuts.iter().cycle() {
                if rest.is_empty() {
                    break;
                }
                pieces.push(rest.split_to((*cut).min(rest.len())));
            }
            let mut decoder = Decoder::new(100, false);
            let messages = decode(&mut decoder, &pieces);
            prop_assert!(decoder.is_empty());
            prop_assert_eq!(messages, bodies);
        }
    }
}
