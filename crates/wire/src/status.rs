//! Maps errors to etcd's gRPC codes and exact messages. Go clients match on the message, others on
//! the code.

use basics::EngineError;
use state::Refusal;

use crate::grpc::{Code, Disclosure, Limit, Status};

/// More than `--max-request-bytes` once marshalled.
pub const REQUEST_TOO_LARGE: Status =
    Status::fixed(Code::InvalidArgument, "etcdserver: request is too large");
/// Unknown sort order or target.
pub(crate) const INVALID_SORT: Status =
    Status::fixed(Code::InvalidArgument, "etcdserver: invalid sort option");
/// `client-api-version` is not UTF-8.
pub const INVALID_CLIENT_VERSION: Status =
    Status::fixed(Code::InvalidArgument, "etcdserver: invalid client api version");
/// The request has `hasleader` and there is no leader.
pub const NO_LEADER: Status = Status::fixed(Code::Unavailable, "etcdserver: no leader");
/// Ends a watch stream that the client canceled.
pub const WATCH_CANCELED: Status = Status::fixed(Code::Canceled, "etcdserver: watch canceled");
/// Ends streams at shutdown.
pub const STOPPED: Status = Status::fixed(Code::Unavailable, "etcdserver: server stopped");
/// A peer URL in a membership request is not valid.
pub const BAD_MEMBER_URLS: Status =
    Status::fixed(Code::InvalidArgument, "etcdserver: given member URLs are invalid");
/// Another member has one of the peer URLs.
pub const PEER_URL_EXISTS: Status =
    Status::fixed(Code::FailedPrecondition, "etcdserver: Peer URLs already exists");
/// No member has the id in the request.
pub const MEMBER_NOT_FOUND: Status = Status::fixed(Code::NotFound, "etcdserver: member not found");
/// The member to promote is not a learner.
pub const NOT_A_LEARNER: Status =
    Status::fixed(Code::FailedPrecondition, "etcdserver: can only promote a learner member");
/// The last voting member cannot be removed. etcd returns a client-side error, hence Unknown.
pub const NOT_ENOUGH_MEMBERS: Status = Status::fixed(
    Code::Unknown,
    "etcdserver: re-configuration failed due to not enough started members",
);
/// The learner has never started.
pub const LEARNER_NOT_READY: Status = Status::fixed(
    Code::FailedPrecondition,
    "etcdserver: can only promote a learner member which is in sync with leader",
);
/// This member is a learner, and learners do not serve the request.
pub const NOT_FOR_LEARNERS: Status =
    Status::fixed(Code::FailedPrecondition, "etcdserver: rpc not supported for learner");
/// Only the leader serves the request.
pub const NOT_LEADER: Status = Status::fixed(Code::FailedPrecondition, "etcdserver: not leader");
/// etcd has no API error for this, hence Unknown.
pub const TRANSFER_TIMED_OUT: Status =
    Status::fixed(Code::Unknown, "etcdserver: request timed out, leader transfer took too long");
/// A member cannot be added, because no other could read the journal.
pub const SINGLE_MEMBER_JOURNAL: Status = Status::fixed(
    Code::FailedPrecondition,
    "meridian: a file journal supports only one member; more need a shared one, such as \
     --journal postgres://... or cosmos://...",
);
/// The member that is to take over the leadership cannot lead.
pub const BAD_TRANSFEREE: Status =
    Status::fixed(Code::FailedPrecondition, "etcdserver: bad leader transferee");
/// The member that is to take over the leadership runs with `--observer`.
pub const TRANSFEREE_IS_OBSERVER: Status = Status::fixed(
    Code::FailedPrecondition,
    "etcdserver: bad leader transferee: the member is an observer, which never leads; choose \
     another, or restart it without --observer",
);
/// The target of a downgrade is not written as a version.
pub const BAD_VERSION: Status =
    Status::fixed(Code::InvalidArgument, "etcdserver: wrong downgrade target version format");
/// The target is not the previous minor version.
pub const INVALID_DOWNGRADE_TARGET: Status =
    Status::fixed(Code::InvalidArgument, "etcdserver: invalid downgrade target version");
/// The request names an action that its method does not have.
pub const UNKNOWN_ACTION: Status = Status::fixed(Code::Unknown, "etcdserver: unknown method");
/// `RangeStream` sends keys in ascending order only.
pub const STREAM_SORT_UNSUPPORTED: Status =
    Status::fixed(Code::Unimplemented, "RangeStream does not support custom sort orders");
