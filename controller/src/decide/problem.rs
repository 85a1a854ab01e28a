//! Why a condition is not true.

use crate::admin::AdminError;

/// A cause with its remedy, as a condition shows it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Problem {
    pub(crate) reason: Reason,
    pub(crate) message: String,
}

/// The name of a variant is the condition's `reason`, which docs/reference/account.md lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    ServiceUnavailable,
    Refused,
    Vanished,
    Replaced,
    Deleted,
    Erasing,
    NotServing,
    ClientCAMissing,
    SecretConflict,
    SecretNotWritten,
}

impl Problem {
    pub(crate) fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }
}

impl From<AdminError> for Problem {
    fn from(error: AdminError) -> Self {
        match error {
            AdminError::Refused(text) => Self::new(Reason::Refused, text),
            AdminError::NotFound(text) => Self::new(Reason::Vanished, text),
            AdminError::Unavailable(text) => Self::new(Reason::ServiceUnavailable, text),
        }
    }
}
