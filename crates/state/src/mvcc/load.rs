//! Builds a store from the records of another.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use bytes::Bytes;

use super::compaction::Compaction;
use super::index::{Index, IndexEntry};
use super::layout::Layout;
use super::newest::{AHEAD, KeyHash, Newest};
use super::record::KvRef;
use super::store::{MAX_CHANGES, Mvcc, live_size};
use super::table::{KeyTable, TableWriter};
use super::value::{Value, ValueFile};
use super::versions::Versions;
use super::view::{Sizes, View};
use crate::ids::{ModRevision, Revision};

/// The reason for which records are not a valid store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    /// The revision of a record is not greater than that of the record before.
    #[error("record {}_{} is not newer than the record before it", .0.main, .0.sub)]
    OutOfOrder(ModRevision),
    /// The revision of a record is greater than the store's, or invalid.
    #[error("record {}_{} is not within the revisions of the store", .0.main, .0.sub)]
    OutOfBounds(ModRevision),
}

/// Builds a store from the records of another. Until it is finished it needs up to 60 bytes for
/// each key in addition to the store.
pub struct Loader {
    mvcc: Mvcc,
    /// `None` once the store's own index has taken over.
    newest: Option<Newest>,
    last: ModRevision,
}

impl Loader {
    /// Begins a store at `revision` that was compacted at `compact_revision`.
    #[must_use]
    pub fn new(revision: Revision, compact_revision: Revision) -> Self {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        Self::with_hash(revision, compact_revision, Box::new(move |key| hasher.hash_one(key)))
    }

    /// As [`Loader::new`], with another hash function. The store is the same with any, but only one
    /// with a random seed prevents clients from choosing keys that collide and make loading slow.
    #[must_use]
    pub fn with_hash(revision: Revision, compact_revision: Revision, hash: KeyHash) -> Self {
        let mut mvcc = Mvcc::new();
        mvcc.revision = revision;
        mvcc.compaction = Compaction::done(compact_revision);
        Self { mvcc, newest: Some(Newest::new(hash)), last: ModRevision::default() }
    }