/// `RangeStream` does not filter by create or mod revision.
pub const STREAM_FILTER_UNSUPPORTED: Status =
    Status::fixed(Code::Unimplemented, "RangeStream does not support revision filters");

impl From<Refusal> for Status {
    fn from(refusal: Refusal) -> Self {
        use Code::{DataLoss, FailedPrecondition, InvalidArgument, NotFound, OutOfRange};
        let (code, message) = match refusal {
            Refusal::EmptyKey => (InvalidArgument, "etcdserver: key is not provided"),
            Refusal::KeyNotFound => (InvalidArgument, "etcdserver: key not found"),
            Refusal::ValueProvided => (InvalidArgument, "etcdserver: value is provided"),
            Refusal::LeaseProvided => (InvalidArgument, "etcdserver: lease is provided"),
            Refusal::TooManyOps => {
                (InvalidArgument, "etcdserver: too many operations in txn request")
            }
            Refusal::DuplicateKey => {
                (InvalidArgument, "etcdserver: duplicate key given in txn request")
            }
            Refusal::InvalidSort => return INVALID_SORT,
            Refusal::Compacted => {
                (OutOfRange, "etcdserver: mvcc: required revision has been compacted")
            }
            Refusal::FutureRevision => {
                (OutOfRange, "etcdserver: mvcc: required revision is a future revision")
            }
            Refusal::LeaseNotFound => (NotFound, "etcdserver: requested lease not found"),
            Refusal::LeaseExists => (FailedPrecondition, "etcdserver: lease already exists"),
            Refusal::LeaseTtlTooLarge => (OutOfRange, "etcdserver: too large lease TTL"),
            Refusal::NoSpace => {
                // The diagnosis finds a full store in the member's status.
                let message = "etcdserver: mvcc: database space exceeded";
                return Self { limit: None, ..Self::fixed(Code::ResourceExhausted, message) };
            }
            Refusal::DowngradeInProgress => {
                (FailedPrecondition, "etcdserver: cluster has a downgrade job in progress")
            }
            Refusal::NoDowngrade => (FailedPrecondition, "etcdserver: no inflight downgrade job"),
            Refusal::MemberExists => (FailedPrecondition, "etcdserver: member ID already exist"),
            Refusal::PeerUrlExists => return PEER_URL_EXISTS,
            Refusal::MemberNotFound => return MEMBER_NOT_FOUND,
            Refusal::LastVoter => return NOT_ENOUGH_MEMBERS,
            Refusal::NotALearner => return NOT_A_LEARNER,
            Refusal::TooManyLearners => {
                (FailedPrecondition, "etcdserver: too many learner members in cluster")
            }
            Refusal::TooManyMembers => {
                (FailedPrecondition, "meridian: too many members in cluster")
            }
            Refusal::MemberTooLarge => return BAD_MEMBER_URLS,
            Refusal::VersionTooOld => {
                (FailedPrecondition, "meridian: the member is older than the cluster version")
            }
            Refusal::LevelTooLow => {
                (FailedPrecondition, "meridian: the member does not support the cluster level")
            }
            Refusal::LevelHeldBack => {
                (FailedPrecondition, "meridian: not all members support that cluster level")
            }
            Refusal::Importing => return IMPORTING,
            Refusal::ImportStep(misfit) => return of_misfit(misfit),
            Refusal::Corrupt => (DataLoss, "etcdserver: corrupt cluster"),
            Refusal::Unreadable(at) => {
                let why = format!(
                    "meridian: a value of revision {} is damaged or has not been fetched; \
                     `meridian status` says which",
                    at.main
                );
                return Self::new(DataLoss, why);
            }
            refused => return auth(refused),
        };
        Self::fixed(code, message)
    }
}

