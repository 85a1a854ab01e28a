//! Why a request to a database failed, split by what is known of its effect.

use std::fmt;
use std::time::Duration;

use crate::JournalError;

/// The failure of a backend request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The database is full. Nothing was written, and nothing can be written later by this request.
    NoRoom(String),
    /// The database is throttling for this long. Nothing was written, and nothing can be written
    /// later by this request.
    Busy(Duration, String),
    /// The request may have taken effect, or still take effect.
    Unknown(String),
    /// The request is refused, and retries will be until an operator intervenes.
    Refused(JournalError),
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

impl From<JournalError> for Failure {
    fn from(why: JournalError) -> Self {
        Self::Refused(why)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoRoom(why) | Self::Busy(_, why) | Self::Unknown(why) => f.write_str(why),
            Self::Refused(why) => why.fmt(f),
        }
    }
}

impl std::error::Error for Failure {}

pub(super) fn unavailable(why: impl Into<String>) -> JournalError {
    JournalError::Unavailable(why.into())
}

/// The error of calls whose task has ended.
pub(super) fn stopped() -> JournalError {
    unavailable("the journal has stopped")
}
