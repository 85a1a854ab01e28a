//! A byte buffer to which one owner appends records while any number of threads read the published
//! ones.
//!
//! Records grow from the front, and a table with a locator for each record grows from the back, so
//! no space is lost whatever the size of the records:
//!
//! ```text
//! | record 0 | record 1 | record 2 |    free    | locator 2 | locator 1 | locator 0 |
//! ```
//!
//! The buffer never moves or grows, and no byte is written twice. That is what lets a reader go
//! without a lock. This is the only unsafe code of the crate.
#![allow(unsafe_code)]

use std::cell::UnsafeCell;
use std::mem::MaybeUninit;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use super::locator::{Locator, RelativeRevision, Width};

type Cell = UnsafeCell<MaybeUninit<u8>>;

/// The readers' side: the published records, which never change.
pub(super) struct Buffer {
    cells: Box<[Cell]>,
    published: AtomicU32,
    width: Width,
}

// SAFETY: a cell is written at most once, by the one `Appender` of this buffer (it is not `Clone`
// and writes through `&mut self`), before `published` covers it (Release); it is read only after
// `published` was seen to cover it (Acquire).
unsafe impl Sync for Buffer {}

/// The writer's side. Each buffer has one.
pub(super) struct Appender {
    buffer: Arc<Buffer>,
    used: usize,
}

impl Buffer {
    /// The number of published records.
    pub(super) fn len(&self) -> usize {
        self.published.load(Ordering::Acquire) as usize
    }

    /// The size of the buffer in memory.
    pub(super) fn capacity(&self) -> usize {
        self.cells.len()
    }

    /// The bytes that the table would take in addition if its locators were wide.
    pub(super) fn saved(&self) -> usize {
        self.len() * self.width.saved()
    }

    /// The bytes of the published records, without their locators.
    pub(super) fn used(&self) -> usize {
        self.len().checked_sub(1).map_or(0, |last| self.locator(last).end as usize)
    }

    /// The relative revision of record `row`.
    pub(super) fn at(&self, row: usize) -> RelativeRevision {
        self.locator(row).at
    }

    /// The bytes of record `row`.
    pub(super) fn record(&self, row: usize) -> &[u8] {
        let start = if row == 0 { 0 } else { self.locator(row - 1).end as usize };
        let end = self.locator(row).end as usize;
        self.published_bytes(start, end - start)
    }

    fn locator(&self, row: usize) -> Locator {
        assert!(row < self.len(), "record {row} is not published");
        let bytes = self.width.bytes();
        self.width.decode(self.published_bytes(self.cells.len() - (row + 1) * bytes, bytes))
    }

    /// The bytes must belong to a published record or to its locator; `record` and `locator`
    /// ensure that.
    fn published_bytes(&self, from: usize, len: usize) -> &[u8] {
        let cells = &self.cells[from..from + len];
        // SAFETY: `push` initialised these cells before it published them, and never writes them
        // again, so a shared slice of plain bytes is valid for as long as `self` is.
        unsafe { std::slice::from_raw_parts(cells.as_ptr().cast::<u8>(), cells.len()) }
    }
}

impl Appender {
    /// An empty buffer. Its memory is not touched until it is written.
    pub(super) fn new(capacity: usize) -> Self {
        Self::with_width(capacity, Width::Wide)
    }

    /// An empty buffer for records whose locators `width` can hold.
    pub(super) fn with_width(capacity: usize, width: Width) -> Self {
        assert!(u32::try_from(capacity).is_ok(), "a segment has less than 4 GiB");
        let cells = Box::<[Cell]>::new_uninit_slice(capacity);
        // SAFETY: a `MaybeUninit` needs no initialisation, and `UnsafeCell` adds no requirement.
        let cells = unsafe { cells.assume_init() };
        let buffer = Arc::new(Buffer { cells, published: AtomicU32::new(0), width });
        Self { buffer, used: 0 }
    }

    /// The readers' side.
    pub(super) fn buffer(&self) -> &Arc<Buffer> {
        &self.buffer
    }

