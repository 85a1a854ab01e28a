//! Describes a value file before it exists. A new member knows the keys of a pack and the lengths
//! of its values, which is enough to give each value its place.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::table::KeyTable;
use super::value::{Value, ValueFile, ValueReadError};
use crate::codec::DecodeError;
use crate::ids::ModRevision;

/// Stands for the value file with this id in a state whose values nobody reads.
pub(crate) struct AwaitedFile(pub(crate) u64);

impl ValueFile for AwaitedFile {
    fn id(&self) -> u64 {
        self.0
    }

    fn read(&self, _: u32, _: u32) -> Result<Vec<u8>, ValueReadError> {
        let path = format!("the value file {:016x}", self.0).into();
        Err(ValueReadError::NotFetched { path, cause: "only its keys are loaded".to_owned() })
    }

    fn prefetch(&self, _: Range<u32>) {}

    fn repair(&self, _: u32, _: &[u8]) -> io::Result<()> {
        Err(io::ErrorKind::NotFound.into())
    }
}

/// The place of a record's value in its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValuePlace {
    /// The revision of the record.
    pub at: ModRevision,
    /// The offset of the value's block.
    pub offset: u32,
    /// The length of the value.
    pub len: u32,
}

impl ValuePlace {
    /// The places that a key table names, in the order of their revisions.
    ///
    /// # Errors
    /// If the table is malformed.
    pub fn all_in(table: &Bytes) -> Result<Vec<Self>, DecodeError> {
        let KeyTable { segment, .. } = KeyTable::decode(table, Arc::new(AwaitedFile(0)))?;
        let place = |row| {
            let kv = segment.record(row);
            let Value::OnDisk { offset, len, .. } = kv.value else { return None };
            Some(Self { at: kv.at(), offset, len })
        };
        Ok((0..segment.len()).filter_map(place).collect())
    }
}
