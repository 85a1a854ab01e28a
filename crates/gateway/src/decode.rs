//! Transcodes JSON to protobuf wire format with `serde_json`, by the rules of Go's `protojson`:
//! snake or camel case names, integers as numbers or strings, enums by name or number, and unknown
//! fields ignored.
//!
//! The mapping of `prost-reflect` is not used: it rejects input that etcd accepts, such as `"1e2"`
//! and base64 with line breaks.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

use base64::alphabet::{Alphabet, STANDARD, URL_SAFE};
use base64::engine::{DecodePaddingMode, Engine, GeneralPurpose, GeneralPurposeConfig};
use prost::encoding::{WireType, encode_key, encode_varint};
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde_json::value::RawValue;
use wire::MAX_MESSAGE_DEPTH as MAX_DEPTH;

use super::number::integer;
use super::protobuf::Wire;
use super::schema::{Field, FieldType, Message, Schema};

/// Transcodes one JSON object as the message with schema index `message`.
pub(super) fn decode(schema: &Schema, message: usize, json: &[u8]) -> serde_json::Result<Vec<u8>> {
    let json = std::str::from_utf8(json).map_err(serde_json::Error::custom)?;
    let mut parser = serde_json::Deserializer::from_str(json);
    // MAX_DEPTH bounds the recursion instead. serde_json skips unknown values without recursing.
    parser.disable_recursion_limit();
    let mut wire = Wire::default();
    let message = &schema.messages[message];
    parser.deserialize_map(MessageVisitor { schema, message, depth: 1, wire: &mut wire })?;
    Ok(wire.finish())
}

/// Appends the fields of a JSON object to `wire`.
struct MessageVisitor<'a> {
    schema: &'a Schema,
    message: &'a Message,
    depth: usize,
    wire: &'a mut Wire,
}

impl<'de> Visitor<'de> for MessageVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an object for {}", self.message.name)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        if self.depth > MAX_DEPTH {
            return Err(Error::custom(format!("messages are nested more than {MAX_DEPTH} deep")));
        }
        let mut seen_fields = BTreeSet::new();
        let mut seen_oneofs = BTreeSet::new();
        while let Some(key) = map.next_key::<String>()? {
            let matches = |field: &&Field| field.json_name == key || field.name == key;
            let Some(field) = self.message.fields.iter().find(matches) else {
                map.next_value::<IgnoredAny>()?;
                continue;
            };
            if !seen_fields.insert(field.number) {
                return Err(Error::custom(format!("duplicate field {key}")));
            }
            let value =
                ValueSeed { schema: self.schema, depth: self.depth, field, wire: self.wire };
            if map.next_value_seed(FieldSeed(value))?
                && let Some(oneof) = field.oneof
                && !seen_oneofs.insert(oneof)
            {
                let name = &field.name;
                let oneof = &self.message.oneofs[oneof];
                return Err(Error::custom(format!("{name}: oneof {oneof} is already set")));
            }
        }
        Ok(())
    }
}

/// Transcodes a whole field: `null`, a single value or an array. Yields false for `null`.
struct FieldSeed<'a>(ValueSeed<'a>);

impl<'de> DeserializeSeed<'de> for FieldSeed<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<bool, D::Error> {
        parser.deserialize_option(self)
    }
}

impl<'de> Visitor<'de> for FieldSeed<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an array for {}", self.0.field.name)
    }

    fn visit_none<E: Error>(self) -> Result<bool, E> {
        Ok(false)
    }

    fn visit_some<D: Deserializer<'de>>(self, parser: D) -> Result<bool, D::Error> {
        if self.0.field.repeated {
            return parser.deserialize_seq(self);
        }
        self.0.deserialize(parser).map(|()| true)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<bool, A::Error> {
        let ValueSeed { schema, depth, field, wire } = self.0;
        while array.next_element_seed(ValueSeed { schema, depth, field, wire })?.is_some() {}
        Ok(true)
    }
}

