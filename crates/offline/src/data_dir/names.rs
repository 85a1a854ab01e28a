//! The names in a data directory. `docs/internals/format.md` describes what they hold.

/// Says whose directory it is: see [`Role`](super::Role).
pub const IDENTITY: &str = "identity";
/// Names the store. Earlier releases write [`IDENTITY`] anew without the lines that they do not
/// know, so each part of the record has a file of its own.
pub(super) const STORE: &str = "store";
/// Says where the store has moved.
pub(super) const MOVED: &str = "moved";
/// Has the `--archive` that a host has last run with.
pub(super) const LAST_ARCHIVE: &str = "last-archive";
/// Shows that a restore into the directory has not finished.
pub const RESTORING: &str = "RESTORING";

/// The folder of the checkpoints and value files.
pub(crate) const CHECKPOINTS: &str = "checkpoints";
/// The folder with the objects that bind a file journal to its archive.
pub(crate) const ARCHIVE: &str = "archive";
/// The ending of a file journal's segments, and the file from which the next one is made.
pub(crate) const SEGMENT: &str = ".journal";
pub(super) const SPARE_SEGMENT: &str = "spare.tmp";
/// The lock of a member of a shared journal or of a host, and that of a file journal.
pub(super) const LOCK: &str = "lock";
pub(crate) const JOURNAL_LOCK: &str = "LOCK";

/// etcd keeps its data in a folder of this name, and refuses a directory in which it is a file.
pub(crate) const MEMBER: &str = "member";
/// The name that etcd's folder has after a conversion.
pub const ETCD_ORIGINAL: &str = "etcd-original";
/// The folder in which a conversion builds Meridian's files.
pub(crate) const CONVERTING: &str = "converting";
/// The folder that collects them on the way back, and the name that it gets in the end.
pub(crate) const REVERTING: &str = "reverting";
pub(crate) const REVERTED: &str = "meridian-original";

/// What a member keeps in its directory besides segments and [`MEMBER`]. The identity is last, so
/// that whoever removes them in order leaves it until the rest is gone.
pub(crate) const OF_MEMBER: [&str; 9] =
    [MOVED, LOCK, CHECKPOINTS, ARCHIVE, "reserve", STORE, SPARE_SEGMENT, JOURNAL_LOCK, IDENTITY];
/// Temporary files that the next start removes or replaces.
pub(crate) const TEMPORARY: [&str; 3] =
    [SPARE_SEGMENT, "identity.unfinished", "checkpoints.healing"];
