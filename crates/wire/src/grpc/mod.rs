//! What the clients and servers of gRPC share: the status of a call, the kinds of methods and the
//! framing of messages. [`client`] is the client; the server is the crate `grpc`.

pub mod client;
mod decoder;
mod notes;
mod status;

use std::fmt;

use bytes::{BufMut, Bytes, BytesMut};
pub use decoder::{Decoder, decompressed};
pub use notes::{Disclosure, Limit};
pub use status::{Code, Status};
use tokio::io::{AsyncRead, AsyncWrite};

/// Length of the prefix: one byte for the compressed flag and four for the message length.
pub const PREFIX: usize = 5;

/// Any bidirectional byte stream, such as a socket or a simulated connection.
pub trait ByteStream: AsyncRead + AsyncWrite + fmt::Debug + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + fmt::Debug + Send + Unpin> ByteStream for T {}

/// The streaming kind of a method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MethodKind {
    /// One message each way.
    Unary,
    /// One message in, many out.
    ServerStream,
    /// Many each way.
    Bidirectional,
}

/// Encodes a message with its prefix.
#[must_use]
pub fn frame(message: &impl prost::Message) -> Bytes {
    let length = message.encoded_len();
    frame_with(length, |out| message.encode_raw(out))
}

/// Frames the message that `write` encodes.
///
/// # Panics
/// If `write` does not write exactly `length` bytes, which would corrupt the stream.
pub fn frame_with(length: usize, write: impl FnOnce(&mut BytesMut)) -> Bytes {
    let mut out = BytesMut::with_capacity(PREFIX + length);
    put_prefix(&mut out, length);
    write(&mut out);
    assert_eq!(out.len(), PREFIX + length, "message length differs from its prefix");
    out.freeze()
}

/// Writes the prefix of an uncompressed message. Panics at 4 GiB or more.
pub fn put_prefix(out: &mut BytesMut, length: usize) {
    out.put_u8(0);
    out.put_u32(u32::try_from(length).expect("the caller limits the message size"));
}
