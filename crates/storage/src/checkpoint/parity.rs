//! The parity of a checkpoint, from which damaged pages of that file are computed again.
//!
//! A single server trims its journal behind its only checkpoint, so without this one changed byte
//! would lose the store. The file is cut into pages, and page `n` belongs to column `n % COLUMNS`.
//! One damaged page in each column can be mended. The companion `<slot>.parity`, with little-endian
//! numbers:
//!
//! ```text
//! 8       MRDNPAR1
//! 8       length of the checkpoint
//! 4 each  CRC-32C of each page
//! …       for each column, the XOR of its pages; no more bytes than the checkpoint has
//! 4       CRC-32C of all the above
//! ```

use std::collections::BTreeMap;
use std::io::{self, Write};

use journal::file::{Access, DiskFile, Reserve};

use crate::disk_path::DiskPath;
use crate::space::companion;

const MAGIC: &[u8; 8] = b"MRDNPAR1";
/// The unit in which disks and file systems lose data.
const PAGE: usize = 4 << 10;
const COLUMNS: usize = 32;
/// One page of each column.
const ROW: usize = COLUMNS * PAGE;

/// The parity of the bytes that were written to it.
#[derive(Default)]
pub(super) struct Parity {
    length: usize,
    checksums: Vec<u32>,
    /// The XOR of all rows.
    row: Vec<u8>,
}

/// The right content of the damaged pages of a checkpoint.
pub(crate) struct Mended {
    /// The length of the whole file.
    length: usize,
    /// By offset.
    pages: BTreeMap<usize, Vec<u8>>,
}

impl Parity {
    /// Adds the next bytes of the checkpoint.
    pub(super) fn add(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let (part, rest) = bytes.split_at(bytes.len().min(PAGE - self.length % PAGE));
            let page = self.length / PAGE;
            let in_row = self.length % ROW;
            self.length += part.len();

            self.checksums.resize(page + 1, 0);
            self.checksums[page] = crc32c::crc32c_append(self.checksums[page], part);
            self.row.resize(self.length.min(ROW), 0);
            xor(&mut self.row[in_row..][..part.len()], part);
            bytes = rest;
        }
    }

    /// Stores it beside `checkpoint`, if there is room.
    pub(super) fn save(&self, checkpoint: &DiskPath, reserve: &Reserve) {
        let mut bytes = [&MAGIC[..], &(self.length as u64).to_le_bytes()].concat();
        bytes.extend(self.checksums.iter().flat_map(|checksum| checksum.to_le_bytes()));
        bytes.extend_from_slice(&self.row);
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        companion::write(reserve, checkpoint, &bytes);
    }

    /// The parity beside `checkpoint`; `None` if it is missing or damaged.
    fn load(checkpoint: &DiskPath) -> Option<Self> {
        let bytes = companion::read(checkpoint)?;
        let (content, checksum) = bytes.split_last_chunk()?;
        if crc32c::crc32c(content) != u32::from_le_bytes(*checksum) {
            return None;
        }

        let (length, rest) = content.strip_prefix(MAGIC)?.split_first_chunk()?;
        let length = usize::try_from(u64::from_le_bytes(*length)).ok()?;
        let (checksums, row) = rest.split_at_checked(length.div_ceil(PAGE) * size_of::<u32>())?;
        let checksums = checksums.as_chunks().0.iter().copied().map(u32::from_le_bytes).collect();
        (row.len() == length.min(ROW)).then(|| Self { length, checksums, row: row.to_vec() })
    }
}

