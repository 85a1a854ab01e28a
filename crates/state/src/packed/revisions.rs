//! A list of the revisions of records, at about one byte each.
//!
//! For each: u twice the distance from the main revision before, plus 1 if a sub revision follows;
//! u that sub revision.

use bytes::Bytes;

use crate::codec::{DecodeError, Reader, put_unsigned};
use crate::ids::{ModRevision, Revision};

/// Revisions in ascending order, of which there is at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Revisions {
    pub(super) encoded: Bytes,
    pub(super) first: ModRevision,
    pub(super) last: ModRevision,
}

impl Revisions {
    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let encoded = reader.string()?;
        let mut writer = RevisionsWriter::default();
        for at in Cursor::new(&encoded) {
            if at <= writer.last {
                return reader.damaged("revisions out of order");
            }
            writer.push(at);
        }
        match writer.finish() {
            Some(revisions) if revisions.encoded == encoded => Ok(revisions),
            _ => reader.damaged("a malformed list of revisions"),
        }
    }

    pub(super) fn iter(&self) -> Cursor<'_> {
        Cursor::new(&self.encoded)
    }
}

/// Iterates over [`Revisions`]. It ends at anything malformed.
pub(super) struct Cursor<'a> {
    reader: Reader<'a>,
    main: Revision,
}

impl<'a> Cursor<'a> {
    fn new(encoded: &'a Bytes) -> Self {
        Self { reader: Reader::new(encoded), main: Revision(0) }
    }
}

impl Iterator for Cursor<'_> {
    type Item = ModRevision;

    fn next(&mut self) -> Option<ModRevision> {
        let step = self.reader.unsigned().ok()?;
        self.main = Revision(self.main.0.checked_add_unsigned(step >> 1)?);
        let sub = if step & 1 == 1 { self.reader.unsigned32().ok()? } else { 0 };
        Some(ModRevision { main: self.main, sub })
    }
}

/// Makes [`Revisions`].
#[derive(Default)]
pub(super) struct RevisionsWriter {
    encoded: Vec<u8>,
    pub(super) first: Option<ModRevision>,
    last: ModRevision,
}

impl RevisionsWriter {
    /// `at` must be above all before.
    pub(super) fn push(&mut self, at: ModRevision) {
        let distance = at.main.0.abs_diff(self.last.main.0);
        put_unsigned(&mut self.encoded, distance << 1 | u64::from(at.sub != 0));
        if at.sub != 0 {
            put_unsigned(&mut self.encoded, at.sub.into());
        }
        self.first.get_or_insert(at);
        self.last = at;
    }

    /// `None` if nothing was pushed.
    pub(super) fn finish(self) -> Option<Revisions> {
        Some(Revisions { first: self.first?, last: self.last, encoded: self.encoded.into() })
    }
}