    /// Adds the next records, in the order of [`View::records`]. Faster with many at a time. Their
    /// `previous` is ignored.
    ///
    /// # Errors
    /// [`LoadError`]. The loader cannot be used afterwards.
    pub fn push(&mut self, records: &[KvRef<'_>]) -> Result<(), LoadError> {
        for records in records.chunks(AHEAD) {
            let history = self.mvcc.history.segments();
            let hashes =
                self.newest.as_ref().map_or([0; AHEAD], |newest| newest.prefetch(records, history));
            for (record, hash) in records.iter().zip(hashes) {
                self.push_one(record, hash)?;
            }
        }
        Ok(())
    }

    fn push_one(&mut self, record: &KvRef<'_>, hash: u64) -> Result<(), LoadError> {
        let Mvcc { history, index, revision, live_bytes, .. } = &mut self.mvcc;
        let at = record.at();
        if at <= self.last {
            return Err(LoadError::OutOfOrder(at));
        }
        if at.main > *revision || at.sub >= MAX_CHANGES || at.main <= Revision(0) {
            return Err(LoadError::OutOfBounds(at));
        }

        self.last = at;

        let segments = history.segments();
        let (old, newest) = if let Some(newest) = &mut self.newest {
            let (old, location) = newest.get(record.key, hash, segments);
            (old, Some(location))
        } else {
            let old =
                index.set(record.key, IndexEntry { at, tombstone: record.tombstone }, segments);
            (old.map(|old| segments.indexed(old.at)), None)
        };

        if let Some(live) = old.filter(|old| !old.tombstone) {
            *live_bytes -= live_size(live.key, live.value);
        }
        if !record.tombstone {
            *live_bytes += live_size(record.key, record.value);
        }

        // Checkpoints and etcd's database do not store the link to the previous change, so it is
        // made here.
        let previous = old.map(|old| old.at());
        let location = history.append(&KvRef { previous, ..*record });
        if let Some(newest) = newest {
            *newest = location;
        }
        Ok(())
    }

    /// Adds records, of which there is at least one, as the segment of `file`, and returns its key
    /// table. No value is read from the file. All records before must have come the same way.
    pub(crate) fn push_file(
        &mut self,
        records: &[KvRef<'_>],
        file: &Arc<dyn ValueFile>,
    ) -> Result<Bytes, LoadError> {
        let offset_of = |kv: &KvRef<'_>| match kv.value {
            Value::OnDisk { offset, .. } => Some(offset),
            Value::InMemory(_) => None,
        };
        let bytes_in_file = |kv: &KvRef<'_>| offset_of(kv).map_or(0, |_| kv.value.len() as u64);

        // The links between versions come from the index, which needs the records in memory. So
        // they first go there, without the values of the file.
        self.build_index();
        let first = self.mvcc.history.segments().as_slice().len();
        for kv in records {
            let value = if offset_of(kv).is_some() { Value::EMPTY } else { kv.value };
            self.push_one(&KvRef { value, ..*kv }, 0)?;
        }

        let Mvcc { history, live_bytes, .. } = &mut self.mvcc;
        let run = first..history.segments().as_slice().len();
        if !history.are_close(run.start, run.end - 1) {
            return Err(LoadError::OutOfBounds(self.last));
        }

        let mut table = TableWriter::default();
        for kv in records {
            let previous = history.segments().indexed(kv.at()).previous;
            table.push(&KvRef { previous, ..*kv }, offset_of(kv));

            // The live bytes lack this value, and that of a version in the same file which it has
            // replaced was not taken off.
            let replaced =
                previous.and_then(|at| records.binary_search_by_key(&at, KvRef::at).ok());
            *live_bytes += bytes_in_file(kv);
            *live_bytes -= replaced.map_or(0, |index| bytes_in_file(&records[index]));
        }

        let mut encoded = Vec::new();
        table.finish(&mut encoded);
        let encoded = Bytes::from(encoded);
        let table = KeyTable::decode(&encoded, Arc::clone(file));
        let table = table.map_err(|_| LoadError::OutOfBounds(self.last))?;
        history.reserve(&run);
        history.replace(run, Some(table.segment));
        history.release();
        Ok(encoded)
    }

    /// The size of the store so far.
    pub(crate) fn sizes(&self) -> Sizes {
        self.mvcc.sizes()
    }

    /// Gives access to the segments if they are `too_large`. Later records then go straight into
    /// the index, which is slower but needs no additional memory.
    pub(crate) fn layout_if(
        &mut self,
        too_large: impl FnOnce(Sizes) -> bool,
    ) -> Option<Layout<'_>> {
        too_large(self.mvcc.sizes()).then(|| {
            self.build_index();
            Layout(&mut self.mvcc)
        })
    }

    fn build_index(&mut self) {
        if let Some(newest) = self.newest.take() {
            self.mvcc.index = newest.into_index(self.mvcc.history.segments());
        }
    }

    /// The revision of the last record so far.
    #[must_use]
    pub const fn last(&self) -> ModRevision {
        self.last
    }

    /// The records so far as a view without an index: only for reading in revision order.
    pub(crate) fn history_view(&self) -> View {
        let versions = Versions {
            history: self.mvcc.history.segments().clone(),
            index: Index::default(),
            revision: self.mvcc.revision,
            compact_revision: self.mvcc.compact_revision(),
        };
        View::new(versions, self.mvcc.sizes())
    }

    /// The finished store, at a revision that was not known at the beginning.
    pub(crate) fn finish_at(mut self, revision: Revision) -> Mvcc {
        assert!(self.last.main <= revision, "no record is newer than the store");
        self.mvcc.revision = revision;
        self.finish()
    }

    /// Builds a store from all of its records.
    ///
    /// # Errors
    /// [`LoadError`].
    pub fn load<'a>(
        records: impl IntoIterator<Item = KvRef<'a>>,
        revision: Revision,
        compact_revision: Revision,
    ) -> Result<Mvcc, LoadError> {
        let mut loader = Self::new(revision, compact_revision);
        let mut records = records.into_iter();
        loop {
            let next: Vec<_> = records.by_ref().take(AHEAD).collect();
            if next.is_empty() {
                return Ok(loader.finish());
            }
            loader.push(&next)?;
        }
    }

    /// The finished store.
    #[must_use]
    pub fn finish(mut self) -> Mvcc {
        self.build_index();
        self.mvcc
    }
}

#[cfg(test)]
#[path = "load_tests.rs"]
mod tests;
