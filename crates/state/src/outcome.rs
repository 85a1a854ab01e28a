//! The results of commands. A rejected command has a result like any other; it is not an error of
//! the program.
//!
//! An outcome has no key and no value. Where the response has some, it has a [`Selection`] of the
//! view after its entry.

use bytes::Bytes;

use crate::command::AlarmType;
use crate::ids::{LeaseId, MemberId, ModRevision, Revision};
use crate::selection::Selection;

/// The result of one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The revision after the command (etcd's `header.revision`).
    pub revision: Revision,
    /// The reply, or the reason for which the command was rejected.
    pub result: Result<Reply, Refusal>,
}

impl Outcome {
    /// True if the response has records, so that its maker needs the view after the command's
    /// entry.
    #[must_use]
    pub fn selects_records(&self) -> bool {
        match &self.result {
            Ok(
                Reply::Put { prev_kv: selection } | Reply::DeleteRange { prev_kvs: selection, .. },
            ) => selection.is_some(),
            Ok(Reply::Txn(txn)) => txn.selects_records(),
            _ => false,
        }
    }
}

/// The reply to a command that took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// To `Put`.
    Put {
        /// The previous version, if it was requested and the key existed.
        prev_kv: Option<Selection>,
    },
    /// To `DeleteRange`.
    DeleteRange {
        /// The number of deleted keys.
        deleted: i64,
        /// The deleted versions in the order of their keys, if they were requested and there are
        /// any.
        prev_kvs: Option<Selection>,
    },
    /// To `Txn`.
    Txn(TxnReply),
    /// To `Compact`.
    Compact,
    /// To `LeaseGrant`.
    LeaseGrant {
        /// The lease.
        id: LeaseId,
        /// The granted time to live, in seconds.
        ttl: i64,
    },
    /// To `LeaseRevoke`.
    LeaseRevoke,
    /// To `Alarm`: the alarms that were activated or deactivated.
    Alarm(Vec<Alarm>),
    /// To `Claim`.
    Claim {
        /// True if the claimed epoch is now the current one.
        granted: bool,
    },
    /// To `Auth`.
    Auth,
    /// To `MemberAdd` and `LearnerAdd`.
    MemberAdd,
    /// To `MemberRemove`.
    MemberRemove,
    /// To `MemberPromote`.
    MemberPromote,
    /// To `MemberPublish`.
    MemberPublish,
    /// To `Presence`.
    Presence,
    /// To `LevelRaise`.
    LevelRaise,
    /// To `MemberUpdate`.
    MemberUpdate,
    /// To `LeaseRenew`: the time to live of each lease in seconds, 0 for one that does not exist.
    LeaseRenew(Vec<i64>),
    /// To `DigestDue` and `DigestIs`.
    Digest,
    /// To `Downgrade`.
    Downgrade,
    /// To `Timeline`.
    Timeline {
        /// The last revision of the timeline that has ended.
        last: Revision,
    },
    /// To a step of a live import.
    Import,
    /// To every command of an entry whose epoch is not the current one: none took effect. The
    /// sender may append them again.
    Void,
}

/// The reply to a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TxnReply {
    /// True if the conditions held, so that the success branch ran.
    pub succeeded: bool,
    /// For each operation of the branch: the revision after it, and its reply.
    pub responses: Vec<(Revision, OpReply)>,
}

impl TxnReply {
    fn selects_records(&self) -> bool {
        self.responses.iter().any(|(_, reply)| match reply {
            OpReply::Range(_) => true,
            OpReply::Put { prev_kv } => prev_kv.is_some(),
            OpReply::DeleteRange { prev_kvs, .. } => prev_kvs.is_some(),
            OpReply::Txn(inner) => inner.selects_records(),
        })
    }
}

/// The reply to one operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpReply {
    /// To a range.
    Range(Selection),
    /// To a put.
    Put {
        /// As in [`Reply::Put`].
        prev_kv: Option<Selection>,
    },
    /// To a delete.
    DeleteRange {
        /// As in [`Reply::DeleteRange`].
        deleted: i64,
        /// As in [`Reply::DeleteRange`].
        prev_kvs: Option<Selection>,
    },
    /// To a nested transaction.
    Txn(TxnReply),
}

