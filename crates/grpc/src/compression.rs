//! Messages compressed with gzip, the encoding that gRPC's clients have in common. As in etcd, the
//! responses to a compressed request are compressed too.

use std::io::Write;

use bytes::{BufMut, Bytes, BytesMut};
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::StreamExt;
use http2::Fields;
use wire::grpc::{Code, PREFIX, Status};

use super::{Boundaries, Messages, Payload};

pub(super) const GRPC_ENCODING: &str = "grpc-encoding";

/// Returns true if the request declares gzip.
///
/// # Errors
/// grpc-go's error for an unknown encoding.
pub(super) fn is_gzip(headers: &Fields) -> Result<bool, Status> {
    match headers.get(GRPC_ENCODING).map(|encoding| encoding.to_str().unwrap_or_default()) {
        None | Some("" | "identity") => Ok(false),
        Some("gzip") => Ok(true),
        Some(other) => Err(Status::new(
            Code::Unimplemented,
            format!("grpc: Decompressor is not installed for grpc-encoding {other:?}"),
        )),
    }
}

/// Compresses a framed message. An empty message is left unchanged.
pub(super) fn compressed(message: Bytes) -> Bytes {
    if message.len() <= PREFIX {
        return message;
    }
    let mut out = BytesMut::with_capacity(PREFIX + message.len() / 2);
    out.put_bytes(0, PREFIX);
    let mut encoder = GzEncoder::new(out.writer(), Compression::fast());
    let written = encoder.write_all(&message[PREFIX..]).and_then(|()| encoder.finish());
    // Writing to memory cannot fail.
    let Ok(out) = written.map(bytes::buf::Writer::into_inner) else { return message };
    with_prefix(out).unwrap_or(message)
}

fn with_prefix(mut out: BytesMut) -> Option<Bytes> {
    let length = u32::try_from(out.len() - PREFIX).ok()?;
    out[0] = 1;
    out[1..PREFIX].copy_from_slice(&length.to_be_bytes());
    Some(out.freeze())
}

/// An incrementally encoded response stays uncompressed, because its prefix needs the final length.
pub(super) fn compressed_payload(payload: Payload) -> Payload {
    match payload {
        Payload::Whole(message) => Payload::Whole(compressed(message)),
        pieces @ Payload::Pieces(_) => pieces,
    }
}

/// Compresses the messages that come in one piece.
pub(super) fn compressed_messages(messages: Messages) -> Messages {
    let mut boundaries = Boundaries::default();
    Box::pin(messages.map(move |piece| {
        let piece = piece?;
        Ok(if boundaries.place_of(&piece).is_whole() { compressed(piece) } else { piece })
    }))
}

#[cfg(test)]
mod tests {
    use wire::grpc::decompressed;

    use super::*;
    use crate::{Decoder, frame_with};

    fn framed(text: &[u8]) -> Bytes {
        frame_with(text.len(), |out| out.extend_from_slice(text))
    }

    #[test]
    fn compression_round_trips() {
        for text in [&b""[..], b"a", &[b'v'; 100_000]] {
            let mut decoder = Decoder::new(100_000, true);
            let sent = compressed(framed(text));
            assert_eq!(sent[0], u8::from(!text.is_empty()));
            assert!(sent.len() < 1_000);
            decoder.push(sent);
            assert_eq!(decoder.message().unwrap().unwrap(), text);
        }
    }

    #[test]
    fn limit_applies_to_the_decompressed_size() {
        let sent = compressed(framed(&[0; 1_001]));
        let error = decompressed(&sent[PREFIX..], 1_000).unwrap_err();
        assert_eq!(error.code, Code::ResourceExhausted);
        let text = "grpc: received message after decompression larger than max 1000";
        assert_eq!(error.message, text);
        assert_eq!(decompressed(&sent[PREFIX..], 1_001).unwrap().len(), 1_001);
    }

    #[test]
    fn corrupt_input_is_an_error() {
        let error = decompressed(b"no gzip", 1_000).unwrap_err();
        assert_eq!(error.code, Code::Internal);
        let text = "grpc: failed to decompress the received message: ";
        assert!(error.message.starts_with(text), "{}", error.message);
    }

    #[test]
    fn only_gzip_is_supported() {
        let with = |name: &'static str| {
            let mut fields = Fields::default();
            fields.append(GRPC_ENCODING.parse().unwrap(), http::HeaderValue::from_static(name));
            fields
        };
        assert_eq!(is_gzip(&Fields::default()), Ok(false));
        assert_eq!(is_gzip(&with("identity")), Ok(false));
        assert_eq!(is_gzip(&with("gzip")), Ok(true));
        let error = is_gzip(&with("snappy")).unwrap_err();
        let text = "grpc: Decompressor is not installed for grpc-encoding \"snappy\"";
        assert_eq!((error.code, &*error.message), (Code::Unimplemented, text));
    }
}
