//! Why the importer cannot go on with what it is doing.

use std::fmt;

use offline::restore::StoreError;
use remote::Failure;
use wire::grpc::Code;

/// There is one variant for each way in which the importer reacts.
#[derive(Debug)]
pub(super) enum Halt {
    /// A connection or a member has failed. The importer connects again, and finds out where it is.
    Outage(String),
    /// The source has compacted revisions that the store still lacks, so it takes another copy.
    Behind,
    /// Another run has begun, or has finished the import.
    Displaced,
    /// SIGINT or SIGTERM.
    Interrupted,
    /// Trying again would not help. The text has the remedy.
    Refused(String),
}

impl Halt {
    /// The failure of a call to `whom`.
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

impl fmt::Display for Halt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Outage(why) | Self::Refused(why) => f.write_str(why),
            Self::Behind => f.write_str("the source has compacted revisions that the store lacks"),
            Self::Displaced => f.write_str("another run of `meridian import` has taken over"),
            Self::Interrupted => f.write_str("interrupted by a signal"),
        }
    }
}