/// Appends one value of `field` to `wire`.
struct ValueSeed<'a> {
    schema: &'a Schema,
    /// That of the message which has the field.
    depth: usize,
    field: &'a Field,
    wire: &'a mut Wire,
}

impl<'de> DeserializeSeed<'de> for ValueSeed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        let Self { schema, depth, field, wire } = self;
        if let FieldType::Message(index) = field.kind {
            let message = &schema.messages[index];
            return wire.nested(field.number, |wire| {
                parser.deserialize_map(MessageVisitor { schema, message, depth: depth + 1, wire })
            });
        }
        put_scalar(schema, field, <&RawValue>::deserialize(parser)?.get(), &mut wire.bytes)
            .ok_or_else(|| {
                Error::custom(format!("invalid {} in field {}", field.kind.name(), field.name))
            })
    }
}

/// Appends the scalar whose JSON text is `raw`. Returns `None` if it does not fit the field's type.
fn put_scalar(schema: &Schema, field: &Field, raw: &str, wire: &mut Vec<u8>) -> Option<()> {
    let string: Option<Cow<'_, str>> = match raw.strip_prefix('"') {
        Some(_) if raw.contains('\\') => Some(serde_json::from_str(raw).ok()?),
        Some(rest) => Some(rest.strip_suffix('"')?.into()),
        None => None,
    };
    let text = string.as_deref().unwrap_or(raw);
    let varint = match field.kind {
        FieldType::Bool => raw.parse::<bool>().ok()?.into(),
        FieldType::Enum(index) if string.is_some() => {
            match schema.enums[index].values.iter().find(|(name, _)| name == text) {
                Some((_, number)) => i64::from(*number).cast_unsigned(),
                // An unknown name is ignored like an unknown field.
                None => return Some(()),
            }
        }
        FieldType::Int32 | FieldType::Enum(_) => i64::from(integer::<i32>(text)?).cast_unsigned(),
        FieldType::Int64 => integer::<i64>(text)?.cast_unsigned(),
        FieldType::Uint32 => integer::<u32>(text)?.into(),
        FieldType::Uint64 => integer(text)?,
        FieldType::Text => return string.map(|text| put_bytes(field, text.as_bytes(), wire)),
        FieldType::Bytes => return base64(&string?).map(|bytes| put_bytes(field, &bytes, wire)),
        FieldType::Message(_) => return None,
    };
    encode_key(field.number, WireType::Varint, wire);
    encode_varint(varint, wire);
    Some(())
}

fn put_bytes(field: &Field, bytes: &[u8], wire: &mut Vec<u8>) {
    encode_key(field.number, WireType::LengthDelimited, wire);
    encode_varint(bytes.len() as u64, wire);
    wire.extend_from_slice(bytes);
}

/// Decodes base64 like `protojson`: either alphabet, with or without padding. Line breaks are
/// skipped, but count toward the length that decides whether padding is expected.
pub(super) fn base64(text: &str) -> Option<Vec<u8>> {
    const fn engine(alphabet: &Alphabet, padding: DecodePaddingMode) -> GeneralPurpose {
        let config = GeneralPurposeConfig::new()
            .with_decode_allow_trailing_bits(true)
            .with_decode_padding_mode(padding);
        GeneralPurpose::new(alphabet, config)
    }
    const PADDED: DecodePaddingMode = DecodePaddingMode::RequireCanonical;
    const BARE: DecodePaddingMode = DecodePaddingMode::RequireNone;
    let engine = match (text.contains(['-', '_']), text.len().is_multiple_of(4)) {
        (false, true) => const { engine(&STANDARD, PADDED) },
        (false, false) => const { engine(&STANDARD, BARE) },
        (true, true) => const { engine(&URL_SAFE, PADDED) },
        (true, false) => const { engine(&URL_SAFE, BARE) },
    };
    if text.contains(['\r', '\n']) {
        return engine.decode(text.replace(['\r', '\n'], "")).ok();
    }
    engine.decode(text).ok()
}
