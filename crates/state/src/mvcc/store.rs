//! The store as its one owner writes it.
//!
//! A change appends a record to history and points the index at it. It belongs to the next
//! revision, which becomes the store's with [`Mvcc::commit`]. There is no rollback: whoever changes
//! the store has checked before that the whole command can take effect.

use super::compaction::Compaction;
use super::history::History;
use super::index::{Index, IndexEntry};
use super::lookup::{Direction, Lookup, Walk};
use super::record::KvRef;
use super::turn::Turn;
use super::value::Value;
use super::versions::Versions;
use super::view::{INDEX_BYTES, Sizes, View};
use crate::ids::{LeaseId, ModRevision, Revision};
use crate::outcome::Refusal;
use crate::range::KeyRange;

/// The limit of changes in one revision: the index stores a sub revision in 30 bits.
pub(crate) const MAX_CHANGES: u32 = u32::MAX >> 2;

/// The overhead of a key in [`Sizes::live`]. A constant, so that the size is the same on every
/// member.
const KEY_OVERHEAD: u64 = 32;

/// The keys that a delete looks up at a time.
const DELETE_STEP: usize = 1024;

/// The share of an existing key in [`Sizes::live`].
pub(super) const fn live_size(key: &[u8], value: Value<'_>) -> u64 {
    KEY_OVERHEAD + key.len() as u64 + value.len() as u64
}

/// All versions of all keys. Changes belong to the next revision until [`Mvcc::commit`]. The reads
/// here see them before, a [`View`] never does.
pub struct Mvcc {
    pub(super) history: History,
    pub(super) index: Index,
    pub(super) revision: Revision,
    pub(super) compaction: Compaction,
    /// The number of changes since the last commit.
    changes: u32,
    pub(super) live_bytes: u64,
}

impl Default for Mvcc {
    fn default() -> Self {
        Self::new()
    }
}

impl Mvcc {
    /// An empty store, at revision 1.
    #[must_use]
    pub fn new() -> Self {
        Self {
            history: History::default(),
            index: Index::default(),
            revision: Revision::FIRST,
            compaction: Compaction::default(),
            changes: 0,
            live_bytes: 0,
        }
    }

    /// The newest committed revision.
    #[must_use]
    pub const fn revision(&self) -> Revision {
        self.revision
    }

    /// The oldest readable revision, or [`Revision::NEVER_COMPACTED`].
    #[must_use]
    pub const fn compact_revision(&self) -> Revision {
        self.compaction.revision()
    }

    /// True if there are changes since the last commit.
    #[must_use]
    pub const fn changed(&self) -> bool {
        self.changes > 0
    }

    /// The revision that reads here see: the next one as soon as there are changes.
    #[must_use]
    pub const fn visible_revision(&self) -> Revision {
        if self.changed() { self.revision.next() } else { self.revision }
    }

