//! The commands with which a live import fills a store from another one.

use bytes::Bytes;

use super::permission::Permission;
use super::secret::PasswordHash;
use crate::ids::{AuthRevision, LeaseId, ModRevision, Revision, Timestamp};

/// One step of a live import, from one run of the importer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportCommand {
    /// Numbers the runs, from 1 on. The steps of a run are refused once the next has begun, so one
    /// that arrives late does no harm.
    pub session: u64,
    /// What is to be done.
    pub step: ImportStep,
}

/// What an importer can do to the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ImportStep {
    /// Begin the next session. The first needs an empty store.
    Begin {
        /// Describes the other store. All sessions must agree on it.
        source: String,
        /// A random number that tells this import from others. Only the first session's counts.
        id: u64,
    },
    /// Add to the history.
    Records {
        /// In the order of their revisions, and after all earlier ones.
        records: Vec<ImportedRecord>,
        /// The store's revision afterwards. Later records are the beginning of a revision that is
        /// too large for one command, and are kept aside until it is complete.
        upto: Revision,
    },
    /// Compact the history as the other store has.
    Compact(Revision),
    /// Note the users and roles. They take effect at the end.
    Users(ImportedAuth),
    /// Go to another phase.
    Enter(ImportPhase),
    /// End the import, and serve. Needs [`ImportPhase::Verified`].
    Finish,
}

/// How far a live import is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ImportPhase {
    /// The first copy is incomplete.
    Copying,
    /// The store is the other one as it was a moment ago.
    Following,
    /// A cut-over has begun, and the other store may be fenced.
    Fencing,
    /// The other store is fenced, and was found equal.
    Verified(Handover),
}

/// What a cut-over needs for its last step, when the other store can no longer be asked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Handover {
    /// When the two stores were found equal.
    pub at: Timestamp,
    /// The addresses at which the other store must have stopped answering.
    pub addresses: Vec<String>,
    /// Its leases and their time to live.
    pub leases: Vec<(LeaseId, i64)>,
}

/// One version of a key in the other store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImportedRecord {
    /// The change that made it.
    pub at: ModRevision,
    /// Never empty.
    pub key: Bytes,
    /// `None` if the key was deleted.
    pub version: Option<ImportedVersion>,
}

/// The fields of a version that is no deletion.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImportedVersion {
    /// The value.
    pub value: Bytes,
    /// The revision at which the key was created.
    pub create_revision: Revision,
    /// The number of the version, or 0 if the other store counts none. It is then counted here.
    pub number: i64,
    /// The lease, which need not exist before the import ends.
    pub lease: LeaseId,
}

impl ImportedRecord {
    /// The bytes of its key and its value.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.key.len() + self.version.as_ref().map_or(0, |version| version.value.len())
    }
}

/// A user of the other store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImportedUser {
    /// The name.
    pub name: String,
    /// The hash of the password; empty if there is none.
    pub password: PasswordHash,
    /// True if it was created without a password.
    pub no_password: bool,
    /// The names of its roles.
    pub roles: Vec<String>,
}

/// Users and roles of the other store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImportedAuth {
    /// True if authentication is enabled.
    pub enabled: bool,
    /// The auth revision.
    pub revision: AuthRevision,
    /// The roles and their permissions.
    pub roles: Vec<(String, Vec<Permission>)>,
    /// The users.
    pub users: Vec<ImportedUser>,
}
