//! Encodes a checkpoint from the records of another store, one after the other, without holding the
//! keys in memory. The result is the same, byte for byte, as that of a state with these records.
//!
//! This requires that the other store has finished its compaction, so that each key has at most one
//! record up to the compacted revision. Otherwise the caller gets an error and has to build the
//! state.

use std::collections::{HashMap, HashSet};
use std::hash::BuildHasherDefault;

use bytes::{Bytes, BytesMut};

use super::block::{self, BlockKind};
use super::{BLOCK, Checkpoint, record};
use crate::digest::Digest;
use crate::ids::{LeaseId, ModRevision, Revision};
use crate::mvcc::{IdentityHasher, KeyHash, KvRef, LoadError, MAX_CHANGES, RecordHasher};

/// The reason for which the records cannot be streamed into a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StreamError {
    /// They are not a valid store.
    #[error("{0}")]
    Invalid(LoadError),
    /// They have to be loaded into a state, because the other store has not finished its compaction
    /// or has no keys.
    #[error("the records have to be loaded into a state")]
    NeedsState,
}

/// Two hashes of a key with random seeds. They stand for the key, since two keys are all but
/// certain to differ in one of them.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Fingerprint {
    first: u64,
    second: u64,
}

/// The records up to the compacted revision, one for each key.
#[derive(Default)]
struct OldRecords {
    /// The keys by their first hash.
    keys: HashMap<u64, OldKey, BuildHasherDefault<IdentityHasher>>,
    /// For each record: whether it is still the newest version of an existing key.
    newest: Vec<bool>,
}

struct OldKey {
    second_hash: u64,
    /// The index of its record in [`OldRecords::newest`].
    record: usize,
}

/// Encodes a checkpoint from records. Call [`StreamedCheckpoint::first_blocks`]; then
/// [`StreamedCheckpoint::push`] for each record; then, if
/// [`StreamedCheckpoint::needs_second_pass`], [`StreamedCheckpoint::push_again`] for the older
/// records once more; then [`StreamedCheckpoint::finish`].
pub struct StreamedCheckpoint {
    /// Everything but the keys.
    checkpoint: Checkpoint,
    compacted: Revision,
    hashes: [KeyHash; 2],
    open: BytesMut,
    /// The revision of the last record, and of the last one in the open block.
    last: ModRevision,
    last_in_block: ModRevision,
    count: u64,
    old: OldRecords,
    /// True if the last record is not a tombstone.
    last_exists: bool,
    /// The keys whose newest version has a lease that does not exist.
    without_lease: HashSet<Fingerprint>,
    old_hasher: RecordHasher,
    new_hasher: RecordHasher,
    /// The number of older records in the second pass so far.
    second_pass: usize,
}

impl StreamedCheckpoint {
    /// `checkpoint` has everything but the keys. The two hash functions must have random seeds, so
    /// that clients cannot choose keys that collide.
    #[must_use]
    pub fn new(checkpoint: Checkpoint, hashes: [KeyHash; 2]) -> Self {
        let compacted = checkpoint.view.compact_revision();
        Self {
            checkpoint,
            compacted,
            hashes,
            open: block::begin(BLOCK + BLOCK / 16),
            last: ModRevision::default(),
            last_in_block: ModRevision::default(),
            count: 0,
            old: OldRecords::default(),
            last_exists: false,
            without_lease: HashSet::new(),
            old_hasher: RecordHasher::new(),
            new_hasher: RecordHasher::continuation(),
            second_pass: 0,
        }
    }

