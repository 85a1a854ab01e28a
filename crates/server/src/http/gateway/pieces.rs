//! Streams a large unary response as JSON, field by field, while its protobuf encoding is still
//! being produced.

use bytes::{Buf, Bytes, BytesMut};
use prost::encoding::decode_key;

use super::encode::{self, Malformed, is_default, read_value};
use super::schema::Schema;
use crate::grpc::{PREFIX, Status};
use crate::observe::metrics::Meter;

/// An iterator of JSON chunks. It buffers at most one incomplete field and one input chunk.
pub(super) struct Pieces {
    schema: &'static Schema,
    message: usize,
    wire: Option<Box<dyn Iterator<Item = Bytes> + Send>>,
    rest: BytesMut,
    prefix: usize,
    /// The index of the last field written. The server encodes fields in declaration order.
    last_field: Option<usize>,
    meter: Meter,
}

impl Pieces {
    /// `message` is a schema index. `wire` starts with the gRPC frame prefix.
    pub(super) fn new(
        schema: &'static Schema,
        message: usize,
        wire: Box<dyn Iterator<Item = Bytes> + Send>,
        meter: Meter,
    ) -> Self {
        let rest = BytesMut::new();
        Self { schema, message, wire: Some(wire), rest, prefix: PREFIX, last_field: None, meter }
    }

    /// Writes the complete fields in the buffer.
    fn write_fields(&mut self, json: &mut String) -> Result<(), Malformed> {
        loop {
            let mut wire = &self.rest[..];
            let whole = wire.len();
            let Ok((number, wire_type)) = decode_key(&mut wire) else { return Ok(()) };
            // Wait for more input. A malformed field is detected at the end.
            let Ok(raw) = read_value(wire_type, &mut wire) else { return Ok(()) };
            let taken = whole - wire.len();
            let fields = &self.schema.messages[self.message].fields;
            let at = fields.iter().position(|field| field.number == number).ok_or(Malformed)?;
            let field = &fields[at];
            if self.last_field.is_some_and(|before| at < before) {
                return Err(Malformed);
            }
            if field.repeated || !is_default(field.kind, raw) {
                let continues_list = self.last_field == Some(at) && field.repeated;
                json.push_str(if continues_list { "," } else { self.end_of_list() });
                if !continues_list {
                    json.push(if self.last_field.is_none() { '{' } else { ',' });
                    encode::key(field, json);
                    if field.repeated {
                        json.push('[');
                    }
                }
                encode::value(self.schema, field.kind, raw, json, 0)?;
                self.last_field = Some(at);
            }
            self.rest.advance(taken);
        }
    }

    fn end_of_list(&self) -> &'static str {
        let fields = &self.schema.messages[self.message].fields;
        if self.last_field.is_some_and(|at| fields[at].repeated) { "]" } else { "" }
    }

    fn last(&mut self, json: &mut String) -> Result<(), Malformed> {
        self.wire = None;
        if !self.rest.is_empty() {
            return Err(Malformed);
        }
        json.push_str(self.end_of_list());
        json.push_str(if self.last_field.is_none() { "{}" } else { "}" });
        self.meter.sent(0);
        self.meter.ended(&Status::OK);
        Ok(())
    }

    fn more(&mut self, json: &mut String) -> Result<(), Malformed> {
        let Some(wire) = &mut self.wire else { return Ok(()) };
        let Some(mut piece) = wire.next() else { return self.last(json) };
        self.meter.sent_bytes(piece.len());
        let prefix = self.prefix.min(piece.len());
        self.prefix -= prefix;
        piece.advance(prefix);
        self.rest.extend_from_slice(&piece);
        self.write_fields(json)
    }
}

impl Iterator for Pieces {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        let mut json = String::new();
        while self.wire.is_some() && json.is_empty() {
            if self.more(&mut json).is_err() {
                // The status is already sent. Truncated JSON is the only way to signal the error.
                tracing::error!("truncated a response that does not match its descriptor");
                self.wire = None;
                return None;
            }
        }
        (!json.is_empty()).then(|| json.into())
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::grpc::frame;
    use crate::http::gateway::schema::SCHEMA;
    use crate::rpc::Services;
    use crate::wire::{etcdserverpb as pb, mvccpb};
    use std::sync::Arc;

    fn in_pieces(message: &impl prost::Message, size: usize) -> String {
        let framed = frame(message);
        let pieces: Vec<_> = framed.chunks(size).map(Bytes::copy_from_slice).collect();
        let index = SCHEMA.find("etcdserverpb.RangeResponse").unwrap();
        let meter = Meter::start(&Arc::new(Services::metrics(Default::default())), 0);
        let json = Pieces::new(&SCHEMA, index, Box::new(pieces.into_iter()), meter);
        String::from_utf8(json.flatten().collect()).unwrap()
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
        for reply in [
            pb::RangeResponse { header, kvs, more: true, count: 7 },
            pb::RangeResponse { kvs: vec![kv("a")], ..Default::default() },
            pb::RangeResponse { count: 7, ..Default::default() },
            pb::RangeResponse::default(),
        ] {
            let mut whole = String::new();
            let index = SCHEMA.find("etcdserverpb.RangeResponse").unwrap();
            encode::encode(&SCHEMA, index, &reply.encode_to_vec(), &mut whole).unwrap();
            for size in 1..=reply.encoded_len() + PREFIX {
                assert_eq!(in_pieces(&reply, size), whole, "in pieces of {size}");
            }
        }
    }
}
