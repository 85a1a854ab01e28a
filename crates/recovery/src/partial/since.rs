//! What has happened to the keys of a partial rollback since its preview.

use std::collections::BTreeSet;

use state::{KvRef, Revision, Timestamp, View};

use super::scope::Located;
use crate::difference::{Pair, is_same};
use crate::kubernetes;

/// Pods have 30 seconds to end, and the namespace's controller looks again after that.
const USUAL_DELETION_SECONDS: i64 = 120;

/// The state that a preview has seen.
pub struct Previewed {
    /// The store's revision then.
    pub revision: Revision,
    /// A view that has the history since then: the present one, or after a compaction the
    /// archive's.
    pub view: View,
}

impl Previewed {
    fn get(&self, key: &[u8]) -> Option<KvRef<'_>> {
        self.view.get_at(key, self.revision).ok().flatten()
    }
}

/// The changes in one scope.
pub(super) struct Since<'a> {
    previewed: &'a Previewed,
    events: Vec<KvRef<'a>>,
    keys: BTreeSet<&'a [u8]>,
}

impl<'a> Since<'a> {
    pub(super) fn new(previewed: &'a Previewed, present: &'a View, located: &Located) -> Self {
        // The archive may lack the last moments, and a timeline may have begun since.
        let history = &previewed.view;
        let recent = present.records().filter(|record| record.mod_revision > history.revision());
        let later = history.records().filter(|record| record.mod_revision > previewed.revision);
        let events =
            Vec::from_iter(later.chain(recent).filter(|event| located.contains(event.key)));
        let keys = events.iter().map(|event| event.key).collect();
        Self { previewed, events, keys }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// A change by a new timeline shows only in the comparison of the two states.
    pub(super) fn is_unchanged(&self, pair: &Pair<'_>) -> bool {
        let written = |kv: Option<KvRef<'_>>| kv.map(|kv| kv.mod_revision);
        !self.keys.contains(pair.key) && written(self.previewed.get(pair.key)) == written(pair.old)
    }

    /// The revision before an earlier run began: that of the first key which has gone from its
    /// previewed content straight to the `earlier` one. A run deletes last, so while it `has_puts`
    /// left, a deletion is a client's.
    pub(super) fn begun(&self, earlier: &View, has_puts: bool) -> Option<Revision> {
        let is_taken_back = |event: &&KvRef<'_>| {
            let is_first_change =
                event.previous.is_none_or(|previous| previous.main <= self.previewed.revision);
            is_first_change
                && match earlier.get(event.key) {
                    None => event.tombstone && !has_puts,
                    Some(kv) => {
                        !event.tombstone
                            && is_same(event, &kv)
                            && !self.previewed.get(event.key).is_some_and(|was| is_same(&was, &kv))
                    }
                }
        };

        let taken_back = self.events.iter().filter(is_taken_back);
        let first = taken_back.min_by_key(|event| (event.tombstone, event.mod_revision))?;
        Some(Revision(first.mod_revision.0 - 1))
    }
}

/// A namespace that the preview has seen. If Kubernetes deletes objects of it afterwards, they
/// would be left out as changes of a client, and the rollback would bring back only some.
pub(super) struct Namespace {
    key: Vec<u8>,
    /// When its deletion had begun, in seconds since 1970.
    pub(super) deleted: Option<i64>,
}

impl Namespace {
    pub(super) fn of(previewed: &Previewed, located: &Located) -> Option<Self> {
        let key = located.namespace_key()?;
        let deleted = kubernetes::deleted_at(previewed.get(&key)?);
        Some(Self { key, deleted })
    }

    /// Spares the controller manager a restart for a rollback that would be refused afterwards.
    pub(super) fn check_not_just_deleted(&self, now: Timestamp) -> Result<(), String> {
        let now = (now.0 / 1_000).cast_signed();
        if self.deleted.is_some_and(|deleted| now.saturating_sub(deleted) < USUAL_DELETION_SECONDS)
        {
            return Err("Kubernetes is deleting the namespace: wait until it is gone, or for two \
                        minutes if that stalls, and run the command again, without \
                        --unchanged-since"
                .to_owned());
        }
        Ok(())
    }

    /// For when some key of the namespace has changed since the preview.
    pub(super) fn check_not_being_deleted(&self, present: &View) -> Result<(), String> {
        let is_going = present.get(&self.key).is_none_or(|it| kubernetes::deleted_at(it).is_some());
        if self.deleted.is_some() || is_going {
            return Err("Kubernetes has deleted parts of the namespace since the preview: wait \
                        until it is gone or its deletion has stalled, and run the command again, \
                        without --unchanged-since"
                .to_owned());
        }
        Ok(())
    }
}
