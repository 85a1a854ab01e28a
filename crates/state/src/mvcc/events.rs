//! The changes of the past in the order in which they were made, for watches and checkpoints.

use super::record::KvRef;
use super::segment::Location;
use super::versions::Versions;
use crate::ids::{ModRevision, Revision};

/// The changes from a revision on, tombstones included. [`KvRef::is_create`] tells a new key from a
/// new version, and [`View::previous_of`](super::View::previous_of) returns the version before.
#[derive(Clone)]
pub struct Events<'a> {
    versions: &'a Versions,
    next: Option<Location>,
}

impl<'a> Events<'a> {
    pub(super) fn new(versions: &'a Versions, from: Revision) -> Self {
        Self::starting_at(versions, ModRevision { main: from, sub: 0 })
    }

    pub(super) fn starting_at(versions: &'a Versions, first: ModRevision) -> Self {
        Self { versions, next: versions.history.lower_bound(first) }
    }

    /// True if this is the last change of its key in its revision. At the compacted revision only
    /// those are events: a key that a transaction wrote and then deleted has one event there, not
    /// two, whether the first record was removed already or not.
    fn is_last(&self, event: &KvRef<'_>) -> bool {
        self.versions.change_at(event.key, event.mod_revision) == Some(event.at())
    }

    /// The revision of the next event.
    #[must_use]
    pub fn next_revision(&self) -> Option<Revision> {
        self.clone().next().map(|event| event.mod_revision)
    }
}

impl<'a> Iterator for Events<'a> {
    type Item = KvRef<'a>;

    fn next(&mut self) -> Option<KvRef<'a>> {
        let versions = self.versions;
        loop {
            let location = self.next?;
            let event = versions.history.record(location);
            // The last segment also shows records that were appended after the revision was pinned.
            if event.mod_revision > versions.revision {
                self.next = None;
                return None;
            }
            self.next = versions.history.after(location);
            if event.mod_revision != versions.compact_revision || self.is_last(&event) {
                return Some(event);
            }
        }
    }
}
