//! Takes the live records from a pack.

use std::iter::Peekable;

use bytes::Bytes;

use super::manifest::Pack;
use super::revisions::Cursor;
use crate::checkpoint::block::{self, BlockKind};
use crate::checkpoint::record::{self, Record};
use crate::codec::{DecodeError, Reader};
use crate::ids::ModRevision;
use crate::mvcc::{KvRef, MAX_INLINE, Value, View};

/// Passes each record in `blocks`, which are whole blocks of a pack, to `take`.
///
/// # Errors
/// If they are malformed.
pub fn for_each_record(
    blocks: &Bytes,
    mut take: impl FnMut(&KvRef<'_>),
) -> Result<(), DecodeError> {
    let mut offset = 0;
    while offset < blocks.len() {
        let Some((BlockKind::Records, length)) = block::first(&blocks[offset..], offset)? else {
            return Err(DecodeError::Damaged { what: "not a whole block of records", offset });
        };

        let payload = blocks.slice(offset + block::HEAD..offset + length);
        let mut reader = Reader::new(&payload);
        let mut last = ModRevision::default();
        while reader.remaining() > 0 {
            take(&record::decode(&mut reader, &mut last)?.as_kv());
        }
        offset += length;
    }
    Ok(())
}

/// Reads one pack of a checkpoint, from its first block on.
pub struct PackReader<'a> {
    /// The live records that have not come yet.
    wanted: Peekable<Cursor<'a>>,
}

impl<'a> PackReader<'a> {
    /// A reader before the first block.
    #[must_use]
    pub fn new(pack: &'a Pack) -> Self {
        Self { wanted: pack.live.iter().peekable() }
    }

    /// The live records of the next `blocks`, as one block of a full checkpoint.
    ///
    /// # Errors
    /// If they are malformed.
    pub fn live_records(&mut self, blocks: &Bytes) -> Result<Bytes, DecodeError> {
        let mut out = block::begin(blocks.len());
        let mut last = ModRevision::default();
        for_each_record(blocks, |kv| {
            if self.is_live(kv) {
                record::encode(&mut out, &mut last, kv, &kv.value.read());
            }
        })?;
        Ok(block::finish(out, BlockKind::Records))
    }

    /// True if `view` has the live records of the next `blocks`, with the same contents.
    pub fn matches(&mut self, blocks: &Bytes, view: &View) -> bool {
        let is_in_view = |kv: &KvRef<'_>| {
            let Some(own) = view.record(kv.at()) else { return false };
            let Ok(value) = own.read_value() else { return false };
            KvRef { value: Value::InMemory(&value), previous: None, ..own } == *kv
        };
        let mut all_match = true;
        let read = for_each_record(blocks, |kv| all_match &= !self.is_live(kv) || is_in_view(kv));
        read.is_ok() && all_match
    }

    /// The live records among the pack's `keys`, each with the length of its value.
    pub(crate) fn live_keys(mut self, keys: &Bytes) -> Result<Vec<(Record, u32)>, DecodeError> {
        let mut reader = Reader::new(keys);
        let mut last = ModRevision::default();
        let mut live = Vec::new();
        while reader.remaining() > 0 {
            let length = reader.unsigned32()?;
            let record = record::decode(&mut reader, &mut last)?;
            let kv = record.as_kv();

            let inline = if length as usize <= MAX_INLINE { length as usize } else { 0 };
            if kv.key.is_empty() || kv.value.len() != inline || (kv.tombstone && length > 0) {
                return reader.damaged("an invalid record");
            }
            if self.is_live(&kv) {
                live.push((record, length));
            }
        }
        self.finish().map(|()| live)
    }

    /// Ends the pack.
    ///
    /// # Errors
    /// If it has lacked a live record.
    pub fn finish(mut self) -> Result<(), DecodeError> {
        let missing = DecodeError::Damaged { what: "a record is missing", offset: 0 };
        self.wanted.next().map_or(Ok(()), |_| Err(missing))
    }

    fn is_live(&mut self, kv: &KvRef<'_>) -> bool {
        self.wanted.next_if_eq(&kv.at()).is_some()
    }
}
