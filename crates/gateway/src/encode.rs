//! Transcodes protobuf wire format to JSON like Go's `protojson`: original field names, no default
//! values, 64-bit integers as strings, bytes as base64, enums by name.
//!
//! It works on wire bytes, not on a decoded message as `prost-reflect` does, so that a large range
//! can be streamed field by field.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::encoding::{WireType, decode_key, decode_varint};
use wire::MAX_MESSAGE_DEPTH as MAX_DEPTH;

use super::schema::{Field, FieldType, Schema};

/// The wire bytes do not match the message's descriptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Malformed;

/// A field value in wire format.
#[derive(Clone, Copy)]
pub(super) enum WireValue<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// Appends the message as JSON.
///
/// # Errors
/// If the bytes are not that message.
pub(super) fn encode(
    schema: &Schema,
    message: usize,
    wire: &[u8],
    json: &mut String,
) -> Result<(), Malformed> {
    object(schema, message, wire, json, 0)
}

fn object(
    schema: &Schema,
    index: usize,
    wire: &[u8],
    json: &mut String,
    depth: usize,
) -> Result<(), Malformed> {
    if depth > MAX_DEPTH {
        return Err(Malformed);
    }
    let fields = &schema.messages[index].fields;
    let raw = read_fields(fields, wire)?;
    json.push('{');
    let mut first = true;
    for run in raw.chunk_by(|(one, _), (other, _)| one == other) {
        let (at, last) = run[run.len() - 1];
        let field = &fields[at];
        if !field.repeated && field.oneof.is_none() && is_default(field.kind, last) {
            continue;
        }
        if !std::mem::take(&mut first) {
            json.push(',');
        }
        key(field, json);
        if field.repeated {
            list(schema, field.kind, run, json, depth)?;
        } else {
            value(schema, field.kind, last, json, depth)?;
        }
    }
    json.push('}');
    Ok(())
}

/// Returns each value with its field's index, sorted by declaration order.
fn read_fields<'a>(
    fields: &[Field],
    mut wire: &'a [u8],
) -> Result<Vec<(usize, WireValue<'a>)>, Malformed> {
    let mut raw = Vec::new();
    while !wire.is_empty() {
        let (number, wire_type) = decode_key(&mut wire).map_err(|_| Malformed)?;
        let value = read_value(wire_type, &mut wire)?;
        let Some(at) = fields.iter().position(|field| field.number == number) else { continue };
        match (value, fields[at].kind) {
            // A packed repeated field.
            (WireValue::Bytes(mut packed), kind) if !is_delimited(kind) => {
                while !packed.is_empty() {
                    raw.push((at, read_value(WireType::Varint, &mut packed)?));
                }
            }
            (WireValue::Number(_), kind) if is_delimited(kind) => return Err(Malformed),
            (value, _) => raw.push((at, value)),
        }
    }
    raw.sort_by_key(|(at, _)| *at);
    Ok(raw)
}

/// Reads one value and advances `wire`.
fn read_value<'a>(wire_type: WireType, wire: &mut &'a [u8]) -> Result<WireValue<'a>, Malformed> {
    let number = match wire_type {
        WireType::Varint | WireType::LengthDelimited => {
            decode_varint(wire).map_err(|_| Malformed)?
        }
        // etcd's messages use no other wire type.
        _ => return Err(Malformed),
    };
    if wire_type == WireType::Varint {
        return Ok(WireValue::Number(number));
    }
    let length = usize::try_from(number).map_err(|_| Malformed)?;
    let (bytes, rest) = wire.split_at_checked(length).ok_or(Malformed)?;
    *wire = rest;
    Ok(WireValue::Bytes(bytes))
}

const fn is_delimited(kind: FieldType) -> bool {
    matches!(kind, FieldType::Text | FieldType::Bytes | FieldType::Message(_))
}

pub(super) const fn is_default(kind: FieldType, raw: WireValue<'_>) -> bool {
    match (kind, raw) {
        (FieldType::Message(_), _) => false,
        (_, WireValue::Number(number)) => number == 0,
        (_, WireValue::Bytes(bytes)) => bytes.is_empty(),
    }
}

fn list(
    schema: &Schema,
    kind: FieldType,
    values: &[(usize, WireValue<'_>)],
    json: &mut String,
    depth: usize,
) -> Result<(), Malformed> {
    for (number, (_, raw)) in values.iter().enumerate() {
        json.push(if number == 0 { '[' } else { ',' });
        value(schema, kind, *raw, json, depth)?;
    }
    json.push(']');
    Ok(())
}

/// Appends one value.
pub(super) fn value(
    schema: &Schema,
    kind: FieldType,
    raw: WireValue<'_>,
    json: &mut String,
    depth: usize,
) -> Result<(), Malformed> {
    let written = match (kind, raw) {
        (FieldType::Bool, WireValue::Number(number)) => write!(json, "{}", number != 0),
        // Protobuf truncates to the lower 32 bits.
        (FieldType::Int32, WireValue::Number(number)) => write!(json, "{}", number as i32),
        (FieldType::Uint32, WireValue::Number(number)) => write!(json, "{}", number as u32),
        (FieldType::Int64, WireValue::Number(number)) => {
            write!(json, "\"{}\"", number.cast_signed())
        }
        (FieldType::Uint64, WireValue::Number(number)) => write!(json, "\"{number}\""),
        (FieldType::Enum(index), WireValue::Number(number)) => {
            let number = number as i32;
            match schema.enums[index].values.iter().find(|(_, one)| *one == number) {
                Some((name, _)) => write!(json, "\"{name}\""),
                None => write!(json, "{number}"),
            }
        }
        (FieldType::Text, WireValue::Bytes(bytes)) => {
            json.push_str(&serde_json::Value::from(String::from_utf8_lossy(bytes)).to_string());
            return Ok(());
        }
        (FieldType::Bytes, WireValue::Bytes(bytes)) => {
            json.push('"');
            STANDARD.encode_string(bytes, json);
            json.push('"');
            return Ok(());
        }
        (FieldType::Message(index), WireValue::Bytes(bytes)) => {
            return object(schema, index, bytes, json, depth + 1);
        }
        _ => return Err(Malformed),
    };
    written.map_err(|_| Malformed)
}

/// Appends `"name":`. Protobuf field names need no escaping.
pub(super) fn key(field: &Field, json: &mut String) {
    json.extend(["\"", &field.name, "\":"]);
}

/// Escapes HTML-sensitive characters, as etcd does in stream responses. They occur only inside
/// strings.
pub(super) fn escape_html(json: String) -> String {
    if !json.contains(['<', '>', '&', '\u{2028}', '\u{2029}']) {
        return json;
    }
    let mut escaped = String::with_capacity(json.len() + 32);
    for character in json.chars() {
        match character {
            '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                escaped.push_str(&format!("\\u{:04x}", u32::from(character)));
            }
            _ => escaped.push(character),
        }
    }
    escaped
}
