//! Why a request to a database failed, split by what is known of its effect.

use std::time::Duration;

use crate::JournalError;

/// The failure of a backend request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The database is full. Nothing was written, and nothing can be written later by this request.
    #[error("{0}")]
    NoRoom(String),
    /// The database is throttling for this long. Nothing was written, and nothing can be written
    /// later by this request.
    #[error("{1}")]
    Busy(Duration, String),
    /// The request may have taken effect, or still take effect.
    #[error("{0}")]
    Unknown(String),
    /// The request is refused, and retries will be until an operator intervenes.
    #[error(transparent)]
    Refused(#[from] JournalError),
}

impl Failure {
    /// The error for the caller of the journal.
    #[must_use]
    pub fn into_journal(self) -> JournalError {
        match self {
            Self::NoRoom(why) => JournalError::Full(why),
            Self::Busy(_, why) | Self::Unknown(why) => JournalError::Unavailable(why),
            Self::Refused(why) => why,
        }
    }

    /// Makes the outcome unknown, because an earlier step of the operation has taken effect. A
    /// later step that is throttled must not tell the caller that nothing was written.
    #[must_use]
    pub fn after_effect(self) -> Self {
        match self {
            Self::NoRoom(why) | Self::Busy(_, why) => Self::Unknown(why),
            other => other,
        }
    }
}

pub(super) fn unavailable(why: impl Into<String>) -> JournalError {
    JournalError::Unavailable(why.into())
}

/// The error of calls whose task has ended.
pub(super) fn stopped() -> JournalError {
    unavailable("the journal has stopped")
}
