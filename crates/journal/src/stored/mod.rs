//! Declares what is stored beside a journal, and what the operations on a whole store do to it.
//!
//! The owner of a file or an object takes its name from the [`TABLE`], and a row cannot be written
//! without a decision for each operation. The operations ask the table instead of keeping lists of
//! their own, so none can forget a row. A name that has no row is somebody else's, and is left
//! alone.

mod table;

use std::path::{Path, PathBuf};

pub use self::table::*;

/// One kind of file or object.
#[derive(Clone, Copy, Debug)]
pub struct Stored {
    /// Where it is.
    pub place: Place,
    /// How it is recognised there.
    pub name: Name,
    /// The crate that writes and reads it.
    pub owner: &'static str,
    /// What a move of the journal does to it.
    pub on_move: OnMove,
    /// What a restore into an empty journal or directory does if it finds it there.
    pub on_restore: OnRestore,
    /// What a repair does to it, or a restore that replaces a store.
    pub on_repair: OnRepair,
    /// What the erasure of an account does to it.
    pub on_erasure: OnErasure,
}

/// Where something is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// Among the objects of a shared journal.
    Backend,
    /// There too, or for a file journal in the folder [`ARCHIVE`].
    Binding,
    /// In the [folder](folder_of) of the member, as a part of it.
    Member,
    /// There too, until the next start removes or replaces it.
    Scratch,
    /// In the data directory, but no part of the member.
    Directory,
    /// In the folder [`CHECKPOINTS`].
    Checkpoints,
    /// Beside the folder of a hosted store, whose name it extends.
    BesideFolder,
    /// Among the objects that a service has for itself in a named backend.
    Service,
}

/// The places whose names can be among the objects of a shared journal.
pub const IN_BACKEND: &[Place] = &[Place::Backend, Place::Binding, Place::Service];
/// The places whose names are those of a data directory.
pub const IN_DIRECTORY: &[Place] = &[Place::Member, Place::Scratch, Place::Directory];

/// A name, or the part that several have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Name {
    /// The whole name.
    Is(&'static str),
    /// The beginning of the name.
    Begins(&'static str),
    /// Its end.
    Ends(&'static str),
}

/// See [`Stored::on_move`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnMove {
    /// It stays where it is.
    Left,
    /// It is copied to the target, if that has its place.
    Carried,
    /// A step of the move writes what is true of the target.
    Written,
    /// It is removed when the store has left its file.
    GoesWithFile,
    /// It is removed when the store has moved into a file.
    GoesWithShared,
}

/// See [`Stored::on_restore`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnRestore {
    /// It stays.
    Kept,
    /// It is left from an earlier store or an interrupted restore, and is removed first.
    Removed,
    /// A step of the restore replaces it.
    Written,
    /// It shows that the place is in use, so the restore does not begin.
    Refused,
}

/// See [`Stored::on_repair`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnRepair {
    /// It stays. If the database has lost it, its owner does without or writes it again.
    Kept,
    /// If the database has lost it, it comes back from the member's data directory.
    GivenBack(Recorded),
    /// A step of the new timeline replaces it.
    Written,
    /// It is removed once the timeline has begun. Each member does that in its own directory.
    Removed,
}

/// What a data directory has recorded of the objects beside its journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recorded {
    /// [`STORE_ID`]
    StoreId,
    /// [`CLUSTER_ID`]
    ClusterId,
    /// [`ARCHIVE_OWNER`]
    ArchiveOwner,
}

/// See [`Stored::on_erasure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnErasure {
    /// The backend removes it together with the entries.
    WithJournal,
    /// It goes with the store's folder.
    WithFolder,
    /// It is outside both, and is removed by its name.
    Separately,
    /// It belongs to the host or the service.
    Kept,
}

impl Name {
    /// The text by which it is recognised.
    #[must_use]
    pub const fn text(self) -> &'static str {
        let (Self::Is(text) | Self::Begins(text) | Self::Ends(text)) = self;
        text
    }

    /// True if `name` is such a name.
    #[must_use]
    pub fn matches(self, name: &str) -> bool {
        match self {
            Self::Is(whole) => name == whole,
            Self::Begins(beginning) => name.starts_with(beginning),
            Self::Ends(end) => name.ends_with(end),
        }
    }
}

/// The row of a name that was found in one of `places`.
#[must_use]
pub fn find(places: &[Place], name: &str) -> Option<&'static Stored> {
    TABLE.iter().find(|row| places.contains(&row.place) && row.name.matches(name))
}

/// Those of the `names` in `places` whose row is `wanted`, in the order of the table.
pub fn select(places: &[Place], names: &[String], wanted: impl Fn(&Stored) -> bool) -> Vec<String> {
    let rows = TABLE.iter().filter(|row| places.contains(&row.place) && wanted(row));
    rows.flat_map(|row| names.iter().filter(|name| row.name.matches(name))).cloned().collect()
}

/// The folder in [`ETCD_MEMBER`] that has the member's files, unless the data directory has them.
pub const STORE_FOLDER: &str = "meridian";

/// The folder with the member's files in `dir`, which is a data directory or a copy of its folder
/// [`ETCD_MEMBER`].
#[must_use]
pub fn folder_of(dir: &Path) -> PathBuf {
    let member = if dir.join("snap/db").exists() { dir.to_owned() } else { dir.join(ETCD_MEMBER) };
    let nested = member.join(STORE_FOLDER);
    if nested.is_dir() { nested } else { dir.to_owned() }
}

/// The path of something with that `ending` in the place [`Place::BesideFolder`].
#[must_use]
pub fn beside(folder: &Path, ending: &str) -> PathBuf {
    folder.with_extension(ending.trim_start_matches('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_has_two_rows() {
        for places in [IN_BACKEND, IN_DIRECTORY, &[Place::Checkpoints], &[Place::BesideFolder]] {
            let rows = || TABLE.iter().filter(|row| places.contains(&row.place));
            for row in rows() {
                let matching = rows().filter(|other| other.name.matches(row.name.text()));
                assert_eq!(matching.count(), 1, "{row:?}");
            }
        }
    }

    /// An operation looks only at some places, so a decision in another would have no effect.
    #[test]
    fn each_decision_is_for_a_place_in_which_its_operation_carries_it_out() {
        for row in TABLE {
            let is_object = [Place::Backend, Place::Binding].contains(&row.place);
            let is_file = IN_DIRECTORY.contains(&row.place);
            let is_among_checkpoints = row.place == Place::Checkpoints;
            let is_moved = match row.on_move {
                OnMove::Left | OnMove::Written => true,
                OnMove::Carried => is_object,
                OnMove::GoesWithFile => is_file,
                OnMove::GoesWithShared => is_among_checkpoints,
            };
            let is_restored = match row.on_restore {
                OnRestore::Removed => is_object || is_file || is_among_checkpoints,
                OnRestore::Refused => is_object || is_file,
                OnRestore::Kept | OnRestore::Written => !is_among_checkpoints,
            };
            let is_repaired = match row.on_repair {
                OnRepair::Kept | OnRepair::Written => true,
                OnRepair::GivenBack(_) => is_object,
                OnRepair::Removed => is_object || is_among_checkpoints,
            };
            let is_erased = match row.on_erasure {
                OnErasure::WithJournal => is_object,
                OnErasure::WithFolder => is_file || is_among_checkpoints,
                OnErasure::Separately => row.place == Place::BesideFolder,
                OnErasure::Kept => [Place::Directory, Place::Service].contains(&row.place),
            };
            assert!(is_moved && is_restored && is_repaired && is_erased, "{row:?}");
        }
    }
}