impl Write for Parity {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.add(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Gives a checkpoint that has just been loaded a parity, unless it has one. An earlier version has
/// written none, and neither has a member whose disk was full.
pub fn protect(checkpoint: &DiskPath, reserve: &Reserve) {
    if reserve.is_disk_full() || Parity::load(checkpoint).is_some() {
        return;
    }
    let mut parity = Parity::default();
    let read = checkpoint
        .cursor(Access::Read)
        .and_then(|file| io::copy(&mut io::BufReader::with_capacity(ROW, file), &mut parity));
    match read {
        Ok(_) => parity.save(checkpoint, reserve),
        Err(error) => tracing::warn!(%error, "cannot compute the parity of the checkpoint"),
    }
}

impl Mended {
    /// Reads `checkpoint` and computes its damaged pages. `None` if there are none, or too many, or
    /// if it has no parity.
    pub(super) fn of(checkpoint: &DiskPath) -> Option<Self> {
        let Parity { length, checksums, mut row } = Parity::load(checkpoint)?;
        let file = checkpoint.open(Access::Read).ok()?;
        let page_length = |offset: usize| PAGE.min(length - offset);

        // XOR is its own inverse. With the intact pages taken out again, each column is left with
        // the right content of its one damaged page.
        let mut damaged = BTreeMap::new();
        let mut buffer = [0; PAGE];
        for (offset, checksum) in (0..length).step_by(PAGE).zip(&checksums) {
            let page = &mut buffer[..page_length(offset)];
            let was_read = file.read_exact_at(offset as u64, page).is_ok();
            if was_read && crc32c::crc32c(page) == *checksum {
                xor(&mut row[offset % ROW..][..page.len()], page);
            } else if damaged.insert(offset % ROW, offset).is_some() {
                return None;
            }
        }

        // The result is used only if it has the checksum that the page had.
        let mut pages = BTreeMap::new();
        for (in_row, offset) in damaged {
            let page = &row[in_row..][..page_length(offset)];
            if crc32c::crc32c(page) != checksums[offset / PAGE] {
                return None;
            }
            pages.insert(offset, page.to_vec());
        }
        (!pages.is_empty()).then_some(Self { length, pages })
    }

    pub(super) const fn length(&self) -> u64 {
        self.length as u64
    }

    /// Fills `into` from `offset` of `file` as it was before the damage.
    pub(super) fn read_at(
        &self,
        file: &dyn DiskFile,
        offset: u64,
        mut into: &mut [u8],
    ) -> io::Result<()> {
        let mut offset = offset as usize;
        if offset + into.len() > self.length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        while !into.is_empty() {
            let in_page = offset % PAGE;
            let (part, rest) = into.split_at_mut(into.len().min(PAGE - in_page));
            match self.pages.get(&(offset - in_page)) {
                Some(page) => part.copy_from_slice(&page[in_page..][..part.len()]),
                None => file.read_exact_at(offset as u64, part)?,
            }
            offset += part.len();
            into = rest;
        }
        Ok(())
    }

    /// Writes the pages back durably. Only damaged pages are touched, so an interruption does no
    /// further harm.
    pub(crate) fn write_to(&self, checkpoint: &DiskPath) -> io::Result<()> {
        let file = checkpoint.open(Access::Update)?;
        for (offset, page) in &self.pages {
            file.write_at(*offset as u64, page)?;
        }
        file.sync_all()
    }
}

/// Both have the same length.
fn xor(into: &mut [u8], bytes: &[u8]) {
    let (into_words, into_rest) = into.as_chunks_mut();
    let (words, rest) = bytes.as_chunks();
    for (into, word) in into_words.iter_mut().zip(words) {
        *into = (u128::from_ne_bytes(*into) ^ u128::from_ne_bytes(*word)).to_ne_bytes();
    }
    for (into, byte) in into_rest.iter_mut().zip(rest) {
        *into ^= byte;
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn one_page_of_each_column_is_mended() {
        let dir = tempfile::tempdir().unwrap();
        let path = DiskPath::real(dir.path().join("1.checkpoint"));
        let whole: Vec<u8> = (0..2 * ROW + PAGE + 77).map(|at| (at * at / 7) as u8 | 1).collect();
        fs::write(&*path, &whole).unwrap();
        let mut parity = Parity::default();
        whole.chunks(1234).for_each(|bytes| parity.add(bytes));
        parity.save(&path, &Reserve::default());
        assert!(Mended::of(&path).is_none(), "nothing is damaged");

        let zeroed = |ranges: &[(usize, usize)]| {
            let mut bytes = whole.clone();
            ranges.iter().for_each(|(from, to)| bytes[*from..*to].fill(0));
            bytes
        };
        let end = whole.len();
        let mendable = [
            zeroed(&[(0, 1)]),
            zeroed(&[(end - 1, end)]),
            zeroed(&[(5 * PAGE, 5 * PAGE + ROW)]),
            zeroed(&[(9, 10), (ROW + 2 * PAGE - 1, ROW + 2 * PAGE + 1)]),
            whole[..ROW + 2 * PAGE + 5].to_vec(),
        ];
        for damaged in mendable {
            fs::write(&*path, damaged).unwrap();
            let mended = Mended::of(&path).unwrap();
            let mut read = vec![0; end - 3];
            mended.read_at(&*path.open(Access::Read).unwrap(), 3, &mut read).unwrap();
            assert!(read == whole[3..]);

            mended.write_to(&path).unwrap();
            assert!(fs::read(&*path).unwrap() == whole);
        }

        fs::write(&*path, zeroed(&[(9, 10), (ROW, ROW + 1)])).unwrap();
        assert!(Mended::of(&path).is_none(), "two pages of one column");
    }
}
