//! Why the importer cannot go on with what it is doing.

use std::fmt;

use offline::restore::StoreError;
use remote::Failure;
use wire::grpc::Code;

/// There is one variant for each way in which the importer reacts.
#[derive(Debug, thiserror::Error)]
pub enum Halt {
    /// A connection or a member has failed. The importer connects again, and finds out where it is.
    #[error("{0}")]
    Outage(String),
    /// The source has compacted revisions that the store still lacks, so it takes another copy.
    #[error("the source has compacted revisions that the store lacks")]
    Behind,
    /// Another run has begun, or has finished the import.
    #[error("another run of `meridian import` has taken over")]
    Displaced,
    /// SIGINT or SIGTERM.
    #[error("interrupted by a signal")]
    Interrupted,
    /// Trying again would not help. The text has the remedy.
    #[error("{0}")]
    Refused(String),
}

impl Halt {
    /// The end of a watch that the source has cancelled. etcd gives the reason only as a text.
    pub(super) fn of_cancelled_watch(whom: &dyn fmt::Display, reason: &str) -> Self {
        let text = format!("{whom} has cancelled the watch: {reason}");
        if reason.contains("permission") { Self::Refused(text) } else { Self::Outage(text) }
    }

    /// The failure of a call to `whom`. etcd and gRPC give one code to several causes, so their
    /// texts are read too.
    pub(super) fn of_call(whom: &dyn fmt::Display, failure: &Failure) -> Self {
        let text = format!("{whom}: {failure}");
        match failure {
            Failure::Status(Code::OutOfRange, why) if why.contains("compacted") => Self::Behind,
            Failure::Status(Code::ResourceExhausted, why) if why.contains("space") => {
                Self::Refused(format!(
                    "{text}. Raise the store's quota or memory limit, and run the command again"
                ))
            }
            Failure::Status(Code::ResourceExhausted, why) if why.contains("larger than") => {
                Self::Refused(format!("{text}. Raise the store's --max-request-bytes"))
            }
            // A token that has expired, or is from before a change of the users, needs a new login.
            Failure::Status(Code::InvalidArgument, why) if why.contains("revision of auth") => {
                Self::Outage(text)
            }
            Failure::Status(
                Code::InvalidArgument
                | Code::PermissionDenied
                | Code::FailedPrecondition
                | Code::Unimplemented,
                _,
            ) => Self::Refused(text),
            _ => Self::Outage(text),
        }
    }
}

impl From<StoreError> for Halt {
    fn from(error: StoreError) -> Self {
        Self::Refused(error.0)
    }
}
