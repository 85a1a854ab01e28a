//! Finds and counts the keys of a range at a revision.

use super::events::Events;
use super::index::Counts;
use super::record::KvRef;
use super::versions::Versions;
use crate::ids::{ModRevision, Revision};
use crate::range::KeyRange;

/// A search for the keys of a range at a revision, which must be readable.
#[derive(Clone, Copy)]
pub(super) struct Lookup<'a> {
    versions: &'a Versions,
    range: &'a KeyRange,
    at: Revision,
}

impl<'a> Lookup<'a> {
    pub(super) const fn new(versions: &'a Versions, range: &'a KeyRange, at: Revision) -> Self {
        Self { versions, range, at }
    }

    /// The first keys of the range in their order, as the revisions of their visible versions.
    pub(super) fn first(&self, limit: Option<usize>) -> Vec<ModRevision> {
        let Self { versions, range, at } = *self;
        if range.is_point() {
            return versions.at(&range.key, at).iter().map(KvRef::at).collect();
        }
        let indexed = self.indexed();
        let limit = limit.unwrap_or(usize::MAX);
        let mut cursor = versions.index.seek(&range.key, &versions.history);
        if at >= versions.revision {
            let wanted = limit.min(indexed.live as usize);
            let mut found = Vec::with_capacity(wanted);
            found.extend(std::iter::from_fn(|| cursor.next_live()).take(wanted).map(|e| e.at));
            return found;
        }
        let entries = cursor.take(indexed.entries as usize);
        let visible = entries.filter_map(|entry| {
            if entry.at.main <= at {
                return (!entry.tombstone).then_some(entry.at);
            }
            versions.visible(entry.at, at).map(|kv| kv.at())
        });
        visible.take(limit).collect()
    }

    /// The last keys of the range in descending order, and the number of all its keys. Only for the newest revision,
    /// where it does not visit the other keys.
    pub(super) fn last(&self, limit: usize) -> (Vec<ModRevision>, i64) {
        let Versions { index, history, .. } = self.versions;
        let count = self.indexed().live;
        let wanted = limit.min(count as usize) as u32;
        let before = index.rank(&self.range.key, history).live;
        let mut cursor = index.seek_live(before + count - wanted);
        let next = std::iter::from_fn(|| cursor.next_live()).take(wanted as usize);
        let mut found: Vec<_> = next.map(|entry| entry.at).collect();
        found.reverse();
        (found, i64::from(count))
    }

    /// The number of keys. At an older revision, this either undoes the changes since then or visits each key,
    /// whichever are fewer.
    pub(super) fn count(&self) -> i64 {
        if self.range.is_point() {
            return self.first(None).len() as i64;
        }
        let indexed = self.indexed();
        if self.at >= self.versions.revision {
            return i64::from(indexed.live);
        }
        let since = ModRevision { main: self.at.next(), sub: 0 };
        let entries = indexed.entries as usize;
        if self.versions.history.count_from(since, entries) > entries {
            return self.first(None).len() as i64;
        }
        let events = Events::new(self.versions, self.at.next());
        let added: i64 = events.filter(|kv| self.range.contains(kv.key)).map(|kv| added(&kv)).sum();
        i64::from(indexed.live) - added
    }

    /// The index's part of the range.
    fn indexed(&self) -> Counts {
        let Versions { index, history, .. } = self.versions;
        let end = if self.range.is_open() {
            index.counts()
        } else {
            index.rank(&self.range.range_end, history)
        };
        end - index.rank(&self.range.key, history)
    }
}

/// By how much a change altered the number of keys.
const fn added(kv: &KvRef<'_>) -> i64 {
    match kv {
        KvRef { tombstone: true, .. } => -1,
        kv if kv.is_create() => 1,
        _ => 0,
    }
}
