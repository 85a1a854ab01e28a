//! Writes nested protobuf messages whose lengths are not known in advance.

use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint};

/// A message in the making. The lengths of the long messages in it are inserted at the end, in one
/// pass: copying each into its parent would copy a large value once for every level above it.
#[derive(Default)]
pub(super) struct Wire {
    /// Everything but those lengths.
    pub(super) bytes: Vec<u8>,
    /// In the order of their offsets.
    lengths: Vec<Length>,
    /// The bytes that the lengths of the finished messages will take.
    length_bytes: usize,
}

struct Length {
    offset: usize,
    value: u64,
}

impl Wire {
    /// Appends what `write` appends as a message in field `number`.
    pub(super) fn nested<E>(
        &mut self,
        number: u32,
        write: impl FnOnce(&mut Self) -> Result<(), E>,
    ) -> Result<(), E> {
        encode_key(number, WireType::LengthDelimited, &mut self.bytes);
        let index = self.lengths.len();
        self.lengths.push(Length { offset: self.bytes.len(), value: 0 });

        let before = self.size();
        write(self)?;
        let value = (self.size() - before) as u64;
        if let Ok(short @ ..0x80) = u8::try_from(value) {
            // Moving so few bytes is cheap, and a note for each of a million empty messages would
            // take more memory than the request. The messages inside are shorter still, so this one
            // has the last note.
            let Length { offset, .. } = self.lengths.remove(index);
            self.bytes.insert(offset, short);
            return Ok(());
        }

        self.lengths[index].value = value;
        self.length_bytes += encoded_len_varint(value);
        Ok(())
    }

    pub(super) fn finish(self) -> Vec<u8> {
        if self.lengths.is_empty() {
            return self.bytes;
        }

        let mut message = Vec::with_capacity(self.size());
        let mut copied = 0;
        for Length { offset, value } in self.lengths {
            message.extend_from_slice(&self.bytes[copied..offset]);
            encode_varint(value, &mut message);
            copied = offset;
        }
        message.extend_from_slice(&self.bytes[copied..]);
        message
    }

    fn size(&self) -> usize {
        self.bytes.len() + self.length_bytes
    }
}
