//! Transcodes a large response to JSON while its protobuf encoding is still being produced.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf, BytesMut};
use grpc::{PREFIX, message_length};
use prost::encoding::{WireType, decode_key, decode_varint};

use super::encode::{self, Malformed, WireValue, is_default};
use super::schema::{Field, FieldType, Schema};

/// Turns the pieces of one message into pieces of JSON. It enters nested messages and fields of
/// bytes that are not complete yet, so it keeps next to nothing between two pieces.
pub(super) struct Transcoder {
    schema: &'static Schema,
    /// The schema index of the message, until its first piece has come.
    unopened: Option<usize>,
    /// The messages that have been entered, the outermost first.
    open: Vec<OpenMessage>,
    /// The bytes that are still to come of a field that has been entered.
    bytes_left: usize,
    input: BytesMut,
}

struct OpenMessage {
    fields: &'static [Field],
    /// Its bytes after the last field that was written or entered.
    left: usize,
    /// The index of that field. The server encodes fields in the order of their declaration.
    last_field: Option<usize>,
}

impl OpenMessage {
    /// Writes what stands between the last value and one of the field with the index `at`.
    fn begin_value(&mut self, at: usize, json: &mut String) -> Result<(), Malformed> {
        let field = &self.fields[at];
        match self.last_field {
            Some(last) if last == at && field.repeated => json.push(','),
            Some(last) if last >= at => return Err(Malformed),
            last => {
                json.push_str(self.end_of_list());
                json.push_str(if last.is_some() { "," } else { "" });
                encode::key(field, json);
                json.push_str(if field.repeated { "[" } else { "" });
            }
        }
        self.last_field = Some(at);
        Ok(())
    }

    fn end_of_list(&self) -> &'static str {
        if self.last_field.is_some_and(|at| self.fields[at].repeated) { "]" } else { "" }
    }
}

impl Transcoder {
    /// `message` is a schema index.
    pub(super) fn new(schema: &'static Schema, message: usize) -> Self {
        let input = BytesMut::new();
        Self { schema, unopened: Some(message), open: Vec::new(), bytes_left: 0, input }
    }

    /// Appends the JSON for the next piece. The first piece has gRPC's prefix.
    pub(super) fn push(&mut self, mut piece: &[u8], json: &mut String) -> Result<(), Malformed> {
        if let Some(message) = self.unopened.take() {
            self.enter(message, message_length(piece), json);
            piece = piece.get(PREFIX..).ok_or(Malformed)?;
        }
        self.input.extend_from_slice(piece);
        json.reserve(piece.len() * 3 / 2);
        while self.advance(json)? {}

        // A client that stops reading must not keep the buffer of a whole piece.
        self.input = BytesMut::from(&self.input[..]);
        Ok(())
    }

    fn enter(&mut self, message: usize, length: usize, json: &mut String) {
        let fields = &self.schema.messages[message].fields;
        self.open.push(OpenMessage { fields, left: length, last_field: None });
        json.push('{');
    }

