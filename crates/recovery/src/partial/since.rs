//! What has happened to the keys of a partial rollback since its preview.

use std::collections::BTreeSet;

use state::{KvRef, Revision, View};

use super::scope::Located;
use crate::difference::{Pair, is_same};
use crate::kubernetes;

/// The state that a preview has seen.
pub struct Previewed {
    /// The store's revision then.
    pub revision: Revision,
    /// A view that has this revision: the present one, or after a compaction one from the archive.
    pub view: View,
}

impl Previewed {
    fn get(&self, key: &[u8]) -> Option<KvRef<'_>> {
        self.view.get_at(key, self.revision).ok().flatten()
    }
}

/// The changes in one scope, as far as the store still has them.
pub(super) struct Since<'a> {
    previewed: &'a Previewed,
    events: Vec<KvRef<'a>>,
    keys: BTreeSet<&'a [u8]>,
}

impl<'a> Since<'a> {
    pub(super) fn new(previewed: &'a Previewed, present: &'a View, located: &Located) -> Self {
        let later = present.records().filter(|record| record.mod_revision > previewed.revision);
        let events = Vec::from_iter(later.filter(|event| located.contains(event.key)));
        let keys = events.iter().map(|event| event.key).collect();
        Self { previewed, events, keys }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// A deletion that has been compacted shows only in the comparison of the two states.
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
    pub(super) was_terminating: bool,
}

impl Namespace {
    pub(super) fn of(previewed: &Previewed, located: &Located) -> Option<Self> {
        let key = located.namespace_key()?;
        let was_terminating = kubernetes::is_terminating(previewed.get(&key)?);
        Some(Self { key, was_terminating })
    }

    /// For when some key of the namespace has changed since the preview.
    pub(super) fn check_not_being_deleted(&self, present: &View) -> Result<(), String> {
        if self.was_terminating || present.get(&self.key).is_none_or(kubernetes::is_terminating) {
            return Err("Kubernetes has deleted parts of the namespace since the preview: wait \
                        until it is gone or its deletion has stalled, and run the command again, \
                        without --unchanged-since"
                .to_owned());
        }
        Ok(())
    }
}
