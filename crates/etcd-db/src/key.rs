//! The `key` bucket: revision → one version of a key (`mvccpb.KeyValue`). A tombstone has a `t`
//! after its revision and stores only the key.

use state::{KvRef, LeaseId, ModRevision, Revision, Value};

use super::Malformed;
use super::protobuf::{Fields, put_length, put_number};

/// The length of an encoded revision: main revision, `_`, sub revision, both big-endian.
pub const REVISION: usize = 17;
const SEPARATOR: usize = 8;
const TOMBSTONE: u8 = b't';

/// A revision encoded as a key of the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RevisionKey {
    bytes: [u8; REVISION + 1],
    len: usize,
}

impl RevisionKey {
    pub(crate) fn of(at: ModRevision, tombstone: bool) -> Self {
        let mut bytes = [b'_'; REVISION + 1];
        bytes[..SEPARATOR].copy_from_slice(&at.main.0.to_be_bytes());
        bytes[SEPARATOR + 1..REVISION].copy_from_slice(&u64::from(at.sub).to_be_bytes());
        bytes[REVISION] = TOMBSTONE;
        Self { bytes, len: REVISION + usize::from(tombstone) }
    }

    pub(crate) fn as_slice(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

/// What a key of the bucket tells about its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordKey {
    /// The record's revision.
    pub at: ModRevision,
    /// True if it is a deletion.
    pub tombstone: bool,
}

/// Decodes a key of the bucket.
pub fn decode_revision(key: &[u8]) -> Result<RecordKey, Malformed> {
    let tombstone = match key.len() {
        REVISION => false,
        len if len == REVISION + 1 && key[REVISION] == TOMBSTONE => true,
        _ => return Err(Malformed("the key is not a revision: wrong length")),
    };
    if key[SEPARATOR] != b'_' {
        return Err(Malformed("the key is not a revision: no '_' between its numbers"));
    }

    let number = |from: usize| {
        let mut bytes = [0; 8];
        bytes.copy_from_slice(&key[from..from + 8]);
        u64::from_be_bytes(bytes)
    };
    let main = i64::try_from(number(0));
    let sub = u32::try_from(number(SEPARATOR + 1));
    let (Ok(main), Ok(sub)) = (main, sub) else {
        return Err(Malformed("the key is not a revision: a number out of range"));
    };
    Ok(RecordKey { at: ModRevision { main: Revision(main), sub }, tombstone })
}

/// The bytes of an encoded `KeyValue` that surround its key and value, so that those need no copy.
#[derive(Debug, Default)]
pub(crate) struct Message {
    around: Vec<u8>,
    /// The offsets in `around` at which the key and the value belong.
    before: usize,
    between: usize,
}

impl Message {
    /// Encodes the fields of `kv`, reusing the buffer.
    pub(crate) fn set(&mut self, kv: &KvRef<'_>) {
        let out = &mut self.around;
        out.clear();
        put_length(out, 1, kv.key.len());
        self.before = out.len();
        if !kv.tombstone {
            put_number(out, 2, kv.create_revision.0);
            put_number(out, 3, kv.mod_revision.0);
            put_number(out, 4, kv.version);
            if !kv.value.is_empty() {
                put_length(out, 5, kv.value.len());
            }
        }
        self.between = out.len();
        put_number(out, 6, kv.lease.0);
    }

    /// Returns slices whose concatenation is the message.
    pub(crate) fn parts<'a>(&'a self, key: &'a [u8], value: &'a [u8]) -> [&'a [u8]; 5] {
        let (before, rest) = self.around.split_at(self.before);
        let (between, after) = rest.split_at(self.between - self.before);
        [before, key, between, value, after]
    }
}

/// Decodes the version stored at revision `at`. `previous` is not stored and stays `None`. Rejects
/// field values that etcd never writes.
pub fn decode(at: ModRevision, tombstone: bool, value: &[u8]) -> Result<KvRef<'_>, Malformed> {
    let kv = fields(value)?;
    if kv.key.is_empty() {
        return Err(Malformed("it has no key"));
    }
    if tombstone {
        // Only the key of a tombstone is meaningful.
        let deleted = KvRef { key: kv.key, mod_revision: at.main, sub: at.sub, tombstone, ..EMPTY };
        return Ok(deleted);
    }
    if kv.mod_revision != at.main {
        return Err(Malformed("its value names another revision than its key"));
    }
    if !(1..i64::MAX).contains(&kv.version) {
        return Err(Malformed("its version is out of range"));
    }
    if kv.create_revision <= Revision(0) || kv.create_revision > at.main {
        return Err(Malformed("its create revision is out of range"));
    }
    Ok(KvRef { sub: at.sub, ..kv })
}

const EMPTY: KvRef<'static> = KvRef {
    key: &[],
    value: Value::EMPTY,
    create_revision: Revision(0),
    mod_revision: Revision(0),
    sub: 0,
    version: 0,
    lease: LeaseId::NONE,
    tombstone: false,
    previous: None,
};

fn fields(message: &[u8]) -> Result<KvRef<'_>, Malformed> {
    let mut kv = EMPTY;
    for field in Fields::of(message) {
        let (number, field) = field?;
        match number {
            1 => kv.key = field.bytes(),
            2 => kv.create_revision = Revision(field.number().cast_signed()),
            3 => kv.mod_revision = Revision(field.number().cast_signed()),
            4 => kv.version = field.number().cast_signed(),
            5 => kv.value = field.bytes().into(),
            6 => kv.lease = LeaseId(field.number().cast_signed()),
            _ => {}
        }
    }
    Ok(kv)
}

/// Encodes a main revision, as `meta` stores the compaction revisions.
pub(crate) fn encode_main(revision: Revision) -> Vec<u8> {
    let at = ModRevision { main: revision, sub: 0 };
    let mut out = Vec::with_capacity(REVISION);
    out.extend_from_slice(RevisionKey::of(at, false).as_slice());
    out
}

/// The inverse of [`encode_main`]. Returns `None` for an invalid value.
pub(crate) fn decode_main(value: &[u8]) -> Option<Revision> {
    decode_revision(value).ok().filter(|key| !key.tombstone).map(|key| key.at.main)
}

/// Encodes a complete bucket entry.
#[cfg(test)]
pub(crate) fn encode(kv: &KvRef<'_>) -> super::Pair {
    let mut message = Message::default();
    message.set(kv);
    (
        RevisionKey::of(kv.at(), kv.tombstone).as_slice().to_vec(),
        message.parts(kv.key, &kv.value.read()).concat(),
    )
}
