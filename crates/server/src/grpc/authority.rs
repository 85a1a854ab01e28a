//! Rewrites an `:authority` that is not a valid host.
//!
//! gRPC clients send their dial target there: an address list (Python),
//! `#initially=[127.0.0.1:2379]` (Go 3.5.0) or a socket path. etcd ignores the value, but hyper
//! rejects the request. This server does not use the value either, so it is replaced by letters.
//!
//! The replacement has the same length, which keeps the HPACK dynamic tables of both sides in step.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use httlib_huffman::DecoderSpeed;
use http::uri::Authority;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::http2::{FRAME_HEADER_LENGTH, HEADERS, PREFACE};

/// hyper's default frame size limit. Larger frames are passed on for hyper to reject.
const MAX_FRAME_SIZE: usize = 16 << 10;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;
/// The index of `:authority` in HPACK's static table.
const AUTHORITY: usize = 1;

/// A connection that replaces invalid `:authority` values in the bytes read from it.
pub(super) struct AuthorityFilter<IO> {
    io: IO,
    /// `None` if the first request needed no change: a client sends the same value each time.
    rewriter: Option<Rewriter>,
}

struct Rewriter {
    /// Bytes not yet inspected: at most one frame and the rest of the last read.
    input: BytesMut,
    /// Bytes for hyper.
    output: BytesMut,
    /// Bytes to pass through before the next frame header.
    skip: usize,
    /// At least one request was rewritten.
    changed: bool,
    done: bool,
}

impl<IO> AuthorityFilter<IO> {
    /// `io` must be positioned before the HTTP/2 preface. HTTP/1 passes through unchanged.
    pub(super) fn new(io: IO, is_http2: bool) -> Self {
        let rewriter = is_http2.then(|| Rewriter {
            input: BytesMut::new(),
            output: BytesMut::new(),
            skip: PREFACE,
            changed: false,
            done: false,
        });
        Self { io, rewriter }
    }
}

impl Rewriter {
    /// Moves everything except an incomplete HEADERS frame to the output.
    fn process(&mut self) {
        while !self.done {
            let skipped = self.skip.min(self.input.len());
            self.output.unsplit(self.input.split_to(skipped));
            self.skip -= skipped;
            let Some(&[a, b, c, kind, ..]) = self.input.first_chunk::<FRAME_HEADER_LENGTH>() else {
                return;
            };
            let length = FRAME_HEADER_LENGTH + u32::from_be_bytes([0, a, b, c]) as usize;
            if kind != HEADERS || length > FRAME_HEADER_LENGTH + MAX_FRAME_SIZE {
                self.skip = length;
                continue;
            }
            if self.input.len() < length {
                return;
            }
            let frame = self.input.split_to(length);
            if let Some(changed) = rewrite_authority(&frame) {
                self.changed = true;
                self.output.extend_from_slice(&changed);
            } else {
                self.done = !self.changed;
                self.output.unsplit(frame);
            }
        }
        self.output.unsplit(self.input.split());
    }
}

/// Returns the rewritten HEADERS frame, or `None` if it needs no change or cannot be parsed.
fn rewrite_authority(frame: &[u8]) -> Option<Vec<u8>> {
    let flags = frame[4];
    let mut block = Block { bytes: frame, at: FRAME_HEADER_LENGTH };
    if flags & PADDED != 0 {
        let padding = usize::from(block.byte()?);
        block.bytes = frame.get(..frame.len().checked_sub(padding)?)?;
    }
    if flags & PRIORITY != 0 {
        block.at += 5;
    }
    let value = block.authority()?;
    let text = block.text(value.clone())?;
    if text.is_empty() || Authority::try_from(&text[..]).is_ok() {
        return None;
    }
    let mut changed = frame[..value.start].to_vec();
    put_length(&mut changed, text.len());
    changed.resize(changed.len() + text.len(), b'a');
    changed.extend_from_slice(&frame[value.end..]);
    let length = u32::try_from(changed.len() - FRAME_HEADER_LENGTH)
        .ok()
        .filter(|length| *length <= MAX_FRAME_SIZE as u32)?;
    changed[..3].copy_from_slice(&length.to_be_bytes()[1..]);
    Some(changed)
}

