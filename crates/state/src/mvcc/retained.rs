//! The records that a compaction retains. They depend only on the revisions, not on how far the
//! compaction has got, so they are the same on every member.

use super::events::Events;
use super::lookup::Lookup;
use super::record::KvRef;
use super::segment::Segments;
use super::versions::Versions;
use crate::ids::{ModRevision, Revision};
use crate::range::KeyRange;

/// The records that make up a state, in revision order: all above the compacted revision, those
/// visible at it, and the tombstones exactly at it.
pub(super) fn records(versions: &Versions) -> impl Iterator<Item = KvRef<'_>> {
    let compacted = versions.compact_revision;
    let visible = Visible::new(versions, compacted, compacted);
    Events::new(versions, Revision(0)).filter(move |kv| {
        let at = kv.mod_revision;
        at > compacted || (kv.tombstone && at == compacted) || visible.contains(kv.at())
    })
}

/// The records up to a revision that are their key's visible version at another revision. A
/// record's successor does not tell that: it may itself have been removed.
pub(super) struct Visible<'a> {
    history: &'a Segments,
    /// For each segment, a bit for each record.
    bits: Vec<Vec<u64>>,
}

impl<'a> Visible<'a> {
    /// The records up to `upto` that are visible at `at`.
    pub(super) fn new(versions: &'a Versions, upto: Revision, at: Revision) -> Self {
        let history = &versions.history;
        let segments = history.as_slice();
        let mut bits = vec![Vec::new(); segments.len()];
        if upto <= Revision(0) || at <= Revision(0) {
            return Self { history, bits };
        }

        let everything = KeyRange::everything();
        let keys = Lookup::new(versions, &everything, at).keys();
        for location in keys.filter(|key| key.main <= upto).filter_map(|key| history.locate(key)) {
            let words = &mut bits[location.segment()];
            if words.is_empty() {
                words.resize(segments[location.segment()].len().div_ceil(64), 0);
            }
            words[location.row() / 64] |= 1 << (location.row() % 64);
        }
        Self { history, bits }
    }

    pub(super) fn contains(&self, at: ModRevision) -> bool {
        self.history.locate(at).is_some_and(|location| {
            let word = self.bits[location.segment()].get(location.row() / 64);
            word.is_some_and(|word| word >> (location.row() % 64) & 1 == 1)
        })
    }
}
