//! Restores a state from a checkpoint. Damaged bytes are an error that names the offset; nothing is
//! repaired.
//!
//! Each block has a checksum, which shows that its bytes are those that were written. The digest in
//! the trailer shows more: that the state which was built from them is the one that was pinned. No
//! state leaves the loader without that comparison. An incremental checkpoint leaves the keys out
//! of it, because hashing them would read every value file.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::checkpoint::block::{self, BlockKind};
use crate::checkpoint::{IMPORT_FORMAT, MAGIC, auth, cluster, intake, record};
use crate::codec::{DecodeError, Reader, fields};
use crate::digest::Digest;
use crate::ids::{Epoch, LeaseId, MemberId, ModRevision, Revision, Slot, Timestamp};
use crate::incremental::{IncrementalCheckpoint, Manifest};
use crate::mvcc::{
    AwaitedFile, ImageLoader, KeyHash, KeyTable, Layout, Loader, MAX_INLINE, RecordHasher, Sizes,
    Value, ValueFile, View,
};
use crate::outcome::Alarm;
use crate::packed::{Pack, PackReader};
use crate::state::State;

/// The reason for which a checkpoint could not be loaded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CheckpointError {
    /// A block is damaged or was written by a newer version. The offset is that in the checkpoint.
    #[error(transparent)]
    Block(#[from] DecodeError),
    /// All blocks are valid, but the loaded state has another digest than the one that was written.
    #[error("its digest is {written}, that of the loaded state {loaded}")]
    Digest {
        /// The digest in the checkpoint.
        written: Digest,
        /// The digest of the loaded state.
        loaded: Digest,
    },
}

/// The number of records that are loaded at once.
const BATCH: usize = 64;

/// Receives the bytes of a checkpoint in portions of any size and returns the state.
#[derive(Default)]
pub struct CheckpointLoader {
    unread: BytesMut,
    /// The offset of `unread` in the checkpoint.
    offset: usize,
    state: State,
    hash: Option<KeyHash>,
    keys: Option<Loader>,
    /// Present for an incremental checkpoint.
    image: Option<(Manifest, ImageLoader)>,
    /// The kind of the last block.
    last: Option<BlockKind>,
    records: u64,
    /// The revisions of all versions with a lease.
    leased: Vec<ModRevision>,
    written: Option<Digest>,
}

impl CheckpointLoader {
    /// A loader before the first byte.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// A loader with a hash function for [`Loader::with_hash`].
    #[must_use]
    pub fn with_hash(hash: KeyHash) -> Self {
        Self { hash: Some(hash), ..Self::default() }
    }

    /// Adds the next portion.
    ///
    /// # Errors
    /// It is damaged or newer. The loader cannot be used afterwards.
    pub fn push(&mut self, portion: &[u8]) -> Result<(), CheckpointError> {
        self.unread.extend_from_slice(portion);
        while let Some((kind, length)) = block::first(&self.unread, self.offset)? {
            let block = self.unread.split_to(length).freeze();
            self.block(kind, &block)?;
        }
        Ok(())
    }

    /// As [`CheckpointLoader::push`], but does not copy complete blocks.
    ///
    /// # Errors
    /// As [`CheckpointLoader::push`].
    pub fn push_owned(&mut self, mut portion: Bytes) -> Result<(), CheckpointError> {
        while self.unread.is_empty() {
            let Some((kind, length)) = block::first(&portion, self.offset)? else { break };
            let block = portion.split_to(length);
            self.block(kind, &block)?;
        }
        self.push(&portion)
    }

    /// Adds the live records of `pack` from its `keys`, in place of its blocks. Their values are
    /// left to the value file `file`, which has yet to be written. `allocate` gets the length of
    /// each, in the order of the keys, and returns its offset. The result is the file's key table.
    ///
    /// # Errors
    /// As [`CheckpointLoader::push`].
    pub fn push_keys(
        &mut self,
        pack: &Pack,
        keys: &Bytes,
        file: u64,
        mut allocate: impl FnMut(u32) -> u32,
    ) -> Result<Bytes, DecodeError> {
        let file: Arc<dyn ValueFile> = Arc::new(AwaitedFile(file));
        let live = PackReader::new(pack).live_keys(keys)?;
        let mut records: Vec<_> = live.iter().map(|(record, _)| record.as_kv()).collect();

        let has_block = |index: &usize| live[*index].1 as usize > MAX_INLINE;
        let mut in_file: Vec<_> = (0..live.len()).filter(has_block).collect();
        in_file.sort_by_key(|index| records[*index].key);
        for index in in_file {
            let (_, len) = live[index];
            records[index].value = Value::OnDisk { file: &file, offset: allocate(len), len };
        }

        let damaged = |what| DecodeError::Damaged { what, offset: 0 };
        let loader = self.keys.as_mut().ok_or_else(|| damaged("records before the header"))?;
        let table = loader.push_file(&records, &file).map_err(|_| damaged("an invalid record"))?;
        let leased = records.iter().filter(|kv| kv.lease != LeaseId::NONE);
        self.leased.extend(leased.map(|kv| kv.at()));
        self.records += records.len() as u64;
        Ok(table)
    }

