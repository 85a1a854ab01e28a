//! A store as it is laid out in memory, for incremental checkpoints. It includes the index and the
//! progress of the compaction, so loading it reads no value and sorts no key.
//!
//! In the notation of entries, where *dead* is: u bytes, u count, as many u with one bit for each
//! record.
//!
//! * **files**: u live bytes; s, u the compaction's next record; u count of value files, for each:
//!   u id, dead
//! * **segment**, for each one in memory: a key table, dead
//! * **index**: for each leaf: string separator from the leaf before, the leaf

use bytes::BufMut;

use super::compaction::Compaction;
use super::history::Dead;
use super::index::{Index, Leaves};
use super::segment::Segment;
use super::store::Mvcc;
use super::table::{KeyTable, TableWriter};
use crate::codec::{DecodeError, Reader, put_signed, put_unsigned};
use crate::ids::{ModRevision, Revision};

/// A pinned store with its dead records.
pub(crate) struct Image {
    on_disk: Vec<(u64, Dead)>,
    in_memory: Vec<(Segment, Dead)>,
    index: Index,
    revision: Revision,
    cursor: ModRevision,
    live_bytes: u64,
}

impl Image {
    pub(crate) fn pin(mvcc: &Mvcc) -> Self {
        let mut on_disk = Vec::new();
        let mut in_memory = Vec::new();
        for (segment, dead) in mvcc.history.pin(0..mvcc.history.segments().as_slice().len()) {
            match segment.file() {
                Some(file) => on_disk.push((file.id(), dead)),
                None => in_memory.push((segment, dead)),
            }
        }
        let revision = mvcc.revision;
        let cursor = mvcc.compaction.cursor();
        Self {
            on_disk,
            in_memory,
            index: mvcc.index.clone(),
            revision,
            cursor,
            live_bytes: mvcc.live_bytes,
        }
    }

    pub(crate) fn encode_files(&self, out: &mut impl BufMut) {
        put_unsigned(out, self.live_bytes);
        put_signed(out, self.cursor.main.0);
        put_unsigned(out, self.cursor.sub.into());
        put_unsigned(out, self.on_disk.len() as u64);
        for (id, dead) in &self.on_disk {
            put_unsigned(out, *id);
            dead.encode(out);
        }
    }

    /// Encodes the segments in memory one by one.
    pub(crate) fn segments(&self) -> impl Iterator<Item = Vec<u8>> {
        self.in_memory.iter().map(|(segment, dead)| {
            let mut table = TableWriter::default();
            let mut out = Vec::new();
            // The last segment also shows records that were appended after it was pinned.
            let records = (0..segment.len()).map(|row| segment.record(row));
            for kv in records.take_while(|kv| kv.mod_revision <= self.revision) {
                table.push(&kv, None);
            }
            table.finish(&mut out);
            dead.encode(&mut out);
            out
        })
    }

    /// Encodes the index in parts of about `bytes`.
    pub(crate) fn index(&self, bytes: usize) -> impl Iterator<Item = Vec<u8>> {
        super::index::encode(&self.index, bytes)
    }
}

/// Collects the parts of an [`Image`].
pub(crate) struct ImageLoader {
    on_disk: Vec<(u64, Dead)>,
    in_memory: Vec<(KeyTable, Dead)>,
    leaves: Leaves,
    cursor: ModRevision,
    live_bytes: u64,
}

impl ImageLoader {
    pub(crate) fn decode_files(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let live_bytes = reader.unsigned()?;
        let cursor = ModRevision { main: Revision(reader.signed()?), sub: reader.unsigned32()? };
        let on_disk = reader.list(|reader| Ok((reader.unsigned()?, Dead::decode(reader)?)))?;
        Ok(Self { on_disk, in_memory: Vec::new(), leaves: Leaves::default(), cursor, live_bytes })
    }

    pub(crate) fn decode_segment(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.in_memory.push((KeyTable::read(reader, None)?, Dead::decode(reader)?));
        Ok(())
    }

    pub(crate) fn decode_index(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.leaves.decode(reader)
    }

    /// The ids of the value files, oldest first.
    pub(crate) fn files(&self) -> Vec<u64> {
        self.on_disk.iter().map(|(id, _)| *id).collect()
    }

    /// Fills a store that has only its revisions. Returns the revisions of the records with a
    /// lease.
    pub(crate) fn fill(self, mvcc: &mut Mvcc, tables: Vec<KeyTable>) -> Vec<ModRevision> {
        let ids = tables.iter().filter_map(|table| Some(table.segment.file()?.id()));
        assert!(ids.eq(self.files()), "the tables are those of the listed files");
        let on_disk = tables.into_iter().zip(self.on_disk.into_iter().map(|(_, dead)| dead));
        let mut leased = Vec::new();
        for (table, dead) in on_disk.chain(self.in_memory) {
            leased.extend(table.leased);
            mvcc.history.push_sealed(table.segment, dead);
        }

        mvcc.index = self.leaves.into_index();
        mvcc.live_bytes = self.live_bytes;
        mvcc.compaction = Compaction::resume(mvcc.compact_revision(), self.cursor);
        leased
    }
}
