//! A pinned revision of the store: clones of history and index, and the search for a version of a
//! key in them.

use super::index::Index;
use super::record::KvRef;
use super::segment::Segments;
use crate::ids::{ModRevision, Revision};

/// The versions of all keys from the compacted revision up to `revision`. Never changes; cheap to
/// clone.
#[derive(Clone)]
pub struct Versions {
    pub(super) history: Segments,
    pub(super) index: Index,
    pub(super) revision: Revision,
    pub(super) compact_revision: Revision,
}

impl AsRef<Self> for Versions {
    fn as_ref(&self) -> &Self {
        self
    }
}

impl Versions {
    /// The newest version of `key`, if the key exists.
    pub(super) fn newest(&self, key: &[u8]) -> Option<KvRef<'_>> {
        self.index.read(key, &self.history)
    }

    /// The version of `key` that is visible at `revision`.
    pub(super) fn at(&self, key: &[u8], revision: Revision) -> Option<KvRef<'_>> {
        let newest = self.index.get(key, &self.history)?;
        self.visible(newest.at, revision)
    }

    /// Follows a key's changes back from `newest` to the version that is visible at `revision`. If
    /// a change on the way was compacted, the key did not exist.
    pub(super) fn visible(&self, newest: ModRevision, revision: Revision) -> Option<KvRef<'_>> {
        let mut kv = self.history.find(newest)?;
        while kv.mod_revision > revision {
            kv = self.history.find(kv.previous?)?;
        }
        (!kv.tombstone).then_some(kv)
    }

    /// The last change of `key` up to `revision`, which may be a tombstone.
    pub(super) fn change_at(&self, key: &[u8], revision: Revision) -> Option<ModRevision> {
        let mut at = self.index.get(key, &self.history)?.at;
        while at.main > revision {
            at = self.history.find(at)?.previous?;
        }
        Some(at)
    }
}