    /// Writes a field, a part of one or the end of a message. False if that needs more input.
    fn advance(&mut self, json: &mut String) -> Result<bool, Malformed> {
        if self.bytes_left > 0 {
            return Ok(self.continue_bytes(json));
        }
        if let Some(message) = self.open.pop_if(|message| message.left == 0) {
            json.push_str(message.end_of_list());
            json.push('}');
            return Ok(true);
        }
        let Some(message) = self.open.last_mut() else {
            return if self.input.is_empty() { Ok(false) } else { Err(Malformed) };
        };

        let mut wire = &self.input[..];
        let Ok((number, wire_type)) = decode_key(&mut wire) else { return Ok(false) };
        let Ok(varint) = decode_varint(&mut wire) else { return Ok(false) };
        let head = self.input.len() - wire.len();
        let (length, value) = match wire_type {
            WireType::Varint => (0, Some(WireValue::Number(varint))),
            WireType::LengthDelimited => {
                let length = usize::try_from(varint).map_err(|_| Malformed)?;
                (length, wire.get(..length).map(WireValue::Bytes))
            }
            _ => return Err(Malformed),
        };
        let at = message.fields.iter().position(|field| field.number == number).ok_or(Malformed)?;
        let field = &message.fields[at];
        if value.is_none() && !matches!(field.kind, FieldType::Message(_) | FieldType::Bytes) {
            return Ok(false);
        }

        message.left = message.left.checked_sub(head + length).ok_or(Malformed)?;
        if let Some(value) = value {
            if field.repeated || field.oneof.is_some() || !is_default(field.kind, value) {
                message.begin_value(at, json)?;
                encode::value(self.schema, field.kind, value, json, 0)?;
            }
            self.input.advance(head + length);
            return Ok(true);
        }

        message.begin_value(at, json)?;
        self.input.advance(head);
        if let FieldType::Message(nested) = field.kind {
            self.enter(nested, length, json);
        } else {
            self.bytes_left = length;
            json.push('"');
        }
        Ok(true)
    }

    /// Base64 encodes three bytes at a time, so only the last part of a field may have another
    /// length.
    fn continue_bytes(&mut self, json: &mut String) -> bool {
        let is_complete = self.input.len() >= self.bytes_left;
        let count = if is_complete { self.bytes_left } else { self.input.len() / 3 * 3 };
        STANDARD.encode_string(&self.input[..count], json);
        self.input.advance(count);
        self.bytes_left -= count;
        if is_complete {
            json.push('"');
        }
        is_complete
    }
}

#[cfg(test)]
mod tests {
    use grpc::frame;
    use pb::response_op::Response;
    use wire::{etcdserverpb as pb, mvccpb};

    use super::*;
    use crate::schema::SCHEMA;

    fn assert_same_in_pieces(name: &str, message: &impl prost::Message) {
        let index = SCHEMA.find(name).unwrap();
        let mut whole = String::new();
        encode::encode(&SCHEMA, index, &message.encode_to_vec(), &mut whole).unwrap();

        let framed = frame(message);
        for size in 1..=framed.len() {
            let mut transcoder = Transcoder::new(&SCHEMA, index);
            let mut json = String::new();
            let (first, rest) = framed.split_at(size.max(PREFIX));
            for piece in [first].into_iter().chain(rest.chunks(size)) {
                transcoder.push(piece, &mut json).unwrap();
                assert!(transcoder.input.len() < 12, "only the head of a field waits");
            }
            assert_eq!(json, whole, "in pieces of {size}");
        }
    }

    #[test]
    fn chunked_output_equals_unchunked_output() {
        let kv = |key: &str| mvccpb::KeyValue {
            key: key.to_owned().into(),
            value: vec![7; 100].into(),
            version: 1,
            ..Default::default()
        };
        let header = Some(pb::ResponseHeader { revision: 5, ..Default::default() });
        let kvs = vec![kv("a"), kv("b"), mvccpb::KeyValue::default()];
        let ranges = [
            pb::RangeResponse { header, kvs, more: true, count: 7 },
            pb::RangeResponse { kvs: vec![kv("a")], ..Default::default() },
            pb::RangeResponse { count: 7, ..Default::default() },
            pb::RangeResponse::default(),
        ];
        for range in &ranges {
            assert_same_in_pieces("etcdserverpb.RangeResponse", range);
        }

        let op = |response| pb::ResponseOp { response: Some(response) };
        let responses = ranges.map(Response::ResponseRange).map(op).to_vec();
        let inner = pb::TxnResponse { header, succeeded: false, responses };
        let responses =
            vec![op(Response::ResponseTxn(inner)), op(Response::ResponsePut(Default::default()))];
        let outer = pb::TxnResponse { header, succeeded: true, responses };
        assert_same_in_pieces("etcdserverpb.TxnResponse", &outer);
    }
}
