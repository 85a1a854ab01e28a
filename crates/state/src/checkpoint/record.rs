//! The versions of keys in a checkpoint. The revision of each is stored as the distance from the
//! one before in the block.
//!
//! A record, in the notation of entries:
//!
//! ```text
//! flags           1 tombstone, 2 has a lease
//! u               revision, as the distance from the record before it in this block
//!                 (from 0 for the first)
//! u               sub revision
//! string          key
//! string          value               )
//! s               create revision     ) not for a tombstone
//! s               version             )
//! s               lease               if it has one
//! ```

use bytes::{BufMut, Bytes, BytesMut};

use crate::codec::{DecodeError, Reader, put_signed, put_string, put_unsigned};
use crate::ids::{LeaseId, ModRevision, Revision};
use crate::mvcc::KvRef;

const TOMBSTONE: u8 = 1;
const LEASED: u8 = 2;

/// `value` has the bytes of the record's value, which the caller has read.
pub(crate) fn encode(out: &mut BytesMut, last: &mut ModRevision, kv: &KvRef<'_>, value: &[u8]) {
    let leased = kv.lease != LeaseId::NONE;
    out.put_u8(u8::from(kv.tombstone) * TOMBSTONE + u8::from(leased) * LEASED);
    put_unsigned(out, (kv.mod_revision.0 - last.main.0) as u64);
    put_unsigned(out, u64::from(kv.sub));
    put_string(out, kv.key);
    if !kv.tombstone {
        put_string(out, value);
        put_signed(out, kv.create_revision.0);
        put_signed(out, kv.version);
    }
    if leased {
        put_signed(out, kv.lease.0);
    }
    *last = kv.at();
}

/// A decoded record.
pub(crate) struct Record {
    key: Bytes,
    value: Bytes,
    create_revision: Revision,
    at: ModRevision,
    version: i64,
    lease: LeaseId,
    tombstone: bool,
}

impl Record {
    pub(crate) fn as_kv(&self) -> KvRef<'_> {
        KvRef {
            key: &self.key,
            value: (&self.value).into(),
            create_revision: self.create_revision,
            mod_revision: self.at.main,
            sub: self.at.sub,
            version: self.version,
            lease: self.lease,
            tombstone: self.tombstone,
            previous: None,
        }
    }
}

pub(crate) fn decode(
    reader: &mut Reader<'_>,
    last: &mut ModRevision,
) -> Result<Record, DecodeError> {
    let flags = reader.byte()?;
    if flags > TOMBSTONE + LEASED {
        return reader.damaged("an unknown flag");
    }
    let tombstone = flags & TOMBSTONE != 0;
    let at = revision(reader, *last)?;
    let mut record = Record {
        key: reader.string()?,
        value: Bytes::new(),
        create_revision: Revision(0),
        at,
        version: 0,
        lease: LeaseId::NONE,
        tombstone,
    };
    if !tombstone {
        record.value = reader.string()?;
        record.create_revision = Revision(reader.signed()?);
        record.version = reader.signed()?;
    }
    if flags & LEASED != 0 {
        record.lease = LeaseId(reader.signed()?);
    }
    *last = at;
    Ok(record)
}

fn revision(reader: &mut Reader<'_>, last: ModRevision) -> Result<ModRevision, DecodeError> {
    let step = i64::try_from(reader.unsigned()?).unwrap_or(i64::MAX);
    let main = last.main.0.checked_add(step);
    let sub = u32::try_from(reader.unsigned()?).ok();
    let (Some(main), Some(sub)) = (main, sub) else {
        return reader.damaged("a revision out of range");
    };
    Ok(ModRevision { main: Revision(main), sub })
}
