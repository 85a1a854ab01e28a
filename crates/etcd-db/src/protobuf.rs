//! The subset of the protobuf wire format that etcd's files need. The reader skips unknown fields
//! and rejects malformed input. The writer omits empty and zero fields, as proto3 does.

use basics::varint;

/// Writes a varint field unless it is 0.
pub(crate) fn put_number(out: &mut Vec<u8>, field: u8, number: i64) {
    if number != 0 {
        out.push(field << 3);
        varint::put(out, number as u64);
    }
}

/// Writes a length-delimited field unless it is empty.
pub(crate) fn put_bytes(out: &mut Vec<u8>, field: u8, bytes: &[u8]) {
    if !bytes.is_empty() {
        put_message(out, field, bytes);
    }
}

/// Writes a length-delimited field even if it is empty.
pub(crate) fn put_message(out: &mut Vec<u8>, field: u8, message: &[u8]) {
    put_length(out, field, message.len());
    out.extend_from_slice(message);
}

/// Writes the tag and length of a length-delimited field.
pub(crate) fn put_length(out: &mut Vec<u8>, field: u8, length: usize) {
    out.push(field << 3 | 2);
    varint::put(out, length as u64);
}

/// The value of a field. Fixed-width values are not needed and are discarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Value<'a> {
    /// A varint. A negative number is in two's complement.
    Number(u64),
    /// Bytes, a string or a nested message.
    Bytes(&'a [u8]),
    /// A value of four or eight bytes.
    Fixed,
}

impl<'a> Value<'a> {
    /// The number; 0 for a value of another type, as for a missing field.
    pub fn number(self) -> u64 {
        if let Self::Number(number) = self { number } else { 0 }
    }

    /// The bytes; empty for a value of another type, as for a missing field.
    pub fn bytes(self) -> &'a [u8] {
        if let Self::Bytes(bytes) = self { bytes } else { &[] }
    }
}

/// The input is not valid protobuf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

/// An iterator over the field numbers and values of a message.
pub struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    /// Begins at the first field of `message`.
    pub const fn of(message: &'a [u8]) -> Self {
        Self(message)
    }

    fn varint(&mut self) -> Result<u64, Malformed> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let (byte, rest) = self.0.split_first().ok_or(Malformed)?;
            self.0 = rest;
            number |= u64::from(byte & 0x7f) << shift;
            if *byte < 0x80 {
                return Ok(number);
            }
        }
        Err(Malformed)
    }

    fn take(&mut self, length: u64) -> Result<&'a [u8], Malformed> {
        let length = usize::try_from(length).map_err(|_| Malformed)?;
        let (taken, rest) = self.0.split_at_checked(length).ok_or(Malformed)?;
        self.0 = rest;
        Ok(taken)
    }

    fn field(&mut self) -> Result<(u64, Value<'a>), Malformed> {
        // A tag has the field's number, and in its lowest three bits the wire type.
        let tag = self.varint()?;
        let value = match tag & 7 {
            0 => Value::Number(self.varint()?),
            1 => self.take(8).map(|_| Value::Fixed)?,
            2 => {
                let length = self.varint()?;
                Value::Bytes(self.take(length)?)
            }
            5 => self.take(4).map(|_| Value::Fixed)?,
            _ => return Err(Malformed),
        };
        if tag >> 3 == 0 { Err(Malformed) } else { Ok((tag >> 3, value)) }
    }
}

impl<'a> Iterator for Fields<'a> {
    type Item = Result<(u64, Value<'a>), Malformed>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() {
            return None;
        }
        let field = self.field();
        if field.is_err() {
            self.0 = &[];
        }
        Some(field)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_round_trip() {
        let mut out = Vec::new();
        put_number(&mut out, 1, 0);
        put_number(&mut out, 2, -1);
        put_bytes(&mut out, 3, b"");
        put_bytes(&mut out, 4, b"bytes");
        put_message(&mut out, 5, b"");
        let fields: Vec<_> = Fields::of(&out).map(|field| field.expect("sound")).collect();
        let expected =
            [(2, Value::Number(u64::MAX)), (4, Value::Bytes(b"bytes")), (5, Value::Bytes(b""))];
        assert_eq!(fields, expected);
    }

    #[test]
    fn fields_are_read_in_order_until_malformed_input() {
        let fields: Vec<_> = Fields::of(b"\x08\x96\x01\x12\x02hi\x1d1234").collect();
        let expected =
            [Ok((1, Value::Number(150))), Ok((2, Value::Bytes(b"hi"))), Ok((3, Value::Fixed))];
        assert_eq!(fields, expected);
        for malformed in [&b"\x08"[..], b"\x12\x05hi", b"\x0b", b"\x00\x00", &[0xff; 12]] {
            assert_eq!(Fields::of(malformed).last(), Some(Err(Malformed)), "{malformed:?}");
        }
    }
}