/// Writes the HPACK length of a string without Huffman coding.
fn put_length(out: &mut Vec<u8>, length: usize) {
    const PREFIX_MAX: usize = 0x7f;
    if length < PREFIX_MAX {
        out.push(length as u8);
        return;
    }
    out.push(PREFIX_MAX as u8);
    let mut rest = length - PREFIX_MAX;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

/// A cursor over an HPACK header block (RFC 7541, section 6). Malformed input is left to hyper.
struct Block<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl Block<'_> {
    /// Locates the first literal `:authority` value, including its length prefix.
    fn authority(&mut self) -> Option<std::ops::Range<usize>> {
        loop {
            let first = *self.bytes.get(self.at)?;
            let bits = match first {
                0x80.. => 7,
                0x40.. => 6,
                0x20.. => 5,
                _ => 4,
            };
            let index = self.integer(bits)?;
            if matches!(first, 0x80.. | 0x20..0x40) {
                // An indexed field or a table size update.
                continue;
            }
            let named = index == 0 && {
                let name = self.string()?;
                self.text(name)? == b":authority"
            };
            let value = self.string()?;
            if named || index == AUTHORITY {
                return Some(value);
            }
        }
    }

    fn byte(&mut self) -> Option<u8> {
        let byte = *self.bytes.get(self.at)?;
        self.at += 1;
        Some(byte)
    }

    /// Reads an integer with a prefix of `bits` bits.
    fn integer(&mut self, bits: u32) -> Option<usize> {
        let prefix_max = (1 << bits) - 1;
        let mut value = usize::from(self.byte()?) & prefix_max;
        if value < prefix_max {
            return Some(value);
        }
        for shift in [0, 7, 14, 21] {
            let byte = self.byte()?;
            value += usize::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Some(value);
            }
        }
        None
    }

    /// Skips a string and returns its location, including the length prefix.
    fn string(&mut self) -> Option<std::ops::Range<usize>> {
        let start = self.at;
        let length = self.integer(7)?;
        self.at = self.at.checked_add(length).filter(|end| *end <= self.bytes.len())?;
        Some(start..self.at)
    }

    /// Decodes a string located by [`string`](Self::string).
    fn text(&self, span: std::ops::Range<usize>) -> Option<Vec<u8>> {
        let mut inside = Block { bytes: &self.bytes[..span.end], at: span.start };
        let is_compressed = self.bytes[span.start] & 0x80 != 0;
        inside.integer(7)?;
        let bytes = &inside.bytes[inside.at..];
        if !is_compressed {
            return Some(bytes.to_vec());
        }
        let mut text = Vec::with_capacity(2 * bytes.len());
        httlib_huffman::decode(bytes, &mut text, DecoderSpeed::FourBits).ok()?;
        Some(text)
    }
}

impl<IO: AsyncRead + Unpin> AsyncRead for AuthorityFilter<IO> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { io, rewriter } = &mut *self;
        let Some(state) = rewriter else { return Pin::new(io).poll_read(cx, out) };
        while state.output.is_empty() {
            let mut piece = [0; 4 << 10];
            let mut piece = ReadBuf::new(&mut piece);
            ready!(Pin::new(&mut *io).poll_read(cx, &mut piece))?;
            if piece.filled().is_empty() {
                // End of stream: pass any incomplete frame to hyper.
                state.done = true;
            }
            state.input.extend_from_slice(piece.filled());
            state.process();
            if state.done && state.output.is_empty() {
                break;
            }
        }
        let length = state.output.len().min(out.remaining());
        out.put_slice(&state.output[..length]);
        state.output.advance(length);
        if state.done && state.output.is_empty() {
            *rewriter = None;
        }
        Poll::Ready(Ok(()))
    }
}

