//! A durable entry on its way to being applied, and whether it has had an effect.

use bytes::Bytes;
use journal::{Nonce, Record, Slot};
use state::{Outcome, Reply};

/// A durable entry in its encoded form.
#[derive(Clone, Copy)]
pub(crate) struct Stored<'a> {
    pub(crate) slot: Slot,
    /// `None` if a leader of an earlier version sent the entry.
    pub(crate) nonce: Option<Nonce>,
    pub(crate) body: &'a Bytes,
}

impl<'a> From<&'a Record> for Stored<'a> {
    fn from(record: &'a Record) -> Self {
        Self { slot: record.slot, nonce: Some(record.nonce), body: &record.body }
    }
}

/// True if these are the outcomes of an entry that had no effect because its epoch was over.
pub(crate) fn is_void(outcomes: &[Outcome]) -> bool {
    matches!(outcomes.first(), Some(Outcome { result: Ok(Reply::Void), .. }))
}
