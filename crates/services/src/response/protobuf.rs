//! Protobuf's encoding of the fields of responses. Every tag here is one byte, and a field with its
//! default value is left out.

use basics::varint;
use bytes::BufMut;
use state::KvRef;

/// grpc-go's default limit for a sent message.
pub(super) const MAX_MESSAGE: usize = i32::MAX as usize;

/// The tag of a field with a number.
pub(super) const fn number_tag(field: u8) -> u8 {
    field << 3
}

/// The tag of a field with bytes or a message.
pub(super) const fn nested_tag(field: u8) -> u8 {
    field << 3 | 2
}

pub(super) const fn nested_length(length: usize) -> usize {
    1 + varint::size(length as u64) + length
}

pub(super) const fn number_length(number: i64) -> usize {
    if number == 0 { 0 } else { 1 + varint::size(number as u64) }
}

const fn bytes_length(length: usize) -> usize {
    if length == 0 { 0 } else { nested_length(length) }
}

/// The length of a record as `mvccpb.KeyValue`.
pub(super) const fn key_value_length(kv: &KvRef<'_>) -> usize {
    bytes_length(kv.key.len())
        + number_length(kv.create_revision.0)
        + number_length(kv.mod_revision.0)
        + number_length(kv.version)
        + bytes_length(kv.value.len())
        + number_length(kv.lease.0)
}

/// Writes a record as the message in `field`, up to the bytes of its value.
pub(super) fn put_before_value(out: &mut impl BufMut, field: u8, kv: &KvRef<'_>) {
    put_nested(out, field, key_value_length(kv));
    put_bytes(out, 1, kv.key);
    put_number(out, 2, kv.create_revision.0);
    put_number(out, 3, kv.mod_revision.0);
    put_number(out, 4, kv.version);
    if !kv.value.is_empty() {
        put_nested(out, 5, kv.value.len());
    }
}

/// Writes the rest of a record.
pub(super) fn put_after_value(out: &mut impl BufMut, kv: &KvRef<'_>) {
    put_number(out, 6, kv.lease.0);
}

/// Writes what comes before the `length` bytes of a field.
pub(super) fn put_nested(out: &mut impl BufMut, field: u8, length: usize) {
    out.put_u8(nested_tag(field));
    varint::put(out, length as u64);
}

pub(super) fn put_bytes(out: &mut impl BufMut, field: u8, bytes: &[u8]) {
    if !bytes.is_empty() {
        put_nested(out, field, bytes.len());
        out.put_slice(bytes);
    }
}

pub(super) fn put_number(out: &mut impl BufMut, field: u8, number: i64) {
    if number != 0 {
        out.put_u8(number_tag(field));
        varint::put(out, number as u64);
    }
}

/// Writes a message as the one in `field`.
pub(super) fn put_message(out: &mut impl BufMut, field: u8, message: &impl prost::Message) {
    put_nested(out, field, message.encoded_len());
    message.encode_raw(out);
}