    /// The newest version of `key`, committed or not.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<KvRef<'_>> {
        self.index.read(key, self.history.segments())
    }

    /// The record at `at`; `None` if it was compacted.
    #[must_use]
    pub fn record(&self, at: ModRevision) -> Option<KvRef<'_>> {
        self.history.segments().find(at)
    }

    /// Writes `key`. Returns the revision of the new version.
    pub fn put(&mut self, key: &[u8], value: &[u8], lease: LeaseId) -> ModRevision {
        self.put_numbered(key, value, lease, |at, live| match live {
            Some(old) => (old.create_revision, old.version + 1),
            None => (at.main, 1),
        })
    }

    /// As [`Mvcc::put`]. `numbers` gives the create revision and the version, from the revision of
    /// the change and the version that it replaces.
    pub(crate) fn put_numbered(
        &mut self,
        key: &[u8],
        value: &[u8],
        lease: LeaseId,
        numbers: impl FnOnce(ModRevision, Option<KvRef<'_>>) -> (Revision, i64),
    ) -> ModRevision {
        let at = self.next_change();
        let value = Value::InMemory(value);
        let old = self.index.set(key, IndexEntry { at, tombstone: false }, self.history.segments());

        // A key that was deleted is created anew. Its record still refers to the tombstone, so that
        // a read in the past can find the versions before it.
        let live = old.filter(|old| !old.tombstone);
        let live = live.map(|old| self.history.segments().indexed(old.at));
        let (create_revision, version) = numbers(at, live);
        let freed = live.map_or(0, |old| live_size(old.key, old.value));

        self.live_bytes = self.live_bytes + live_size(key, value) - freed;
        self.history.append(&KvRef {
            key,
            value,
            create_revision,
            mod_revision: at.main,
            sub: at.sub,
            version,
            lease,
            tombstone: false,
            previous: old.map(|old| old.at),
        });
        at
    }

    /// Deletes `key`. Returns whether it existed.
    pub fn delete(&mut self, key: &[u8]) -> bool {
        let Some(old) = self.get(key) else { return false };
        let previous = old.at();
        let freed = live_size(old.key, old.value);

        let at = self.next_change();
        self.index.set(key, IndexEntry { at, tombstone: true }, self.history.segments());
        self.history.append(&KvRef::deletion(key, at, previous));
        self.live_bytes -= freed;
        true
    }

    /// Records the deletion of a key that does not exist, because another store has compacted the
    /// versions before it.
    pub(crate) fn note_deletion(&mut self, key: &[u8]) {
        let at = self.next_change();
        let old = self.index.set(key, IndexEntry { at, tombstone: true }, self.history.segments());
        assert!(old.is_none_or(|old| old.tombstone), "the key does not exist");

        let previous = old.map(|old| old.at);
        self.history.append(&KvRef { previous, ..KvRef::deletion(key, at, at) });
    }

    /// Deletes the keys of a range in their order, and shows each version to `deleted`. Returns
    /// their number.
    pub fn delete_range(&mut self, range: &KeyRange, mut deleted: impl FnMut(&KvRef<'_>)) -> u32 {
        let first = self.changes;

        // Later than every change, so that the walk reads only the index.
        let newest = ModRevision::after(self.revision.next());
        let mut walk = Walk::new(range.clone(), newest, Direction::Ascending);
        let mut key = Vec::new();
        while !walk.has_ended() {
            // The clone of the index is gone before the changes, which would otherwise copy its
            // nodes.
            let found = walk.step(&self.versions(), DELETE_STEP, &mut Turn::endless());
            for at in found.unwrap_or_else(|_| unreachable!("an endless turn does not end")) {
                let old = self.history.segments().indexed(at);
                deleted(&old);

                // The key is borrowed from history, which the delete changes.
                key.clear();
                key.extend_from_slice(old.key);
                let existed = self.delete(&key);
                debug_assert!(existed, "a key that was found exists");
            }
        }
        self.changes - first
    }

    /// True if `holds` for each key of a range, committed or not; `None` if it has no keys.
    pub(crate) fn all(
        &self,
        range: &KeyRange,
        mut holds: impl FnMut(&KvRef<'_>) -> bool,
    ) -> Option<bool> {
        let versions = self.versions();
        let mut keys = Lookup::new(&versions, range, versions.revision).keys().peekable();
        keys.peek()?;
        Some(keys.all(|at| holds(&versions.history.indexed(at))))
    }

    /// The revision that the next change will have.
    pub(crate) const fn upcoming_change(&self) -> ModRevision {
        ModRevision { main: self.revision.next(), sub: self.changes }
    }

    /// Checks that a transaction may read at `revision`. As in etcd, a negative revision is not the
    /// newest here but one before the first, and the transaction's own revision is in the future.
    ///
    /// # Errors
    /// [`Refusal::FutureRevision`] or [`Refusal::Compacted`].
    pub fn check_revision(&self, revision: Revision) -> Result<(), Refusal> {
        match revision {
            Revision(0) => Ok(()),
            asked if asked > self.revision => Err(Refusal::FutureRevision),
            asked if asked < self.compact_revision() => Err(Refusal::Compacted),
            _ => Ok(()),
        }
    }

    /// Commits the changes as one revision. Without changes the revision stays the same.
    pub fn commit(&mut self) -> Revision {
        self.revision = self.visible_revision();
        self.changes = 0;
        self.revision
    }

    /// Continues after `revision`, which must be greater than the current one.
    pub(crate) fn skip_to(&mut self, revision: Revision) {
        assert!(!self.changed(), "changes are committed before a revision is skipped");
        assert!(revision > self.revision, "revisions only grow");
        self.revision = revision;
    }

    /// Makes `at` the revision of the next change, and commits the changes of earlier revisions. It
    /// must not be before [`Mvcc::upcoming_change`].
    pub(crate) fn skip_to_change(&mut self, at: ModRevision) {
        assert!(at >= self.upcoming_change(), "revisions only grow");
        self.revision = Revision(at.main.0 - 1);
        self.changes = at.sub;
    }

    /// Pins the current revision.
    ///
    /// # Panics
    /// If there are changes since the last commit.
    #[must_use]
    pub fn view(&self) -> View {
        assert!(!self.changed(), "a view has committed revisions only");
        View::new(self.versions(), self.sizes())
    }

    /// The size of the store.
    #[must_use]
    pub fn sizes(&self) -> Sizes {
        let totals = &self.history.totals;
        let index = u64::from(self.index.counts().entries) * INDEX_BYTES;
        Sizes {
            allocated: totals.allocated as u64,
            in_use: (totals.used - totals.dead) as u64,
            on_disk: totals.on_disk as u64,
            movable: totals.movable as u64,
            keys: (totals.used - totals.on_disk - totals.movable - totals.saved) as u64 + index,
            live: self.live_bytes,
            kept_deletions: self.compaction.kept_deletions(),
        }
    }

    /// Makes revisions before `revision` unreadable. [`Mvcc::maintain`] frees their memory.
    ///
    /// # Errors
    /// [`Refusal::FutureRevision`], or [`Refusal::Compacted`] if it is not above the last compacted
    /// revision.
    pub fn compact(&mut self, revision: Revision) -> Result<(), Refusal> {
        self.compaction.start(revision, self.revision)
    }

    /// True if [`Mvcc::maintain`] has something to do.
    #[must_use]
    pub const fn needs_maintenance(&self) -> bool {
        self.compaction.is_running()
    }

    /// The number of revisions whose records [`Mvcc::maintain`] has yet to visit.
    #[must_use]
    pub fn compaction_left(&self) -> u64 {
        self.compaction.revisions_left()
    }

    /// Continues a compaction: visits at most `budget` records, or rewrites segments. Returns
    /// whether something is left to do. 1,000 records take well under a millisecond, and so does a
    /// segment.
    pub fn maintain(&mut self, budget: usize) -> bool {
        self.compaction.step(&mut self.history, &mut self.index, budget)
    }

    /// The current state with the changes since the last commit.
    fn versions(&self) -> Versions {
        Versions {
            history: self.history.segments().clone(),
            index: self.index.clone(),
            revision: self.visible_revision(),
            compact_revision: self.compact_revision(),
        }
    }

    fn next_change(&mut self) -> ModRevision {
        assert!(self.changes < MAX_CHANGES, "the limit of changes in one revision is not exceeded");
        let at = self.upcoming_change();
        self.changes += 1;
        at
    }
}