    /// The blocks before those of the records.
    pub fn first_blocks(&self) -> impl Iterator<Item = Bytes> + '_ {
        self.checkpoint.blocks_before_records()
    }

    /// Adds a record. Returns a block when one is full.
    ///
    /// # Errors
    /// [`StreamError`]. The checkpoint cannot be finished then.
    pub fn push(&mut self, kv: &KvRef<'_>) -> Result<Option<Bytes>, StreamError> {
        let at = kv.at();
        if at <= self.last {
            return Err(StreamError::Invalid(LoadError::OutOfOrder(at)));
        }
        let revisions = Revision(1)..=self.checkpoint.view.revision();
        if !revisions.contains(&at.main) || at.sub >= MAX_CHANGES {
            return Err(StreamError::Invalid(LoadError::OutOfBounds(at)));
        }

        self.last = at;
        self.last_exists = !kv.tombstone;
        if at.main <= self.compacted {
            self.add_old(kv)?;
        } else {
            self.add_new(kv);
        }

        record::encode(&mut self.open, &mut self.last_in_block, kv, &kv.value.read());
        self.count += 1;
        Ok((self.open.len() >= BLOCK).then(|| self.close()))
    }

    fn close(&mut self) -> Bytes {
        self.last_in_block = ModRevision::default();
        let next = block::begin(BLOCK + BLOCK / 16);
        block::finish(std::mem::replace(&mut self.open, next), BlockKind::Records)
    }

    fn fingerprint(&self, key: &[u8]) -> Fingerprint {
        let [one, other] = &self.hashes;
        Fingerprint { first: one(key), second: other(key) }
    }

    fn add_old(&mut self, kv: &KvRef<'_>) -> Result<(), StreamError> {
        let fingerprint = self.fingerprint(kv.key);
        let key = OldKey { second_hash: fingerprint.second, record: self.old.newest.len() };

        // A second record of a key, or an older tombstone, shows an unfinished compaction. Two keys
        // with the same first hash end here too, which costs only time.
        let before = self.old.keys.insert(fingerprint.first, key);
        if before.is_some() || (kv.tombstone && kv.mod_revision < self.compacted) {
            return Err(StreamError::NeedsState);
        }

        self.old.newest.push(!kv.tombstone);
        // A tombstone exactly at the compacted revision is retained, but HashKV leaves it out.
        if !kv.tombstone {
            self.old_hasher.add(kv);
        }
        self.track_lease(kv, fingerprint);
        Ok(())
    }

    fn add_new(&mut self, kv: &KvRef<'_>) {
        self.new_hasher.add(kv);
        if self.old.newest.is_empty() && self.without_lease.is_empty() && self.lease_exists(kv) {
            return;
        }
        let fingerprint = self.fingerprint(kv.key);
        if let Some(old) = self.old.keys.get(&fingerprint.first)
            && old.second_hash == fingerprint.second
        {
            self.old.newest[old.record] = false;
        }
        self.track_lease(kv, fingerprint);
    }

    fn lease_exists(&self, kv: &KvRef<'_>) -> bool {
        let leases = &self.checkpoint.leases;
        kv.lease == LeaseId::NONE || leases.binary_search_by_key(&kv.lease, |(id, _)| *id).is_ok()
    }

    fn track_lease(&mut self, kv: &KvRef<'_>, fingerprint: Fingerprint) {
        if !self.lease_exists(kv) {
            self.without_lease.insert(fingerprint);
        } else if !self.without_lease.is_empty() {
            self.without_lease.remove(&fingerprint);
        }
    }

    /// True if the records up to the compacted revision are needed a second time. HashKV covers
    /// those that are still their key's newest version, which is known only after the last record.
    #[must_use]
    pub fn needs_second_pass(&mut self) -> bool {
        let old = self.old.newest.iter().filter(|newest| **newest).count() as u64;
        if old == self.old_hasher.records() {
            self.second_pass = self.old.newest.len();
            return false;
        }
        self.old_hasher = RecordHasher::new();
        true
    }

    /// Adds the next record of the second pass. Returns whether more are needed.
    pub fn push_again(&mut self, kv: &KvRef<'_>) -> bool {
        if self.old.newest.get(self.second_pass).is_some_and(|newest| *newest) {
            self.old_hasher.add(kv);
        }
        self.second_pass += 1;
        self.second_pass < self.old.newest.len()
    }

    /// The last blocks, the digest, and the number of keys whose lease does not exist.
    ///
    /// # Errors
    /// [`StreamError::NeedsState`].
    pub fn finish(mut self) -> Result<(Vec<Bytes>, Digest, u64), StreamError> {
        assert_eq!(self.second_pass, self.old.newest.len(), "the second pass is complete");

        // If no key exists, HashKV covers all old records.
        let any_exists = self.last_exists || self.old_hasher.records() > 0;
        if !any_exists && !self.old.newest.is_empty() {
            return Err(StreamError::NeedsState);
        }

        let mut blocks = Vec::with_capacity(2);
        if self.open.len() > block::HEAD {
            blocks.push(self.close());
        }

        let keys = self.old_hasher.followed_by(self.new_hasher);
        let digest = Digest { keys, rest: self.checkpoint.digest_of_rest() };
        blocks.push(self.checkpoint.trailer(self.count, digest));
        Ok((blocks, digest, self.without_lease.len() as u64))
    }
}

#[cfg(test)]
#[path = "streamed_tests.rs"]
mod tests;
