//! Finds the keys of a range as they were at a point of history.
//!
//! The index has each key's newest change, and each record names the change before it. A read in
//! the past therefore takes the keys from the index, tombstones included, and follows each one back
//! until it reaches a change that it may see.
//!
//! An *ordinal* is the number of entries before one in the index. Ordinals hold for one view only.

use std::ops::Range;

use bytes::Bytes;

use super::index::{Counts, IndexEntry};
use super::turn::{Pause, Turn};
use super::versions::Versions;
use crate::ids::{ModRevision, Revision};
use crate::range::KeyRange;

/// A search for the keys of a range just before a change. No record that was visible then may have
/// been removed.
#[derive(Clone, Copy)]
pub(super) struct Lookup<'a> {
    versions: &'a Versions,
    range: &'a KeyRange,
    before: ModRevision,
}

impl<'a> Lookup<'a> {
    /// The keys at the revision `at`.
    pub(super) const fn new(versions: &'a Versions, range: &'a KeyRange, at: Revision) -> Self {
        Self::before(versions, range, ModRevision::after(at))
    }

    pub(super) const fn before(
        versions: &'a Versions,
        range: &'a KeyRange,
        before: ModRevision,
    ) -> Self {
        Self { versions, range, before }
    }

    /// The keys in their order, as the revisions of their visible versions.
    pub(super) fn keys(self) -> impl Iterator<Item = ModRevision> + 'a {
        let ordinals = self.ordinals();
        let entries = self.entries_from(ordinals.start).take(ordinals.len());
        entries.filter_map(move |entry| {
            self.visible(entry, &mut Turn::endless()).expect("an endless turn does not end")
        })
    }

    /// True if the index shows exactly the keys that are looked for, because nothing has changed
    /// since.
    pub(super) fn is_newest(&self) -> bool {
        self.before.main > self.versions.revision
    }

    /// The number of the index's entries before the range, and up to its end.
    pub(super) fn bounds(&self) -> Range<Counts> {
        let Versions { index, history, .. } = self.versions;
        let start = index.rank(&self.range.key, history);
        let end = if self.range.is_point() {
            let entry = index.get(&self.range.key, history);
            let live = u32::from(entry.is_some_and(|entry| !entry.tombstone));
            start + Counts { live, entries: u32::from(entry.is_some()) }
        } else if self.range.is_open() {
            index.counts()
        } else {
            index.rank(&self.range.range_end, history)
        };
        start..end
    }

    /// The range among the entries that have to be visited: a key that is deleted now may have
    /// existed earlier.
    fn ordinals(&self) -> Range<u32> {
        let Range { start, end } = self.bounds();
        if self.is_newest() { start.live..end.live } else { start.entries..end.entries }
    }

    fn entries_from(&self, ordinal: u32) -> impl Iterator<Item = IndexEntry> + use<'a> {
        let index = &self.versions.index;
        let is_newest = self.is_newest();
        let mut cursor =
            if is_newest { index.seek_live(ordinal) } else { index.seek_entry(ordinal) };
        std::iter::from_fn(move || if is_newest { cursor.next_live() } else { cursor.next() })
    }

    /// Follows a key's changes back to its visible version. If a change on the way was compacted,
    /// the key did not exist.
    fn visible(&self, entry: IndexEntry, turn: &mut Turn) -> Result<Option<ModRevision>, Pause> {
        // The key has not changed since, so the index alone decides and no record is read.
        if entry.at < self.before {
            return Ok((!entry.tombstone).then_some(entry.at));
        }

        let mut change = self.versions.history.find(entry.at);
        while let Some(later) = change.filter(|kv| kv.at() >= self.before) {
            // One key may have millions of versions.
            turn.spend_within_step(1)?;
            change = later.previous.and_then(|at| self.versions.history.find(at));
        }
        Ok(change.filter(|kv| !kv.tombstone).map(|kv| kv.at()))
    }
}

/// The direction of a [`Walk`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    Ascending,
    Descending,
}

/// A [`Lookup`] in steps. Its place is a key, so each step may use another view of the store.
#[derive(Clone, Debug)]
pub(super) struct Walk {
    /// The part of the range that is still to visit.
    rest: Option<KeyRange>,
    before: ModRevision,
    direction: Direction,
}

impl Walk {
    pub(super) const fn new(range: KeyRange, before: ModRevision, direction: Direction) -> Self {
        Self { rest: Some(range), before, direction }
    }

    pub(super) const fn has_ended(&self) -> bool {
        self.rest.is_none()
    }

    /// Visits up to `most` entries of the index and returns their visible versions, which may be
    /// none before the end. After an error the walk is where it was.
    pub(super) fn step(
        &mut self,
        versions: &Versions,
        most: usize,
        turn: &mut Turn,
    ) -> Result<Vec<ModRevision>, Pause> {
        let Some(rest) = &self.rest else { return Ok(Vec::new()) };
        let lookup = Lookup::before(versions, rest, self.before);
        if rest.is_point() {
            let entry = versions.index.get(&rest.key, &versions.history);
            let found = entry.map(|entry| lookup.visible(entry, turn)).transpose()?;
            self.rest = None;
            return Ok(found.flatten().into_iter().collect());
        }

        let ordinals = lookup.ordinals();
        let count = ordinals.len().min(most);
        let first = match self.direction {
            Direction::Ascending => ordinals.start,
            Direction::Descending => ordinals.end - count as u32,
        };
        let mut found = Vec::with_capacity(count);
        for entry in lookup.entries_from(first).take(count) {
            found.extend(lookup.visible(entry, turn)?);
        }
        if self.direction == Direction::Descending {
            found.reverse();
        }

        // The place is saved as a key, because the next step may use a view with other ordinals.
        let key_at = |ordinal| {
            let entry = lookup.entries_from(ordinal).next().expect("the range has the ordinal");
            Bytes::copy_from_slice(versions.history.indexed(entry.at).key)
        };
        self.rest = (count < ordinals.len()).then(|| match self.direction {
            Direction::Ascending => KeyRange { key: key_at(first + count as u32), ..rest.clone() },
            // A key comes before this one, so it is not "\0", which as an end would mean all keys.
            Direction::Descending => KeyRange { range_end: key_at(first), ..rest.clone() },
        });
        Ok(found)
    }
}
