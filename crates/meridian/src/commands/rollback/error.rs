//! Why a rollback has no result, by what is known about the store.

use std::fmt;

use recovery::partial::Scope;
use remote::Failure;
use wire::grpc::Code;

#[derive(Debug)]
pub(in crate::commands) enum RollbackError {
    /// The store is as it was.
    NotDone(String),
    /// The store may have been rolled back.
    Unknown(String),
}

impl RollbackError {
    /// A failure before anything was asked of a member that could change the store.
    pub(super) fn not_done(why: impl fmt::Display) -> Self {
        Self::NotDone(format!("nothing was rolled back: {why}"))
    }

    /// The failure of a call that only previews.
    pub(super) fn of_preview(failure: Failure) -> Self {
        match failure {
            Failure::Status(Code::FailedPrecondition | Code::Unknown, why) => Self::NotDone(why),
            Failure::Status(Code::Unimplemented, _) => {
                Self::not_done("this server is etcd or an earlier release of Meridian")
            }
            failure => Self::not_done(failure),
        }
    }

    /// The failure of the call that carries the rollback out. A member's own errors say whether the
    /// store has changed. Nothing is known after a broken connection.
    pub(super) fn of_rollback(failure: Failure, scope: Option<&Scope>) -> Self {
        let remedy = match scope {
            None => {
                "Run the command with --dry-run: it took effect if the present revision has jumped"
            }
            Some(_) => "Finish it with the command above",
        };
        match failure {
            Failure::Status(Code::Unknown, why) if scope.is_some() => {
                Self::Unknown(format!("{why}. {remedy}"))
            }
            Failure::Status(Code::Unknown, why) => Self::Unknown(why),
            failure @ Failure::Status(..) => Self::of_preview(failure),
            failure => Self::Unknown(format!(
                "it is not known whether the rollback took effect. {} {remedy}",
                failure.problem()
            )),
        }
    }
}

impl fmt::Display for RollbackError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::NotDone(message) | Self::Unknown(message)) = self;
        f.write_str(message)
    }
}
