//! Key tables: the stored form of a segment. In the notation of entries:
//!
//! ```text
//! u, u, u     number of records, their bytes in memory, bytes of their values in the value file
//! s           revision of the first record
//! and for each record:
//! u, u        revision, as the distance from the record before; sub revision
//! string      header, as in `record`
//! u           number of bytes that its key shares with the key before
//! string      the rest of the key, and the value unless that is in the value file
//! ```

use std::sync::Arc;

use bytes::{BufMut, Bytes};

use super::append_only::Appender;
use super::index::common_prefix;
use super::locator::{LOCATOR_BYTES, RelativeRevision, Width};
use super::record::{self, KvRef};
use super::segment::Segment;
use super::value::{Value, ValueFile};
use crate::codec::{DecodeError, Reader, put_signed, put_string, put_unsigned};
use crate::ids::{ModRevision, Revision};

/// Encodes a key table from records in revision order.
#[derive(Default)]
pub(super) struct TableWriter<'a> {
    records: Vec<u8>,
    count: u64,
    memory_bytes: usize,
    file_bytes: usize,
    first: Option<Revision>,
    last: Option<(Revision, &'a [u8])>,
}

impl<'a> TableWriter<'a> {
    /// Adds a record whose value is at `offset` of the value file, or else goes into the table.
    pub(super) fn push(&mut self, kv: &KvRef<'a>, offset: Option<u32>) {
        let mut room = [0; record::HEADER_MAX];
        let header = kv.header(&mut room, offset);
        let inline = if offset.is_some() { Value::EMPTY } else { kv.value }.read();
        let (last_revision, last_key) = self.last.unwrap_or((kv.mod_revision, &[]));
        let shared = common_prefix(last_key, kv.key);

        let out = &mut self.records;
        put_unsigned(out, kv.mod_revision.0.abs_diff(last_revision.0));
        put_unsigned(out, kv.sub.into());
        put_string(out, header);
        put_unsigned(out, shared as u64);
        put_unsigned(out, (kv.key.len() - shared + inline.len()) as u64);
        out.put_slice(&kv.key[shared..]);
        out.put_slice(&inline);

        self.count += 1;
        self.memory_bytes += LOCATOR_BYTES + header.len() + kv.key.len() + inline.len();
        self.file_bytes += kv.value.len() - inline.len();
        self.first.get_or_insert(kv.mod_revision);
        self.last = Some((kv.mod_revision, kv.key));
    }

    pub(super) fn finish(self, out: &mut impl BufMut) {
        put_unsigned(out, self.count);
        put_unsigned(out, self.memory_bytes as u64);
        put_unsigned(out, self.file_bytes as u64);
        put_signed(out, self.first.unwrap_or_default().0);
        out.put_slice(&self.records);
    }
}

/// A decoded key table: a segment that is not part of a store yet.
pub struct KeyTable {
    pub(super) segment: Segment,
    /// The revisions of the records with a lease.
    pub(super) leased: Vec<ModRevision>,
}

impl KeyTable {
    /// The bytes that it takes in memory.
    #[must_use]
    pub fn memory(&self) -> u64 {
        self.segment.memory() as u64
    }

    /// Decodes the key table of `file`. The caller has verified its checksum.
    ///
    /// # Errors
    /// If the table is malformed.
    pub fn decode(table: &Bytes, file: Arc<dyn ValueFile>) -> Result<Self, DecodeError> {
        Self::read(&mut Reader::new(table), Some(file))
    }

    pub(super) fn read(
        reader: &mut Reader<'_>,
        file: Option<Arc<dyn ValueFile>>,
    ) -> Result<Self, DecodeError> {
        // Beside a value file the locators are a large part of a segment's memory, so narrow ones
        // are tried first.
        let start = reader.clone();
        if file.is_some()
            && let Some(table) = Self::read_as(Width::Narrow, reader, file.clone())?
        {
            return Ok(table);
        }

        *reader = start;
        Ok(Self::read_as(Width::Wide, reader, file)?.expect("a wide table holds every record"))
    }

    /// Returns `None` at the first record that `width` cannot hold.
    fn read_as(
        width: Width,
        reader: &mut Reader<'_>,
        file: Option<Arc<dyn ValueFile>>,
    ) -> Result<Option<Self>, DecodeError> {
        let count = reader.count()?;
        let memory_bytes = reader.unsigned32()? as usize;
        let file_bytes = reader.unsigned32()?;
        let base = reader.signed()?;
        if count == 0 || memory_bytes / count > reader.remaining() + LOCATOR_BYTES {
            return reader.damaged("a key table of an impossible size");
        }

        let capacity = memory_bytes.saturating_sub(count * width.saved());
        let mut appender = Appender::with_width(capacity, width);
        let buffer = Arc::clone(appender.buffer());
        let mut leased = Vec::new();
        let mut main = 0_u32;
        let mut last_key = &[][..];
        for row in 0..count {
            main = main.wrapping_add(reader.unsigned32()?);
            let sub = reader.unsigned32()?;
            let header = reader.slice()?;
            let shared = reader.unsigned32()? as usize;
            let rest = reader.slice()?;
            if shared > last_key.len() || !appender.fits(header.len() + shared + rest.len()) {
                return reader.damaged("a record of an impossible size");
            }
            if !width.holds(sub, capacity as u32) {
                return Ok(None);
            }

            appender.push(RelativeRevision { main, sub }, [header, &last_key[..shared], rest]);
            last_key = &buffer.record(row)[header.len()..];
            if record::is_leased(header) {
                leased.push(ModRevision { main: Revision(base.wrapping_add(main.into())), sub });
            }
        }

        let first = ModRevision { main: Revision(base), sub: buffer.at(0).sub };
        Ok(Some(Self { segment: Segment::new(first, buffer).with_file(file, file_bytes), leased }))
    }
}
