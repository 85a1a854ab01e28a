//! Tells when a shared journal's database may have forgotten entries although no member can show
//! it.
//!
//! A member that remembers a lost entry stops, and the operator repairs (`lost_entries.rs`). But
//! the members that knew may be dead, or have had no disks. What remains is the database's own
//! account of what has happened to it: its *incarnation*. The last one that the store has accounted
//! for is kept beside the journal, so it goes back in time together with the entries: a restored or
//! promoted database brings a record that does not match it.
//!
//! A new timeline after every change would be safe, but each restart of the database would then
//! make all clients list again. So the database is asked whether the change has lost anything
//! ([`Database::continuation`]), and it alone decides. No member can: even a leader that all others
//! follow does not know who has appended where it was cut off from.

use std::fmt;

use futures::{StreamExt, stream};
use journal::stored;
use journal::{Continuation, Evidence, JournalError, Objects};
use storage::entries::object_names;

/// The beginning of the name of the object that records an incarnation. The name is all that it
/// holds.
const PREFIX: &str = stored::DATABASE;

/// One life of the database that keeps a journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Incarnation {
    /// Changes when the journal is copied to another place, or restored from a dump.
    pub place: u64,
    /// Changes when a standby is promoted, or a backup is recovered to a point in time.
    pub branch: u64,
    /// Changes whenever the database's server starts. Its files may have been replaced meanwhile.
    pub run: u64,
}

/// The source of a database's present incarnation.
pub trait Database: fmt::Debug + Send + Sync {
    /// The incarnation that the journal's newest connection has found; `None` if the database does
    /// not tell. Does not block.
    fn incarnation(&self) -> Option<Incarnation>;

    /// From now on, appends reach only the place and branch of `incarnation`. While the journal
    /// finds another, they stay without an outcome. A database that cannot change under a running
    /// member need not implement this.
    ///
    /// A change is first seen by a new connection. Without this, that connection would carry an
    /// entry that was ordered before the change was known.
    fn append_only_to(&self, _incarnation: Incarnation) {}

    /// Whether `present` has all that was acknowledged in `earlier`. Does not block.
    fn continuation(
        &self,
        _earlier: Incarnation,
        _present: Incarnation,
        _: Evidence,
    ) -> Continuation {
        Continuation::Unproven
    }

    /// The incarnation in which this database has taken the journal over from another while the
    /// member ran. A move loses nothing, so that change raises no doubt.
    fn moved_to(&self) -> Option<Incarnation> {
        None
    }
}

/// A place that has no branches or runs to tell.
impl Database for Incarnation {
    fn incarnation(&self) -> Option<Incarnation> {
        Some(*self)
    }
}

impl Incarnation {
    /// What has happened to the database on the way to `present`, in words for the log.
    #[must_use]
    pub const fn change_to(self, present: Self) -> &'static str {
        if self.place != present.place {
            "was copied or restored"
        } else if self.branch != present.branch {
            "was promoted or recovered from a backup"
        } else {
            "was restarted or replaced"
        }
    }

    /// Earlier releases require a fourth field. With 1 there, they would trust a promotion.
    fn name(self) -> String {
        let Self { place, branch, run } = self;
        format!("{PREFIX}{place:x}.{branch:x}.{run:x}.0")
    }

    fn parse(name: &str) -> Option<Self> {
        let mut fields = name.strip_prefix(PREFIX)?.split('.');
        let mut next = || u64::from_str_radix(fields.next()?, 16).ok();
        Some(Self { place: next()?, branch: next()?, run: next()? })
    }
}

/// The incarnation that the store has accounted for; `None` if it has never recorded one.
///
/// An interrupted [`record`] leaves two. Then the `present` one is chosen, because it was written
/// only after it had been accounted for.
pub async fn recorded(
    objects: &dyn Objects,
    present: Incarnation,
) -> Result<Option<Incarnation>, JournalError> {
    Ok(recorded_among(&object_names(objects).await?, present))
}

/// As [`recorded`], among the `names` of a listing.
pub(crate) fn recorded_among(names: &[String], present: Incarnation) -> Option<Incarnation> {
    let found = names.iter().filter_map(|name| Incarnation::parse(name));
    found.max_by_key(|found| *found == present)
}

/// Records that the store has accounted for `present`: nothing was lost, or a timeline has begun
/// since.
pub async fn record(objects: &dyn Objects, present: Incarnation) -> Result<(), JournalError> {
    // The new record is written before the old one is deleted. A store without any record has
    // nothing to doubt, so there must be no moment without one.
    let name = present.name();
    match objects.put(&name, stream::empty().boxed()).await {
        Ok(()) | Err(JournalError::Occupied(_)) => {}
        Err(error) => return Err(error),
    }

    for object in objects.list().await? {
        if object.name.starts_with(PREFIX) && object.name != name {
            objects.delete(&object.name).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_of_an_earlier_release_is_read_whatever_it_says_of_replication() {
        let recorded = Incarnation { place: 0xab, branch: 2, run: 0x5f };
        for name in ["store.database.ab.2.5f.0", "store.database.ab.2.5f.1"] {
            assert_eq!(recorded_among(&[name.to_owned()], Incarnation::default()), Some(recorded));
        }
        assert_eq!(recorded.name(), "store.database.ab.2.5f.0");
    }
}
