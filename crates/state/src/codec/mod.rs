//! The encoding that entries and checkpoints share: variable-length numbers and length-prefixed
//! strings here, the values made of them in `fields`.
//!
//! Reading never panics, and allocates memory only in proportion to the input.

pub(crate) mod fields;
pub(crate) mod import;

use std::sync::Arc;

pub(crate) use basics::varint::put as put_unsigned;
use bytes::{BufMut, Bytes};

/// The reason for which bytes could not be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// A newer version has written something that this one does not know.
    #[error(
        "{what} {found} at byte {offset} was made by a newer version; \
         this one understands up to {understood}"
    )]
    Newer {
        /// The kind of thing, such as a command.
        what: &'static str,
        /// Its number.
        found: u64,
        /// The greatest number that this version knows.
        understood: u64,
        /// The offset in bytes.
        offset: usize,
    },
    /// The bytes are damaged.
    #[error("damaged at byte {offset}: {what}")]
    Damaged {
        /// The fault.
        what: &'static str,
        /// The offset in bytes.
        offset: usize,
    },
}

/// Reads a buffer from its start. Strings are slices of the buffer.
#[derive(Clone)]
pub(crate) struct Reader<'a> {
    bytes: &'a Bytes,
    at: usize,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a Bytes) -> Self {
        Self { bytes, at: 0 }
    }

    pub(crate) fn offset(&self) -> usize {
        self.at
    }

    pub(crate) fn remaining(&self) -> usize {
        self.bytes.len() - self.at
    }

    pub(crate) fn damaged<T>(&self, what: &'static str) -> Result<T, DecodeError> {
        Err(DecodeError::Damaged { what, offset: self.at })
    }

    /// The next byte, without consuming it.
    pub(crate) fn peek(&self) -> Option<u8> {
        self.bytes.get(self.at).copied()
    }

    pub(crate) fn byte(&mut self) -> Result<u8, DecodeError> {
        let Some(&byte) = self.bytes.get(self.at) else {
            return self.damaged("it ends too early");
        };
        self.at += 1;
        Ok(byte)
    }

    pub(crate) fn fixed32(&mut self) -> Result<u32, DecodeError> {
        let bytes = [self.byte()?, self.byte()?, self.byte()?, self.byte()?];
        Ok(u32::from_le_bytes(bytes))
    }

    pub(crate) fn unsigned(&mut self) -> Result<u64, DecodeError> {
        let mut value = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            let low = u64::from(byte & 0x7f);
            if shift == 63 && low > 1 {
                return self.damaged("a number of more than 64 bits");
            }
            value |= low << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        self.damaged("a number of more than ten bytes")
    }

    pub(crate) fn unsigned32(&mut self) -> Result<u32, DecodeError> {
        u32::try_from(self.unsigned()?).or_else(|_| self.damaged("a number of more than 32 bits"))
    }

    pub(crate) fn signed(&mut self) -> Result<i64, DecodeError> {
        let folded = self.unsigned()?;
        Ok((folded >> 1) as i64 ^ -((folded & 1) as i64))
    }

    pub(crate) fn signed32(&mut self) -> Result<i32, DecodeError> {
        let wide = self.signed()?;
        i32::try_from(wide).or_else(|_| self.damaged("a number of more than 32 bits"))
    }

    /// The number of items that follow. Each takes at least one byte, so a number greater than the
    /// remaining bytes is damage.
    pub(crate) fn count(&mut self) -> Result<usize, DecodeError> {
        let count = self.unsigned()?;
        match usize::try_from(count) {
            Ok(count) if count <= self.remaining() => Ok(count),
            _ => self.damaged("a count beyond the end"),
        }
    }

    pub(crate) fn string(&mut self) -> Result<Bytes, DecodeError> {
        let length = self.count()?;
        let begin = self.at;
        self.at += length;
        Ok(self.bytes.slice(begin..self.at))
    }

    /// A string, without the cost of sharing the buffer.
    pub(crate) fn slice(&mut self) -> Result<&'a [u8], DecodeError> {
        let length = self.count()?;
        self.at += length;
        Ok(&self.bytes[self.at - length..self.at])
    }

    pub(crate) fn name(&mut self) -> Result<Arc<str>, DecodeError> {
        match std::str::from_utf8(&self.string()?) {
            Ok(name) => Ok(name.into()),
            Err(_) => self.damaged("a name that is not UTF-8"),
        }
    }

    pub(crate) fn flag(&mut self) -> Result<bool, DecodeError> {
        match self.byte()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => self.damaged("an unknown flag"),
        }
    }

    /// A count and as many items.
    pub(crate) fn list<T>(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        let count = self.count()?;
        let mut items = Vec::with_capacity(count.min(128));
        for _ in 0..count {
            items.push(item(self)?);
        }
        Ok(items)
    }
}

/// Zigzag encoding, as in protobuf: small numbers of either sign are short.
pub(crate) fn put_signed(out: &mut impl BufMut, value: i64) {
    put_unsigned(out, ((value << 1) ^ (value >> 63)) as u64);
}

pub(crate) fn put_string(out: &mut impl BufMut, bytes: &[u8]) {
    put_unsigned(out, bytes.len() as u64);
    out.put_slice(bytes);
}