    /// True if there is room for a record of `len` bytes.
    pub(super) fn fits(&self, len: usize) -> bool {
        let table = (self.buffer.len() + 1) * self.buffer.width.bytes();
        self.used + len + table <= self.buffer.capacity()
    }

    /// Publishes a record, the concatenation of `parts`, with the relative revision `at`. It must
    /// fit.
    pub(super) fn push(&mut self, at: RelativeRevision, parts: [&[u8]; 3]) {
        let len = parts.iter().map(|part| part.len()).sum();
        assert!(self.fits(len), "the record fits into the segment");

        let row = self.buffer.len();
        for part in parts {
            self.write(self.used, part);
            self.used += part.len();
        }

        let width = self.buffer.width;
        let locator = width.encode(Locator { at, end: self.used as u32 });
        self.write(self.buffer.capacity() - (row + 1) * width.bytes(), &locator[..width.bytes()]);

        // This comes last: a reader that sees the new count then also sees the record and its
        // locator.
        self.buffer.published.store(row as u32 + 1, Ordering::Release);
    }

    fn write(&mut self, from: usize, bytes: &[u8]) {
        let cells = &self.buffer.cells[from..from + bytes.len()];
        // SAFETY: the cells lie in bounds (sliced above) and are not published: `push` writes
        // records from `used` on and one locator below the last, and `fits` keeps the two
        // apart. So no reader accesses them, `&mut self` excludes another writer, and `bytes`
        // cannot overlap them, because no slice of unpublished cells exists.
        unsafe {
            let target = UnsafeCell::raw_get(cells.as_ptr()).cast::<u8>();
            std::ptr::copy_nonoverlapping(bytes.as_ptr(), target, bytes.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::locator::LOCATOR_BYTES;
    use super::*;

    const fn at(main: u32, sub: u32) -> RelativeRevision {
        RelativeRevision { main, sub }
    }

    #[test]
    fn records_are_read_as_they_were_pushed() {
        let mut appender = Appender::new(100);
        appender.push(at(0, 1), [b"a", b"bc", b""]);
        appender.push(at(7, 2), [b"", b"", b""]);
        appender.push(at(9, 3), [b"x", b"y", b"z"]);
        let buffer = appender.buffer();
        assert_eq!(buffer.len(), 3);
        assert_eq!((buffer.record(0), buffer.at(0)), (&b"abc"[..], at(0, 1)));
        assert_eq!((buffer.record(1), buffer.at(1)), (&b""[..], at(7, 2)));
        assert_eq!((buffer.record(2), buffer.at(2)), (&b"xyz"[..], at(9, 3)));
    }

    #[test]
    fn a_buffer_is_used_to_the_last_byte() {
        let mut appender = Appender::new(2 * (LOCATOR_BYTES + 4));
        appender.push(at(0, 0), [b"1234", b"", b""]);
        assert!(appender.fits(4) && !appender.fits(5));
        appender.push(at(1, 0), [b"5678", b"", b""]);
        assert!(!appender.fits(0));
        assert_eq!(appender.buffer().record(0), b"1234");
        assert_eq!(appender.buffer().record(1), b"5678");
    }

    #[test]
    #[should_panic(expected = "not published")]
    fn unpublished_records_cannot_be_read() {
        Appender::new(100).buffer().record(0);
    }

    #[test]
    fn readers_see_whole_records_while_the_writer_appends() {
        let records: u32 = if cfg!(miri) { 50 } else { 5_000 };
        let mut appender = Appender::new(records as usize * (LOCATOR_BYTES + 8));
        let buffer = Arc::clone(appender.buffer());
        let reader = std::thread::spawn(move || {
            let mut seen = 0;
            while seen < records {
                let len = buffer.len() as u32;
                for row in seen.saturating_sub(3)..len {
                    let bytes = row.to_le_bytes();
                    assert_eq!(buffer.at(row as usize), at(row, !row));
                    assert_eq!(buffer.record(row as usize), [bytes, bytes].concat());
                }
                seen = len;
            }
        });
        for row in 0..records {
            let bytes = row.to_le_bytes();
            appender.push(at(row, !row), [&bytes, &bytes, b""]);
        }
        reader.join().expect("the reader saw only whole records");
    }
}
