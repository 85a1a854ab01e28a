//! Finds the records whose values are in value files, for those who verify and repair the files.

use super::record::KvRef;
use super::segment::Segment;
use super::value::{DamagedValue, Value};
use super::versions::Versions;
use super::view::View;
use crate::ids::{ModRevision, Revision};

/// The values of a view that are on disk.
#[derive(Clone, Copy)]
pub struct StoredValues<'a>(&'a Versions);

impl<'a> StoredValues<'a> {
    /// The values of `view`.
    #[must_use]
    pub const fn of(view: &'a View) -> Self {
        Self(&view.versions)
    }

    /// The ids of the value files, oldest first.
    pub fn files(self) -> impl Iterator<Item = u64> + 'a {
        self.segments().filter_map(|segment| Some(segment.file()?.id()))
    }

    /// The records with their value in `file`, including those that were compacted after it was
    /// written.
    pub fn in_file(self, file: u64) -> impl Iterator<Item = KvRef<'a>> {
        self.segments()
            .filter(move |segment| segment.file().is_some_and(|own| own.id() == file))
            .flat_map(|segment| (0..segment.len()).map(|row| segment.record(row)))
            .filter(|kv| matches!(kv.value, Value::OnDisk { .. }))
    }

    /// Reads the value of `kv`. Damage to a compacted version does not count, because no request
    /// can ask for it.
    #[must_use]
    pub fn verify(self, kv: &KvRef<'_>) -> Option<DamagedValue> {
        let damaged = kv.read_value().err()?;
        self.retained(damaged.at).map(|_| damaged)
    }

    /// Reads all values and yields those that are damaged, in revision order.
    pub fn damaged(self) -> impl Iterator<Item = DamagedValue> + 'a {
        self.files().flat_map(move |file| self.in_file(file)).filter_map(move |kv| self.verify(&kv))
    }

    /// The version with a value at `at`, unless it is compacted. Does not depend on how far the
    /// compaction has got.
    #[must_use]
    pub fn retained(self, at: ModRevision) -> Option<KvRef<'a>> {
        let kv = self.0.history.find(at)?;
        if at.main > self.0.compact_revision {
            return Some(kv);
        }
        self.0.at(kv.key, self.0.compact_revision).filter(|visible| visible.at() == at)
    }

    /// The revision that replaced or deleted a retained version; `None` if that version is its
    /// key's current one. A compaction at this revision is the lowest that removes the version.
    #[must_use]
    pub fn replaced_at(self, key: &[u8], at: ModRevision) -> Option<Revision> {
        let history = &self.0.history;
        let mut later = history.find(self.0.index.get(key, history)?.at)?;
        while later.previous? > at {
            later = history.find(later.previous?)?;
        }
        (later.previous == Some(at)).then_some(later.mod_revision)
    }

    /// Describes the value at `at`, which a read has just failed to get.
    #[must_use]
    pub fn describe(self, at: ModRevision) -> DamagedValue {
        let kv = self.0.history.find(at);
        kv.and_then(|kv| kv.read_value().err()).unwrap_or_else(|| DamagedValue {
            key: kv.map(|kv| kv.key.to_vec()).unwrap_or_default().into(),
            at,
            cause: "the read failed once and succeeds now".to_owned(),
            is_passing: false,
        })
    }

    fn segments(self) -> impl Iterator<Item = &'a Segment> {
        self.0.history.as_slice().iter().take_while(|segment| segment.file().is_some())
    }
}