impl<IO: AsyncWrite + Unpin> AsyncWrite for AuthorityFilter<IO> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use httlib_huffman::encode;
    use tokio::io::AsyncReadExt;

    use super::*;

    const FLAGS: u8 = 4;

    /// A HEADERS frame with an indexed `:method`, an authority introduced by `first`, and a path.
    fn request(first: &[u8], authority: &[u8], compressed: bool) -> Vec<u8> {
        let mut block = vec![0x83];
        block.extend_from_slice(first);
        let mut text = authority.to_vec();
        if compressed {
            text.clear();
            encode(authority, &mut text).unwrap();
        }
        let at = block.len();
        put_length(&mut block, text.len());
        block[at] |= u8::from(compressed) << 7;
        block.extend_from_slice(&text);
        block.extend_from_slice(b"\x04\x02/a");
        let mut frame = vec![0, 0, u8::try_from(block.len()).unwrap(), HEADERS, FLAGS, 0, 0, 0, 1];
        frame.extend_from_slice(&block);
        frame
    }

    async fn read(bytes: &[u8], cut: usize) -> Vec<u8> {
        let pieces: Vec<_> = bytes.chunks(cut).collect();
        let mut io = tokio_test_io(&pieces);
        let mut out = Vec::new();
        io.read_to_end(&mut out).await.unwrap();
        out
    }

    fn tokio_test_io(pieces: &[&[u8]]) -> AuthorityFilter<impl AsyncRead + Unpin> {
        let pieces: Vec<Vec<u8>> = pieces.iter().map(|piece| piece.to_vec()).collect();
        let (mut client, server) = tokio::io::duplex(1);
        tokio::spawn(async move {
            for piece in pieces {
                tokio::io::AsyncWriteExt::write_all(&mut client, &piece).await.unwrap();
            }
        });
        AuthorityFilter::new(server, true)
    }

    fn session(requests: &[Vec<u8>]) -> Vec<u8> {
        let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        bytes.extend_from_slice(&[0, 0, 0, 4, 0, 0, 0, 0, 0]);
        requests.iter().for_each(|request| bytes.extend_from_slice(request));
        bytes
    }

    #[tokio::test]
    async fn invalid_authority_is_replaced_with_the_same_length() {
        let invalid: [&[u8]; 4] = [
            b"#initially=[127.0.0.1:2379]",
            b"127.0.0.1:1,127.0.0.1:2",
            b"%2Frun%2Fetcd.sock",
            &[b'#'; 150],
        ];
        for authority in invalid {
            let letters = vec![b'a'; authority.len()];
            for compressed in [false, true] {
                for first in [&b"\x41"[..], b"\x01", b"\x11", b"\x40\x0a:authority"] {
                    let sent = request(first, authority, compressed);
                    let good = request(b"\x41", b"localhost", compressed);
                    let expected = request(first, &letters, false);
                    let sent = session(&[sent.clone(), good.clone(), sent]);
                    let expected = session(&[expected.clone(), good, expected]);
                    for cut in [1, 7, 4096] {
                        assert_eq!(
                            read(&sent, cut).await,
                            expected,
                            "{}",
                            authority.escape_ascii()
                        );
                    }
                }
            }
        }
    }

    #[tokio::test]
    async fn other_input_is_unchanged() {
        let good = request(b"\x41", b"localhost:2379", true);
        let invalid = request(b"\x41", b"#", false);
        let unfinished = &invalid[..invalid.len() - 1];
        let cases = [
            session(&[good.clone(), invalid.clone()]),
            session(&[unfinished.to_vec()]),
            session(&[vec![0, 0, 3, HEADERS, 0x2c, 0, 0, 0, 1, 200, 1, 1]]),
            session(&[vec![0, 0, 2, HEADERS, FLAGS, 0, 0, 0, 1, 0x41, 0xff]]),
            b"PRI * HT".to_vec(),
        ];
        for sent in cases {
            for cut in [1, 4096] {
                assert_eq!(read(&sent, cut).await, sent, "{}", sent.escape_ascii());
            }
        }
    }
}
