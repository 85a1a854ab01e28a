//! A record of history: one version of a key.
//!
//! The encoding is: flags, key length, value length, the fields that the flags announce (create
//! revision and version; lease; previous revision; offset in the value file), key, and the value
//! unless it has an offset. Lengths and numbers are LEB128. Revisions are distances back from the
//! record's own revision, so a record can be copied to another segment unchanged.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;

use super::value::{DamagedValue, Value, ValueFile, ValueReadError};
use crate::ids::{LeaseId, ModRevision, Revision};
use crate::outcome::KeyValue;

const TOMBSTONE: u8 = 1;
const CREATED: u8 = 2;
const LEASED: u8 = 4;
const PREVIOUS: u8 = 8;
const ON_DISK: u8 = 16;
/// No header is longer.
pub(super) const HEADER_MAX: usize = 64;

/// One version of a key, borrowed from history. A tombstone has only a key and a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KvRef<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The value.
    pub value: Value<'a>,
    /// The revision at which the key was created.
    pub create_revision: Revision,
    /// The revision at which this version was written.
    pub mod_revision: Revision,
    /// The index of the change within that revision.
    pub sub: u32,
    /// The number of times the key was written since it was created, from 1.
    pub version: i64,
    /// The lease to which the key is attached.
    pub lease: LeaseId,
    /// True if this is a deletion.
    pub tombstone: bool,
    /// The revision of the key's previous change, which may have been compacted.
    pub previous: Option<ModRevision>,
}

impl<'a> KvRef<'a> {
    /// The revision of the change.
    #[must_use]
    pub const fn at(&self) -> ModRevision {
        ModRevision { main: self.mod_revision, sub: self.sub }
    }

    /// True if this version created the key.
    #[must_use]
    pub const fn is_create(&self) -> bool {
        !self.tombstone && self.version == 1
    }

    /// An owned copy.
    #[must_use]
    pub fn to_owned(&self) -> KeyValue {
        KeyValue {
            key: Bytes::copy_from_slice(self.key),
            value: self.value.read().into_owned().into(),
            create_revision: self.create_revision,
            mod_revision: self.mod_revision,
            version: self.version,
            lease: self.lease,
        }
    }

    /// As [`Value::try_read`], with an error that names the key.
    ///
    /// # Errors
    /// If the value is on disk and cannot be read.
    #[inline]
    pub fn read_value(&self) -> Result<Cow<'a, [u8]>, DamagedValue> {
        self.value.try_read().map_err(|error| self.damaged(&error))
    }

    /// Describes a failed read of this record's value.
    pub(super) fn damaged(&self, error: &ValueReadError) -> DamagedValue {
        let key = Bytes::copy_from_slice(self.key);
        let is_passing = matches!(error, ValueReadError::NotFetched { .. });
        DamagedValue { key, at: self.at(), cause: error.to_string(), is_passing }
    }

    /// A tombstone.
    pub(super) const fn deletion(key: &'a [u8], at: ModRevision, previous: ModRevision) -> Self {
        Self {
            key,
            value: Value::EMPTY,
            create_revision: Revision(0),
            mod_revision: at.main,
            sub: at.sub,
            version: 0,
            lease: LeaseId::NONE,
            tombstone: true,
            previous: Some(previous),
        }
    }

    /// Encodes everything before the key into `room`. `offset` is that of the value in the value
    /// file.
    pub(super) fn header<'r>(
        &self,
        room: &'r mut [u8; HEADER_MAX],
        offset: Option<u32>,
    ) -> &'r [u8] {
        let created = self.version == 1 && self.create_revision == self.mod_revision;
        let mut header = Header { bytes: room, len: 1 };
        let mut flags = 0;

        header.number(self.key.len() as u64);
        if self.tombstone {
            flags |= TOMBSTONE;
        } else {
            header.number(self.value.len() as u64);
        }

        if created {
            flags |= CREATED;
        } else if !self.tombstone {
            header.number(distance(self.mod_revision, self.create_revision));
            header.number(self.version as u64);
        }

        if self.lease != LeaseId::NONE {
            flags |= LEASED;
            header.raw(&self.lease.0.to_le_bytes());
        }
        if let Some(previous) = self.previous {
            flags |= PREVIOUS;
            header.number(distance(self.mod_revision, previous.main));
            header.number(u64::from(previous.sub));
        }
        if let Some(offset) = offset {
            flags |= ON_DISK;
            header.number(offset.into());
        }

        let Header { bytes, len } = header;
        bytes[0] = flags;
        &bytes[..len]
    }

    /// Decodes the record with the revision `at`. `file` is that of its segment.
    pub(super) fn decode(
        bytes: &'a [u8],
        at: ModRevision,
        file: Option<&'a Arc<dyn ValueFile>>,
    ) -> Self {
        let flags = bytes[0];
        let tombstone = flags & TOMBSTONE != 0;
        let mut rest = Reader(&bytes[1..]);
        let key_len = rest.number() as usize;
        let value_len = if tombstone { 0 } else { rest.number() as usize };

        let (create_revision, version) = if tombstone {
            (Revision(0), 0)
        } else if flags & CREATED != 0 {
            (at.main, 1)
        } else {
            (rest.back_from(at.main), rest.number() as i64)
        };
        let lease = if flags & LEASED != 0 { LeaseId(rest.raw()) } else { LeaseId::NONE };
        let previous = (flags & PREVIOUS != 0)
            .then(|| ModRevision { main: rest.back_from(at.main), sub: rest.number() as u32 });

        let value = match file {
            Some(file) if flags & ON_DISK != 0 => {
                Value::OnDisk { file, offset: rest.number() as u32, len: value_len as u32 }
            }
            _ => Value::InMemory(&rest.0[key_len..][..value_len]),
        };
        let key = &rest.0[..key_len];
        let ModRevision { main: mod_revision, sub } = at;
        Self { key, value, create_revision, mod_revision, sub, version, lease, tombstone, previous }
    }
}