/// Maps authentication and authorization errors.
fn auth(refusal: Refusal) -> Status {
    use Code::{FailedPrecondition, InvalidArgument};
    let (code, message) = match refusal {
        Refusal::UserEmpty => (InvalidArgument, "etcdserver: user name is empty"),
        Refusal::UserAlreadyExists => (FailedPrecondition, "etcdserver: user name already exists"),
        Refusal::UserNotFound => (FailedPrecondition, "etcdserver: user name not found"),
        Refusal::RoleEmpty => (InvalidArgument, "etcdserver: role name is empty"),
        Refusal::RoleAlreadyExists => (FailedPrecondition, "etcdserver: role name already exists"),
        Refusal::RoleNotFound => (FailedPrecondition, "etcdserver: role name not found"),
        Refusal::RoleNotGranted => {
            (FailedPrecondition, "etcdserver: role is not granted to the user")
        }
        Refusal::PermissionNotGiven => (InvalidArgument, "etcdserver: permission not given"),
        Refusal::PermissionNotGranted => {
            (FailedPrecondition, "etcdserver: permission is not granted to the role")
        }
        Refusal::PermissionDenied => (Code::PermissionDenied, "etcdserver: permission denied"),
        Refusal::RootUserNotExist => (FailedPrecondition, "etcdserver: root user does not exist"),
        Refusal::RootRoleNotExist => {
            (FailedPrecondition, "etcdserver: root user does not have root role")
        }
        Refusal::AuthFailed => {
            (InvalidArgument, "etcdserver: authentication failed, invalid user ID or password")
        }
        // etcd has no API error for this, so clients see the internal one.
        Refusal::NoPasswordUser => {
            (Code::Unknown, "auth: authentication failed, password was given for no password user")
        }
        Refusal::AuthNotEnabled => {
            (FailedPrecondition, "etcdserver: authentication is not enabled")
        }
        Refusal::AuthOldRevision => (InvalidArgument, "etcdserver: revision of auth store is old"),
        Refusal::InvalidAuthToken => (Code::Unauthenticated, "etcdserver: invalid auth token"),
        Refusal::InvalidAuthManagement => (InvalidArgument, "etcdserver: invalid auth management"),
        Refusal::TooManyTokens => {
            let message = "meridian: too many tokens are in use";
            return Status::fixed(Code::ResourceExhausted, message).at_limit(Limit::Logins);
        }
        Refusal::EmptyKey
        | Refusal::KeyNotFound
        | Refusal::ValueProvided
        | Refusal::LeaseProvided
        | Refusal::TooManyOps
        | Refusal::DuplicateKey
        | Refusal::InvalidSort
        | Refusal::Compacted
        | Refusal::FutureRevision
        | Refusal::MemberExists
        | Refusal::PeerUrlExists
        | Refusal::MemberNotFound
        | Refusal::LastVoter
        | Refusal::NotALearner
        | Refusal::TooManyLearners
        | Refusal::TooManyMembers
        | Refusal::MemberTooLarge
        | Refusal::VersionTooOld
        | Refusal::LevelTooLow
        | Refusal::LevelHeldBack
        | Refusal::DowngradeInProgress
        | Refusal::NoDowngrade
        | Refusal::Importing
        | Refusal::ImportStep(_)
        | Refusal::LeaseNotFound
        | Refusal::LeaseExists
        | Refusal::LeaseTtlTooLarge
        | Refusal::NoSpace
        | Refusal::Unreadable(_)
        | Refusal::Corrupt => return refusal.into(),
    };
    Status::fixed(code, message)
}

/// The store is the partial copy of a live import.
pub const IMPORTING: Status = Status::fixed(
    Code::Unavailable,
    "meridian: this store is being imported, and serves clients after `meridian import --cut-over`",
);

/// An importer that gets ABORTED reads where the import stands, and goes on from there.
const fn of_misfit(misfit: state::Misfit) -> Status {
    use state::Misfit;

    let (code, message) = match misfit {
        Misfit::NotEmpty => (Code::Aborted, "meridian: an import needs an empty store"),
        Misfit::OtherSource => (Code::Aborted, "meridian: the import has another source"),
        Misfit::Session => (Code::Aborted, "meridian: another importer has taken over"),
        Misfit::Phase => (Code::FailedPrecondition, "meridian: the import is in another phase"),
        Misfit::Content => {
            (Code::InvalidArgument, "meridian: the imported records are out of order")
        }
    };
    Status::fixed(code, message)
}

impl From<EngineError> for Status {
    fn from(error: EngineError) -> Self {
        match error {
            EngineError::Stopped => STOPPED,
            // etcd returns a client-side error here, which gRPC reports as Unknown.
            EngineError::TooManyRequests => {
                Self::fixed(Code::Unknown, "etcdserver: too many requests").at_limit(Limit::Queue)
            }
            EngineError::Timeout => Self::fixed(Code::Unavailable, "etcdserver: request timed out"),
            EngineError::NoSpace => Refusal::NoSpace.into(),
            EngineError::HeldBack(why) => {
                Self::new(Code::FailedPrecondition, format!("meridian: {why}"))
                    .at_limit(Limit::Level)
            }
            EngineError::Damaged(why) => Self::new(Code::DataLoss, format!("meridian: {why}")),
            EngineError::Unavailable(why) => {
                Self::new(Code::Unavailable, format!("etcdserver: no leader ({why})"))
                    .disclosing(Disclosure::StorageOutage)
            }
        }
    }
}
