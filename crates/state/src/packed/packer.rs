//! Puts the records of a state that no kept pack has into new packs.
//!
//! The keys of a pack are, for each record: u length of its value, and the record as in a block,
//! with the value left empty if it belongs into a value file.

use std::collections::VecDeque;
use std::iter::Peekable;

use bytes::{Bytes, BytesMut};

use super::manifest::{Pack, PackPlace, PackedCheckpoint, size_of};
use super::revisions::RevisionsWriter;
use crate::checkpoint::block::{self, BlockKind};
use crate::checkpoint::{BLOCK, Checkpoint, record};
use crate::codec::put_unsigned;
use crate::digest::Digest;
use crate::ids::ModRevision;
use crate::mvcc::{DamagedValue, KvRef, MAX_INLINE};

/// A new member makes one segment of each pack, whose revisions must be this close.
const MAX_SPAN: i64 = i32::MAX as i64;

/// Makes a packed checkpoint. The caller stores each [`Packer::next_pack`], and then calls
/// [`Packer::finish`].
pub struct Packer<'a> {
    checkpoint: &'a Checkpoint,
    records: Peekable<Box<dyn Iterator<Item = KvRef<'a>> + 'a>>,
    /// The number of records that have been taken from `records`.
    count: u64,
    /// The kept packs that `records` has not reached yet.
    kept: VecDeque<Pack>,
    done: Vec<Pack>,
    pack_bytes: u64,
}

impl<'a> Packer<'a> {
    /// `kept` are some of the [packs worth keeping](super::packs_worth_keeping) for this very
    /// state. A new pack ends once it has `pack_bytes`, which must be below 1 GiB.
    #[must_use]
    pub fn new(checkpoint: &'a Checkpoint, kept: Vec<Pack>, pack_bytes: u64) -> Self {
        let records: Box<dyn Iterator<Item = _>> = Box::new(checkpoint.view.records());
        let records = records.peekable();
        Self { checkpoint, records, count: 0, kept: kept.into(), done: Vec::new(), pack_bytes }
    }

    /// The next pack to store; `None` if all records are in one.
    pub fn next_pack(&mut self) -> Option<NewPack<'_, 'a>> {
        loop {
            let next = self.records.peek()?.at();
            let Some(pack) = self.kept.pop_front_if(|pack| pack.live.first <= next) else { break };
            while self.records.next_if(|kv| kv.at() <= pack.live.last).is_some() {
                self.count += 1;
            }
            self.done.push(pack);
        }

        let live = RevisionsWriter::default();
        let keys = BytesMut::new();
        Some(NewPack { packer: self, live, size: 0, keys, last: ModRevision::default() })
    }

    /// The manifest. `digest` is that of the state, if it has been computed.
    ///
    /// # Panics
    /// If a record is in no pack.
    #[must_use]
    pub fn finish(mut self, digest: Option<Digest>) -> PackedCheckpoint {
        assert!(self.records.peek().is_none() && self.kept.is_empty(), "all records are packed");
        let without_keys = || Digest { keys: 0, rest: self.checkpoint.digest_of_rest() };
        PackedCheckpoint {
            head: self.checkpoint.blocks_before_records().collect::<Vec<_>>().concat().into(),
            trailer: self.checkpoint.trailer(self.count, digest.unwrap_or_else(without_keys)),
            has_digest: digest.is_some(),
            packs: self.done,
        }
    }
}

/// A pack in the making. It yields its blocks, each of which is encoded when it is reached. After
/// an error its packer is of no use.
pub struct NewPack<'p, 'a> {
    packer: &'p mut Packer<'a>,
    live: RevisionsWriter,
    size: u64,
    keys: BytesMut,
    /// The revision of the last record in `keys`.
    last: ModRevision,
}

impl<'a> NewPack<'_, 'a> {
    /// The keys of the blocks so far.
    #[must_use]
    pub fn keys(&self) -> &[u8] {
        &self.keys
    }

    /// Adds the pack to the checkpoint, once its blocks have been stored at `place`.
    ///
    /// # Panics
    /// If no block has been taken.
    pub fn finish(self, place: PackPlace) {
        let live = self.live.finish().expect("a pack has a record");
        self.packer.done.push(Pack { place, size: self.size, live_size: self.size, live });
    }

    /// The next record, if it belongs into this pack.
    fn next_record(&mut self) -> Option<KvRef<'a>> {
        let Packer { checkpoint, records, kept, pack_bytes, .. } = &mut *self.packer;

        // Most of the history is dead by the next checkpoint. The records that have outlived a
        // compaction would then be written again with its few survivors, each time.
        let is_history = |revision| revision > checkpoint.view.compact_revision();
        records.next_if(|kv| {
            let is_kept = kept.front().is_some_and(|pack| pack.live.first <= kv.at());
            let fits = |first: ModRevision| {
                self.size < *pack_bytes
                    && is_history(first.main) == is_history(kv.mod_revision)
                    && kv.mod_revision.0 - first.main.0 <= MAX_SPAN
            };
            !is_kept && self.live.first.is_none_or(fits)
        })
    }
}

impl Iterator for NewPack<'_, '_> {
    type Item = Result<Bytes, DamagedValue>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut out = block::begin(0);
        let mut last = ModRevision::default();
        while out.len() < BLOCK
            && let Some(kv) = self.next_record()
        {
            let value = match kv.read_value() {
                Ok(value) => value,
                Err(damaged) => return Some(Err(damaged)),
            };
            record::encode(&mut out, &mut last, &kv, &value);

            let inline = if value.len() <= MAX_INLINE { &value[..] } else { &[] };
            put_unsigned(&mut self.keys, value.len() as u64);
            record::encode(&mut self.keys, &mut self.last, &kv, inline);

            self.live.push(kv.at());
            self.size += size_of(&kv);
            self.packer.count += 1;
        }
        (out.len() > block::HEAD).then(|| Ok(block::finish(out, BlockKind::Records)))
    }
}
