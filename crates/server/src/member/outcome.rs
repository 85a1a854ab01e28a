//! The ways in which a member ends.

use engine::{Engine, StopReason};
use journal::{JournalError, StoreFailure};
use storage::OpenError;

use crate::start_error::{Cause, StartError};

/// Exit code: the journal lacks entries that this member has applied, or that the archive has. A
/// restart does not help.
pub const DIVERGED: u8 = 3;
/// Exit code after a panic: the one that shells and container runtimes report for a program that
/// aborts.
pub const PANICKED: u8 = 134;

/// The reason why a member stopped without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stopped {
    /// Its owner asked it to, for this reason.
    Requested(&'static str),
    /// It was removed from the cluster.
    Removed,
    /// The journal was trimmed past it, or an entry needs a value that is damaged here. Its owner
    /// starts it again, and it then loads a shared checkpoint.
    Overtaken,
}

/// The reason why a member did not start or could not go on. The message gives the cause and the
/// remedy.
#[derive(Debug, thiserror::Error)]
pub enum MemberError {
    /// It did not start, because a setting, a file or an address is wrong.
    #[error("{0}")]
    Refused(StartError),
    /// See [`DIVERGED`]. The text describes the lost entries.
    #[error(
        "{0}. This member serves no requests until it and the database agree. If the \
         database server or backup that has these entries can be recovered, stop all \
         members, recover it and start them. If the cluster has been recovered since, \
         start this member again. `meridian repair` with this member's flags compares its \
         state with the database's"
    )]
    Diverged(String),
    /// The store is older than its archive, or a copy of one that runs; on a host, also older than
    /// its member knows it to be. The text has the remedy, and the exit code is [`DIVERGED`].
    #[error("{0}")]
    Outdated(String),
    /// It did not start, because the other stores of its process leave too little memory.
    #[error("{}", OpenError::NoRoom)]
    NoRoom,
    /// The journal takes no further entries from it. The log has the cause.
    #[error("the commit loop ended: the journal rejects appends")]
    Rejected,
    /// A newer process has started as this member. The log says where.
    #[error(
        "a newer process has started as this member, and a member has only one. Do not \
         start this one again as it is: that would end the other. If both are meant to \
         run, give this one its own --name and peer URL, and an empty --data-dir"
    )]
    Displaced,
    /// Its disk failed, or a part of it panicked.
    #[error("{0}")]
    Failed(StoreFailure),
}

impl MemberError {
    /// A refusal because a part of the member has failed.
    pub fn refused(cause: impl Into<Cause>) -> Self {
        Self::Refused(StartError::part(cause))
    }

    /// True if the store may be lost, damaged or behind, so that `meridian recover` can help.
    #[must_use]
    pub fn calls_for_recovery(&self) -> bool {
        match self {
            Self::Diverged(_) | Self::Outdated(_) => true,
            Self::Refused(StartError::Directory { is_loss: true, .. }) => true,
            Self::Refused(why) => why.is_damage(),
            Self::NoRoom | Self::Rejected | Self::Displaced | Self::Failed(_) => false,
        }
    }

    /// The exit code of a process that ran only this member.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Diverged(_) | Self::Outdated(_) => DIVERGED,
            Self::Failed(StoreFailure::Panic { .. }) => PANICKED,
            Self::Refused(_)
            | Self::NoRoom
            | Self::Rejected
            | Self::Displaced
            | Self::Failed(StoreFailure::Disk(_)) => 1,
        }
    }
}

impl From<StartError> for MemberError {
    fn from(why: StartError) -> Self {
        Self::Refused(why)
    }
}

impl From<OpenError> for MemberError {
    fn from(why: OpenError) -> Self {
        match why {
            OpenError::Journal(why @ JournalError::Diverged(_)) => Self::Diverged(why.to_string()),
            OpenError::NoRoom => Self::NoRoom,
            OpenError::Outdated(why) => Self::Outdated(why),
            OpenError::Failed(failure) => Self::Failed(failure),
            why => Self::Refused(why.into()),
        }
    }
}

/// Tells why a member ended, once its commit loop has. `requested` is the reason of its owner, if
/// that asked first.
pub(super) fn of(engine: &Engine, requested: Option<&'static str>) -> Result<Stopped, MemberError> {
    let reason = engine.status().stop_reason;

    // What needs an operator must not be hidden by a request to stop that came at the same time.
    if reason == Some(StopReason::Diverged) {
        let why = engine.diverged().unwrap_or("the journal has lost entries");
        return Err(MemberError::Diverged(why.to_owned()));
    }
    if let Some(failure) = engine.failure().get() {
        return Err(MemberError::Failed(failure));
    }

    match (requested, reason) {
        (Some(why), _) => Ok(Stopped::Requested(why)),
        (None, Some(StopReason::Removed)) => Ok(Stopped::Removed),
        (None, Some(StopReason::Overtaken)) => Ok(Stopped::Overtaken),
        (None, Some(StopReason::Displaced)) => Err(MemberError::Displaced),
        (None, _) => Err(MemberError::Rejected),
    }
}