/// One version of a key, as in etcd's `mvccpb.KeyValue`. A tombstone has only `key` and
/// `mod_revision`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyValue {
    /// The key.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
    /// The revision at which the key was created.
    pub create_revision: Revision,
    /// The revision at which this version was written.
    pub mod_revision: Revision,
    /// The number of times the key was written since it was created, from 1.
    pub version: i64,
    /// The lease to which the key is attached.
    pub lease: LeaseId,
}

/// An active alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Alarm {
    /// The member that has the alarm.
    pub member: MemberId,
    /// The kind.
    pub alarm: AlarmType,
}

/// The reason for which a command was rejected. The services map each to etcd's
/// status and text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The value that was written at this revision is damaged on this member. Never the outcome of
    /// an applied command: see [`Undecided`](crate::Undecided).
    Unreadable(ModRevision),
    /// The key is empty.
    EmptyKey,
    /// `ignore_value` or `ignore_lease` for a key that does not exist; also an empty `RequestOp`.
    KeyNotFound,
    /// `ignore_value` together with a value.
    ValueProvided,
    /// `ignore_lease` together with a lease.
    LeaseProvided,
    /// The transaction has too many operations.
    TooManyOps,
    /// The transaction writes a key twice.
    DuplicateKey,
    /// The sort order or target is not defined.
    InvalidSort,
    /// The revision was compacted.
    Compacted,
    /// The revision is greater than the current one.
    FutureRevision,
    /// The lease does not exist.
    LeaseNotFound,
    /// The lease exists already.
    LeaseExists,
    /// The time to live exceeds the limit.
    LeaseTtlTooLarge,
    /// The NOSPACE alarm is active.
    NoSpace,
    /// The CORRUPT alarm is active.
    Corrupt,
    /// The client has not authenticated; or a user without a name is to be added.
    UserEmpty,
    /// The user exists already.
    UserAlreadyExists,
    /// The user does not exist.
    UserNotFound,
    /// A role without a name is to be added.
    RoleEmpty,
    /// The role exists already.
    RoleAlreadyExists,
    /// The role does not exist.
    RoleNotFound,
    /// The user does not have the role.
    RoleNotGranted,
    /// The request to grant a permission contains none.
    PermissionNotGiven,
    /// The role does not have the permission.
    PermissionNotGranted,
    /// The user does not have the permission.
    PermissionDenied,
    /// Authentication cannot be enabled: there is no user `root`.
    RootUserNotExist,
    /// Authentication cannot be enabled: the user `root` does not have the role `root`.
    RootRoleNotExist,
    /// The user does not exist, or the password is wrong.
    AuthFailed,
    /// A password was given for a user that has none.
    NoPasswordUser,
    /// A token was requested while authentication is disabled.
    AuthNotEnabled,
    /// Users or roles have changed since the client authenticated.
    AuthOldRevision,
    /// The token is not valid.
    InvalidAuthToken,
    /// The change would lock out the administrator, or the permission has an invalid range.
    InvalidAuthManagement,
    /// The limit of tokens is reached.
    TooManyTokens,
    /// The id belongs to a member or to a removed one, or is 0.
    MemberExists,
    /// Another member has the peer URL.
    PeerUrlExists,
    /// The member does not exist.
    MemberNotFound,
    /// The last voting member cannot be removed.
    LastVoter,
    /// The member is not a learner.
    NotALearner,
    /// The limit of learners is reached; or the first member is to be a learner.
    TooManyLearners,
    /// The limit of members is reached.
    TooManyMembers,
    /// The member's name or URLs exceed the limits.
    MemberTooLarge,
    /// The member supports only versions older than the cluster's.
    VersionTooOld,
    /// The member does not support the cluster's level.
    LevelTooLow,
    /// A member does not support the requested level.
    LevelHeldBack,
    /// A downgrade is in progress.
    DowngradeInProgress,
    /// No downgrade is in progress.
    NoDowngrade,
    /// The store is being imported, and takes no other change meanwhile.
    Importing,
    /// A step of an import does not fit the store.
    ImportStep(Misfit),
}

/// Why a step of an import is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Misfit {
    /// The first step has found keys, history, leases or users.
    NotEmpty,
    /// The import in progress has another source.
    OtherSource,
    /// Its session is not the present one, or the import has ended.
    Session,
    /// It is not allowed in this phase.
    Phase,
    /// Its records, leases or users are out of order or invalid.
    Content,
}
