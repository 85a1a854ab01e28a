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
//! make all clients list again. So the change is weighed against the leader as a `Witness`. The
//! more an event can lose, the more the leader must have seen to rule a loss out:
//!
//! | event | what it can lose | the least witness |
//! |---|---|---|
//! | restart | nothing, unless the files were exchanged | `Earlier` |
//! | promotion, if commits waited for a standby | nothing, unless it was a recovery | `Recent` |
//! | any other promotion | the last entries | `Complete` |
//! | copy or restore | any number of entries | `Complete` |
//!
//! If the leader has seen too little, as it has of any store that was not loaded, the database is
//! asked whether the loss can be ruled out for all its stores ([`Database::continuation`]).

use std::fmt;

use futures::{StreamExt, stream};
use journal::{JournalError, Objects};
use storage::entries::object_names;

/// The beginning of the name of the object that records an incarnation. The name is all that it
/// holds.
const PREFIX: &str = "store.database.";

/// One life of the database that keeps a journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Incarnation {
    /// Changes when the journal is copied to another place, or restored from a dump.
    pub place: u64,
    /// Changes when a standby is promoted, or a backup is recovered to a point in time.
    pub branch: u64,
    /// Changes whenever the database's server starts. Its files may have been replaced meanwhile.
    pub run: u64,
    /// True if commits wait for a second machine, so that a promotion loses none.
    pub is_replicated: bool,
}

/// What a database knows about the way from an earlier incarnation to the present one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Continuation {
    /// No store has lost an acknowledged entry.
    Lossless,
    /// It will know within seconds.
    Pending,
    /// A loss cannot be ruled out.
    Unproven,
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
    fn continuation(&self, _earlier: Incarnation, _present: Incarnation) -> Continuation {
        Continuation::Unproven
    }

    /// The incarnation in which this database has taken the journal over from another while the
    /// member ran. A move loses nothing, so that change needs no witness.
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

/// How much a member can say about the end of the history, given that the journal has all that it
/// remembers. The variants are ordered from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Witness {
    /// It has started with an empty data directory.
    Ignorant,
    /// It has started since, and remembers an entry. Even a killed leader has acknowledged more
    /// than it has recorded.
    Earlier,
    /// It was running. It can have missed only the last moments.
    Recent,
    /// It has led throughout, and every other member is connected to it, so nobody else has
    /// appended.
    Complete,
}

impl Incarnation {
    /// True if both are the same life of the database, whatever its settings.
    pub(crate) fn is_same(self, other: Self) -> bool {
        (self.place, self.branch, self.run) == (other.place, other.branch, other.run)
    }

    /// What has happened to the database since `self`, if that may have lost entries without
    /// `witness` noticing.
    pub(crate) fn doubt(self, present: Self, witness: Witness) -> Option<&'static str> {
        let (event, needed) = if self.place != present.place {
            ("was copied or restored", Witness::Complete)
        } else if self.branch != present.branch {
            // If commits waited for a standby, a promotion loses nothing. But a recovery to a point
            // in time looks the same, and a member that was running would notice what that loses.
            // The setting that counts is the one from before the event.
            let needed = if self.is_replicated { Witness::Recent } else { Witness::Complete };
            ("was promoted or recovered from a backup", needed)
        } else if self.run != present.run {
            ("was restarted, and this member has no earlier data to compare", Witness::Earlier)
        } else {
            return None;
        };
        (witness < needed && !basics::planted("incarnation-ignored")).then_some(event)
    }

    fn name(self) -> String {
        let Self { place, branch, run, is_replicated } = self;
        format!("{PREFIX}{place:x}.{branch:x}.{run:x}.{}", u8::from(is_replicated))
    }

    fn parse(name: &str) -> Option<Self> {
        let mut fields = name.strip_prefix(PREFIX)?.split('.');
        let mut next = || u64::from_str_radix(fields.next()?, 16).ok();
        Some(Self { place: next()?, branch: next()?, run: next()?, is_replicated: next()? == 1 })
    }
}

/// The incarnation that the store has accounted for; `None` if it has never recorded one.
///
/// An interrupted [`record`] leaves two. Then the `present` one is chosen, because it was written
/// only after it had been accounted for. Otherwise the one that promises less is.
pub async fn recorded(
    objects: &dyn Objects,
    present: Incarnation,
) -> Result<Option<Incarnation>, JournalError> {
    Ok(recorded_among(&object_names(objects).await?, present))
}

/// As [`recorded`], among the `names` of a listing.
pub(crate) fn recorded_among(names: &[String], present: Incarnation) -> Option<Incarnation> {
    let found = names.iter().filter_map(|name| Incarnation::parse(name));
    found.max_by_key(|found| (found.is_same(present), !found.is_replicated))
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
    use super::Witness::{Complete, Earlier, Ignorant, Recent};
    use super::*;

    #[test]
    fn each_event_needs_a_witness_that_would_notice_its_loss() {
        let before = Incarnation { place: 1, branch: 1, run: 1, is_replicated: false };
        let replicated = Incarnation { is_replicated: true, ..before };
        let restarted = Incarnation { run: 2, ..before };
        let promoted = Incarnation { branch: 2, ..restarted };
        let restored = Incarnation { place: 2, ..before };
        for (before, present, least) in [
            (before, replicated, Ignorant),
            (before, restarted, Earlier),
            (replicated, promoted, Recent),
            (before, promoted, Complete),
            (replicated, restored, Complete),
        ] {
            for witness in [Ignorant, Earlier, Recent, Complete] {
                let doubts = before.doubt(present, witness).is_some();
                assert_eq!(doubts, witness < least, "{before:?} {present:?} {witness:?}");
            }
        }
    }
}
