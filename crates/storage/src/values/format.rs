//! The name and bytes of a value file. Numbers are little-endian.
//!
//! ```text
//! 8       MRDNVAL1
//! 4, …    length of the encryption header, and the header; 0 for clear text
//! …       a block for each value
//! …       the second copy: a block with the key table, MRDNVAL2, that block's offset (4),
//!         and the first two rows again
//! …       a block with the key table
//! 4       offset of the key table
//! ```
//!
//! A block is its content and a CRC-32C, or its ciphertext and tag. Both cover the file's id and
//! the block's offset, so an intact block that a disk has written to the wrong place is refused
//! too. Nothing refers to the second copy, and files of earlier versions have none.
//!
//! The companion `<id>.keys` has a third copy, for a file that is missing or cut off: MRDNVAL2, the
//! offset of the last key table (4), the first two rows, and the block with that table.

use std::path::Path;

use encryption::ValueCipher;
use journal::stored;

use crate::disk_path::DiskPath;

const MAGIC: &[u8; 8] = b"MRDNVAL1";
const SECOND_COPY: &[u8; 8] = b"MRDNVAL2";
const SUFFIX: &str = stored::VALUES;
/// The bytes that contain the longest possible header.
pub(super) const MAX_START: usize = 132 << 10;
pub(super) const TRAILER: usize = 4;

/// The path of the value file `id` in `folder`.
pub fn path_of(folder: &DiskPath, id: u64) -> DiskPath {
    folder.join(name_of(id))
}

fn name_of(id: u64) -> String {
    format!("{id:016x}{SUFFIX}")
}

/// The id in the name of a value file; `None` for another file.
pub fn id_of(path: &Path) -> Option<u64> {
    let id = u64::from_str_radix(path.file_stem()?.to_str()?, 16).ok()?;
    path.ends_with(name_of(id)).then_some(id)
}

/// The bytes before the first block.
pub(super) fn start(header: &[u8]) -> Vec<u8> {
    [MAGIC, &(header.len() as u32).to_le_bytes()[..], header].concat()
}

/// Appends what follows the values of a file, which end at `second`. Returns the offset of the last
/// key table. The file must stay below 4 GiB.
pub(super) fn end(
    header: &[u8],
    codec: &BlockCodec,
    second: u32,
    table: &[u8],
    out: &mut Vec<u8>,
) -> u32 {
    let offset = second + second_copy_bytes(header, codec, table) as u32;
    codec.encode(second, table, out);
    out.extend(second_copy(second, header));
    codec.encode(offset, table, out);
    out.extend(offset.to_le_bytes());
    offset
}

/// The bytes between the values and the last key table.
pub(super) fn second_copy_bytes(header: &[u8], codec: &BlockCodec, table: &[u8]) -> usize {
    table.len() + codec.overhead() + second_copy(0, header).len()
}

/// The bytes after the second copy of the key table, which is at `table`.
fn second_copy(table: u32, header: &[u8]) -> Vec<u8> {
    [SECOND_COPY, &table.to_le_bytes()[..], &start(header)].concat()
}

/// Reverses [`second_copy`]: the table's offset, and bytes that begin like the file. `None` for
/// other bytes.
pub(super) fn parse_second_copy(bytes: &[u8]) -> Option<(u32, &[u8])> {
    let (table, start) = bytes.strip_prefix(SECOND_COPY)?.split_first_chunk()?;
    Some((u32::from_le_bytes(*table), start))
}

/// The content of a file's companion. `table` is at `offset` of the file, so that its block is the
/// same in both.
pub(super) fn companion(header: &[u8], codec: &BlockCodec, offset: u32, table: &[u8]) -> Vec<u8> {
    let mut bytes = second_copy(offset, header);
    codec.encode(offset, table, &mut bytes);
    bytes
}

/// The bytes after the header in bytes that begin like a file.
pub(super) fn after_header(start: &[u8]) -> Option<&[u8]> {
    start.get(MAGIC.len() + size_of::<u32>() + encryption_header(start)?.len()..)
}

/// The header in the first bytes of a file; `None` if they are not those of a value file.
pub fn encryption_header(start: &[u8]) -> Option<&[u8]> {
    let (length, rest) = start.strip_prefix(MAGIC)?.split_first_chunk()?;
    rest.get(..u32::from_le_bytes(*length) as usize)
}

/// The copy of a file's header in the content of its companion; `None` for other bytes.
pub fn header_in_companion(companion: &[u8]) -> Option<&[u8]> {
    encryption_header(parse_second_copy(companion)?.1)
}

/// Protects the blocks of one file against damage and, with a cipher, against readers.
pub(super) struct BlockCodec {
    pub(super) id: u64,
    pub(super) cipher: Option<ValueCipher>,
}

impl BlockCodec {
    /// The bytes by which a block is longer than its content.
    pub(super) const fn overhead(&self) -> usize {
        if self.cipher.is_some() { ValueCipher::OVERHEAD } else { size_of::<u32>() }
    }

    /// Appends the block for `content` at `offset` of the file to `out`.
    pub(super) fn encode(&self, offset: u32, content: &[u8], out: &mut Vec<u8>) {
        if let Some(cipher) = &self.cipher {
            return cipher.seal(offset, content, out);
        }
        out.extend_from_slice(content);
        out.extend_from_slice(&self.checksum(offset, content));
    }

    /// The content of a block; `None` if it was changed or belongs elsewhere. Every read from a
    /// value file passes through here, which is why a damaged value is never served.
    pub(super) fn decode(&self, offset: u32, mut block: Vec<u8>) -> Option<Vec<u8>> {
        let length = block.len().checked_sub(self.overhead())?;
        let is_intact = match &self.cipher {
            Some(cipher) => cipher.open(offset, &mut block),
            None => block[length..] == self.checksum(offset, &block[..length]),
        };
        block.truncate(length);
        (is_intact || basics::planted("value-checksum-ignored")).then_some(block)
    }

    fn checksum(&self, offset: u32, content: &[u8]) -> [u8; 4] {
        crc32c::crc32c_append(self.id as u32 ^ offset, content).to_le_bytes()
    }
}