    /// The size of the store so far.
    #[must_use]
    pub fn sizes(&self) -> Sizes {
        self.keys.as_ref().map(Loader::sizes).unwrap_or_default()
    }

    /// Ends a load by [`CheckpointLoader::push_keys`]. No value of a file can be read from the
    /// state, so it is given as the checkpoint that names those files.
    ///
    /// # Errors
    /// As [`CheckpointLoader::finish`].
    pub fn finish_keys_only(self) -> Result<IncrementalCheckpoint, CheckpointError> {
        let state = self.finish_incremental(Vec::new())?;
        Ok(IncrementalCheckpoint::pin(&state, state.sizes().in_use))
    }

    /// Lets the caller move the values so far to disk if they are `too_large`. That makes the rest
    /// slower.
    pub fn layout_if(&mut self, too_large: impl FnOnce(Sizes) -> bool) -> Option<Layout<'_>> {
        self.keys.as_mut()?.layout_if(too_large)
    }

    /// The value files that the checkpoint refers to; `None` for a full checkpoint.
    #[must_use]
    pub fn manifest(&self) -> Option<&Manifest> {
        self.image.as_ref().map(|(manifest, _)| manifest)
    }

    /// The state of an incremental checkpoint, given the key tables of the manifest's files.
    ///
    /// # Errors
    /// As [`CheckpointLoader::finish`].
    pub fn finish_incremental(mut self, tables: Vec<KeyTable>) -> Result<State, CheckpointError> {
        let written = self.finish_keys()?;
        if let Some((_, image)) = self.image.take() {
            self.leased = image.fill(&mut self.state.keyspace.mvcc, tables);
        }
        self.verified(written, 0)
    }

    /// The state of a full checkpoint.
    ///
    /// # Errors
    /// The checkpoint is incomplete, or the digest does not match.
    pub fn finish(self) -> Result<State, CheckpointError> {
        let recent = self.recent_records();
        self.finish_with(|| recent.hash())
    }

    /// The longer part of the digest, which another thread can compute after the last portion.
    #[must_use]
    pub fn recent_records(&self) -> RecentRecords {
        RecentRecords(self.keys.as_ref().map(Loader::history_view))
    }

    /// As [`CheckpointLoader::finish`], with the result of [`RecentRecords::hash`] from another
    /// thread. `recent` is called last.
    ///
    /// # Errors
    /// As [`CheckpointLoader::finish`].
    pub fn finish_with(
        mut self,
        recent: impl FnOnce() -> RecentHash,
    ) -> Result<State, CheckpointError> {
        if self.image.is_some() {
            let what = "it refers to the value files of a data directory";
            return Err(DecodeError::Damaged { what, offset: 0 }.into());
        }
        let written = self.finish_keys()?;
        let keys = self.state.view().hash_with(recent().0);
        self.verified(written, keys)
    }

    /// Moves the records into the state. Returns the trailer's digest.
    fn finish_keys(&mut self) -> Result<Digest, CheckpointError> {
        let offset = self.offset + self.unread.len();
        let whole = self.unread.is_empty();
        let (Some(written), Some(keys), true) = (self.written, self.keys.take(), whole) else {
            return Err(DecodeError::Damaged { what: "it ends too early", offset }.into());
        };
        self.state.keyspace.mvcc = keys.finish();
        Ok(written)
    }

    fn verified(mut self, written: Digest, keys: u32) -> Result<State, CheckpointError> {
        self.state.keyspace.restore_leases(&self.leased);
        let loaded = Digest { keys, rest: self.state.checkpoint().digest_of_rest() };
        if written != loaded {
            return Err(CheckpointError::Digest { written, loaded });
        }
        Ok(self.state)
    }

    fn block(&mut self, kind: BlockKind, block: &Bytes) -> Result<(), DecodeError> {
        let begin = self.offset + block::HEAD;
        let payload = block.slice(block::HEAD..);
        self.payload(kind, &payload).map_err(|error| shift(error, begin))?;
        self.offset = begin + payload.len();
        Ok(())
    }

    fn payload(&mut self, kind: BlockKind, payload: &Bytes) -> Result<(), DecodeError> {
        let mut reader = Reader::new(payload);
        if self.written.is_some() {
            return reader.damaged("bytes after the end");
        }

        let in_place = match self.last.replace(kind) {
            None => kind == BlockKind::Header,
            Some(last) => kind.may_follow(last),
        };
        if !in_place {
            return reader.damaged("a block in the wrong place");
        }

        match kind {
            BlockKind::Header => self.header(&mut reader)?,
            BlockKind::Auth => self.state.auth = Arc::new(auth::decode(&mut reader)?),
            BlockKind::Cluster => self.state.cluster = cluster::decode(&mut reader)?,
            BlockKind::Import => self.state.intake = Some(Arc::new(intake::decode(&mut reader)?)),
            BlockKind::Leases => self.leases(&mut reader)?,
            BlockKind::Records => self.records(&mut reader)?,
            BlockKind::Files | BlockKind::Segment | BlockKind::Index => {
                self.image(kind, &mut reader)?
            }
            BlockKind::Trailer => self.trailer(&mut reader)?,
        }
        if reader.remaining() != 0 {
            return reader.damaged("a block that is longer than its content");
        }
        Ok(())
    }

    fn header(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        for expected in MAGIC {
            if reader.byte()? != *expected {
                return reader.damaged("not a checkpoint");
            }
        }

        let offset = reader.offset();
        let found = reader.unsigned()?;
        if found == 0 {
            return reader.damaged("format 0");
        }
        if found > IMPORT_FORMAT {
            let what = "checkpoint format";
            let understood = IMPORT_FORMAT;
            return Err(DecodeError::Newer { what, found, understood, offset });
        }

        self.state.slot = Slot(reader.unsigned()?);
        self.state.epoch = Epoch(reader.unsigned()?);
        self.state.clock = Timestamp(reader.unsigned()?);
        let revision = Revision(reader.signed()?);
        let compact_revision = Revision(reader.signed()?);
        let bounds = Revision::NEVER_COMPACTED..=revision;
        if revision < Revision::FIRST || !bounds.contains(&compact_revision) {
            return reader.damaged("impossible revisions");
        }

        for _ in 0..reader.count()? {
            let member = MemberId(reader.unsigned()?);
            self.state.alarms.restore(Alarm { member, alarm: fields::alarm_type(reader)? });
        }

        self.keys = Some(match self.hash.take() {
            Some(hash) => Loader::with_hash(revision, compact_revision, hash),
            None => Loader::new(revision, compact_revision),
        });
        Ok(())
    }

    fn leases(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        while reader.remaining() > 0 {
            let id = LeaseId(reader.signed()?);
            let ttl = reader.signed()?;
            if self.state.keyspace.leases.grant(id, ttl).is_err() {
                return reader.damaged("an invalid lease, or one twice");
            }
        }
        Ok(())
    }

    fn records(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        let mut last = ModRevision::default();
        let Some(keys) = &mut self.keys else { return reader.damaged("records before the header") };
        while reader.remaining() > 0 {
            let mut some = Vec::with_capacity(BATCH);
            while reader.remaining() > 0 && some.len() < BATCH {
                some.push(record::decode(reader, &mut last)?);
            }
            let some: Vec<_> = some.iter().map(record::Record::as_kv).collect();
            if some.iter().any(|kv| kv.key.is_empty()) || keys.push(&some).is_err() {
                return reader.damaged("an invalid record");
            }

            let leased = some.iter().filter(|kv| kv.lease != LeaseId::NONE);
            self.leased.extend(leased.map(|kv| kv.at()));
            self.records += some.len() as u64;
        }
        Ok(())
    }

    fn image(&mut self, kind: BlockKind, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        match (kind, &mut self.image) {
            (BlockKind::Files, None) if self.records == 0 => {
                let full_due_in = reader.unsigned()?;
                let image = ImageLoader::decode_files(reader)?;
                self.image = Some((Manifest { files: image.files(), full_due_in }, image));
                Ok(())
            }
            (BlockKind::Segment, Some((_, image))) => image.decode_segment(reader),
            (BlockKind::Index, Some((_, image))) => image.decode_index(reader),
            _ => reader.damaged("a block in the wrong place"),
        }
    }

    fn trailer(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        let records = reader.unsigned()?;
        let leases = reader.unsigned()?;
        if records != self.records || leases != self.state.leases().count() as u64 {
            return reader.damaged("records or leases are missing");
        }
        self.written = Some(Digest { keys: reader.fixed32()?, rest: reader.fixed32()? });
        Ok(())
    }
}

/// The loaded records above the compacted revision, for the digest.
pub struct RecentRecords(Option<View>);

/// The hash of [`RecentRecords`].
pub struct RecentHash(RecordHasher);

impl RecentRecords {
    /// Hashes the records. Reads all of them.
    #[must_use]
    pub fn hash(&self) -> RecentHash {
        RecentHash(self.0.as_ref().map_or_else(RecordHasher::continuation, View::hash_newer))
    }
}

/// Turns an offset within a block's payload into one within the checkpoint.
fn shift(error: DecodeError, by: usize) -> DecodeError {
    match error {
        DecodeError::Newer { what, found, understood, offset } => {
            DecodeError::Newer { what, found, understood, offset: offset + by }
        }
        DecodeError::Damaged { what, offset } => DecodeError::Damaged { what, offset: offset + by },
    }
}
