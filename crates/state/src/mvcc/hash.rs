//! The hash of all keys, equal to the result of etcd's `HashKV` after the same requests.
//!
//! It is the CRC-32C of the name of etcd's bucket and of each record as etcd stores it, in revision
//! order. It does not depend on how far a compaction has got. Two differences remain. For a
//! revision at which etcd has compacted since it started, etcd repeats the hash from before that
//! compaction. Here the current state counts, as in an etcd that was restarted.
//!
//! And etcd takes a store for empty if the hashed revision has deleted and put again every key that
//! is left. This hash cannot follow it there, because it is part of the digests that are stored.

use basics::varint;

use super::events::Events;
use super::lookup::Lookup;
use super::record::KvRef;
use super::retained::Visible;
use super::versions::Versions;
use crate::ids::{ModRevision, Revision};
use crate::outcome::Refusal;
use crate::range::KeyRange;

/// The result of `HashKV`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyValueHash {
    /// The hash.
    pub hash: u32,
    /// The compacted revision at that time.
    pub compact_revision: Revision,
    /// The revision that was hashed.
    pub revision: Revision,
}

/// The hash at `revision`. Fails if a value cannot be read.
pub(super) fn at(versions: &Versions, revision: Revision) -> Result<u32, Refusal> {
    let mut hasher = older(versions, revision);
    above_compacted(versions, revision).for_each(|kv| hasher.add(&kv));
    match hasher.unreadable {
        Some(at) => Err(Refusal::Unreadable(at)),
        None => Ok(hasher.finish()),
    }
}

/// Hashes the records up to the compacted revision: those that are their key's visible version at
/// `revision`. If no key exists then, etcd counts everything that the compaction has retained.
pub(super) fn older(versions: &Versions, revision: Revision) -> RecordHasher {
    let compacted = versions.compact_revision;
    let is_empty = revision.0 > 0
        && Lookup::new(versions, &KeyRange::everything(), revision).keys().next().is_none();
    let visible_at = if is_empty { compacted } else { revision };
    let visible = Visible::new(versions, compacted, visible_at);

    let mut hasher = RecordHasher::new();
    let old = Events::new(versions, Revision(0));
    for kv in old.take_while(|kv| kv.mod_revision <= compacted.min(revision)) {
        if visible.contains(kv.at()) {
            hasher.add(&kv);
        }
    }
    hasher
}

/// Hashes the records above the compacted revision, to be combined by
/// [`RecordHasher::followed_by`].
pub(super) fn newer(versions: &Versions) -> RecordHasher {
    let mut hasher = RecordHasher::continuation();
    above_compacted(versions, versions.revision).for_each(|kv| hasher.add(&kv));
    hasher
}

fn above_compacted(versions: &Versions, upto: Revision) -> impl Iterator<Item = KvRef<'_>> {
    let after = versions.compact_revision.max(Revision(0)).next();
    Events::new(versions, after).take_while(move |kv| kv.mod_revision <= upto)
}

/// The size of the buffer. One large CRC is faster than many small ones.
const BUFFER: usize = 32 << 10;

/// Hashes records one after the other.
pub(crate) struct RecordHasher {
    crc: u32,
    /// The number of bytes that `crc` covers.
    bytes: usize,
    buffer: Vec<u8>,
    records: u64,
    /// The first record whose value could not be read. Those after it are ignored, and the hash
    /// matches no other.
    unreadable: Option<ModRevision>,
}

impl RecordHasher {
    pub(crate) fn new() -> Self {
        Self { crc: crc32c::crc32c(b"key"), ..Self::continuation() }
    }

    /// For records that follow those of another hasher; see [`RecordHasher::followed_by`].
    pub(crate) fn continuation() -> Self {
        Self { crc: 0, bytes: 0, buffer: Vec::with_capacity(BUFFER), records: 0, unreadable: None }
    }

    /// The number of records so far.
    pub(crate) fn records(&self) -> u64 {
        self.records
    }

    pub(crate) fn add(&mut self, kv: &KvRef<'_>) {
        if self.unreadable.is_some() {
            return;
        }
        let Ok(value) = kv.value.try_read() else {
            self.unreadable = Some(kv.at());
            return;
        };

        // The key in etcd's bucket.
        let out = &mut self.buffer;
        out.extend_from_slice(&kv.mod_revision.0.to_be_bytes());
        out.push(b'_');
        out.extend_from_slice(&u64::from(kv.sub).to_be_bytes());
        if kv.tombstone {
            out.push(b't');
        }

        // The value in etcd's bucket: an `mvccpb.KeyValue`, with the numbers of its fields.
        length(out, 1, kv.key.len());
        out.extend_from_slice(kv.key);
        if !kv.tombstone {
            number(out, 2, kv.create_revision.0);
            number(out, 3, kv.mod_revision.0);
            number(out, 4, kv.version);
            length(out, 5, kv.value.len());
            if kv.value.len() < BUFFER {
                out.extend_from_slice(&value);
            } else {
                self.flush();
                self.crc = crc32c::crc32c_append(self.crc, &value);
                self.bytes += kv.value.len();
            }
            number(&mut self.buffer, 6, kv.lease.0);
        }

        self.records += 1;
        if self.buffer.len() >= BUFFER {
            self.flush();
        }
    }

    fn flush(&mut self) {
        self.crc = crc32c::crc32c_append(self.crc, &self.buffer);
        self.bytes += self.buffer.len();
        self.buffer.clear();
    }

    /// The hash.
    pub(crate) fn finish(mut self) -> u32 {
        self.flush();
        self.crc
    }

    /// The hash of these records and those of `others` after them.
    pub(crate) fn followed_by(self, mut others: Self) -> u32 {
        others.flush();
        crc32c::crc32c_combine(self.finish(), others.crc, others.bytes)
    }
}

/// A protobuf field with a number; nothing for 0.
fn number(out: &mut Vec<u8>, field: u8, value: i64) {
    if value != 0 {
        out.push(field << 3);
        varint::put(out, value as u64);
    }
}

/// The tag and length of a protobuf field with bytes; nothing if there are none.
fn length(out: &mut Vec<u8>, field: u8, len: usize) {
    if len > 0 {
        out.push(field << 3 | 2);
        varint::put(out, len as u64);
    }
}