/// True if the record with this header has a lease.
pub(super) fn is_leased(header: &[u8]) -> bool {
    header.first().is_some_and(|flags| flags & LEASED != 0)
}

fn distance(from: Revision, back_to: Revision) -> u64 {
    from.0.wrapping_sub(back_to.0) as u64
}

/// The bytes before the key, as they are written.
struct Header<'r> {
    bytes: &'r mut [u8; HEADER_MAX],
    len: usize,
}

impl Header<'_> {
    fn number(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.byte(number as u8 | 0x80);
            number >>= 7;
        }
        self.byte(number as u8);
    }

    fn byte(&mut self, byte: u8) {
        self.bytes[self.len] = byte;
        self.len += 1;
    }

    fn raw(&mut self, bytes: &[u8]) {
        self.bytes[self.len..self.len + bytes.len()].copy_from_slice(bytes);
        self.len += bytes.len();
    }
}

struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn number(&mut self) -> u64 {
        let mut number = 0;
        let mut shift = 0;
        loop {
            let byte = self.0[0];
            self.0 = &self.0[1..];
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return number;
            }
            shift += 7;
        }
    }

    fn back_from(&mut self, from: Revision) -> Revision {
        Revision(from.0.wrapping_sub(self.number() as i64))
    }

    fn raw(&mut self) -> i64 {
        let mut bytes = [0; 8];
        bytes.copy_from_slice(&self.0[..8]);
        self.0 = &self.0[8..];
        i64::from_le_bytes(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip(kv: KvRef<'_>) -> usize {
        let mut room = [0; HEADER_MAX];
        let header = kv.header(&mut room, None);
        let bytes = [header, kv.key, &kv.value.read()].concat();
        assert_eq!(KvRef::decode(&bytes, kv.at(), None), kv);
        header.len()
    }

    #[test]
    fn every_kind_of_record_is_decoded_as_it_was_encoded() {
        let made = KvRef {
            key: b"\0key\xff",
            value: Value::InMemory(&[7; 300]),
            create_revision: Revision(9),
            mod_revision: Revision(9),
            sub: 3,
            version: 1,
            lease: LeaseId::NONE,
            tombstone: false,
            previous: None,
        };
        assert_eq!(round_trip(made), 4);
        let earlier = ModRevision { main: Revision(4), sub: 2_000_000 };
        round_trip(KvRef { previous: Some(earlier), lease: LeaseId(i64::MIN), ..made });
        round_trip(KvRef { version: i64::MAX, create_revision: Revision(2), ..made });
        round_trip(KvRef {
            mod_revision: Revision(i64::MAX),
            version: 2,
            value: Value::EMPTY,
            ..made
        });
        round_trip(KvRef { version: 1, create_revision: Revision(8), ..made });
        assert_eq!(round_trip(KvRef::deletion(b"k", made.at(), earlier)), 6);
    }
}
