//! The interfaces through which a rotation sees its member and the archive.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::SystemTime;

use futures::future::BoxFuture;

/// The name of each key that an archive needs, with the time at which its last object expires, if
/// that is known.
pub type KeyExpiries = BTreeMap<String, Option<SystemTime>>;

/// A place that a rotation has to examine or write has failed. The rotation shows the text to the
/// operator, calls no key unused, and tries again in its next step.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct StorageError(String);

impl StorageError {
    /// `message` names the place and the cause.
    #[must_use]
    pub fn new(message: impl fmt::Display) -> Self {
        Self(message.to_string())
    }
}

/// The cluster as one member sees it.
#[derive(Clone, Debug, Default)]
pub struct Membership {
    /// This member's id.
    pub local: u64,
    /// The names of the members that have ever started, by id.
    pub started: BTreeMap<u64, String>,
    /// Some member was added and has not started yet, so its version is unknown.
    pub has_unstarted: bool,
    /// The ids of the members that were removed.
    pub removed: BTreeSet<u64>,
    /// True if this member shares checkpoints and trims the journal.
    pub is_leader: bool,
    /// The approximate size of a checkpoint.
    pub state_bytes: u64,
}

impl Membership {
    pub(super) fn name_of(&self, member: u64) -> String {
        self.started.get(&member).cloned().unwrap_or_else(|| format!("{member:x}"))
    }
}

/// A running member. Keys are given by name. A list must be complete or an error, because a key
/// that is left out may be destroyed.
pub trait Store: Send + Sync {
    /// The current membership.
    fn membership(&self) -> Membership;

    /// The keys of the member's own checkpoints and value files.
    fn local_keys(&self) -> Result<BTreeSet<String>, StorageError>;

    /// The keys of the states that the member has kept for `meridian repair`.
    fn preserved_keys(&self) -> Result<BTreeSet<String>, StorageError>;

    /// The keys of the checkpoints that the members share.
    fn shared_keys(&mut self) -> BoxFuture<'_, Result<BTreeSet<String>, StorageError>>;

    /// Commits and applies an entry that changes nothing.
    fn append_empty(&self) -> BoxFuture<'_, Result<(), StorageError>>;
}

/// The continuous archive. Its objects are not rewritten: they need their key until they expire.
pub trait ArchiveKeys: Send + Sync {
    /// The keys of all retained objects.
    fn keys(&self) -> BoxFuture<'_, Result<KeyExpiries, StorageError>>;
}
