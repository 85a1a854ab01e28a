//! Errors, classified by how the caller must react.

use std::time::Duration;

use journal::{JournalError, remote};

/// The backoff after throttling if the service suggests none.
const THROTTLED: Duration = Duration::from_millis(100);

/// The class of a [`Failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The request may have taken effect or still may: the response is missing or inconclusive.
    Ambiguous,
    /// The request was throttled (429) and had no effect.
    Throttled,
    /// The partition has no room (20 GB). Nothing happened.
    Full,
    /// Authentication or authorization failed. The request had no effect.
    Denied,
    /// The database or the container is not there.
    Missing,
    /// The account's or container's settings cannot be relied on.
    Unsafe,
    /// The address or a file it names is wrong.
    Address,
    /// Stored data is corrupt.
    Damaged,
    /// The container lacks entries that were acknowledged or shown.
    Diverged,
    /// The service rejected the request as invalid, which is a bug in Meridian. It had no effect.
    Rejected,
}

/// An error whose text includes the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Failure {
    /// The class of the error.
    pub kind: FailureKind,
    /// For the log and the operator. Holds no secret.
    pub text: String,
    /// The retry delay that the service suggested.
    pub after: Option<Duration>,
}

impl Failure {
    pub(crate) fn new(kind: FailureKind, text: impl Into<String>) -> Self {
        Self { kind, text: text.into(), after: None }
    }
}

/// Classifies a failure by its possible effect.
impl From<Failure> for remote::Failure {
    fn from(failure: Failure) -> Self {
        let Failure { kind, text, after } = failure;
        match kind {
            FailureKind::Ambiguous => Self::Unknown(text),
            FailureKind::Throttled => Self::Busy(after.unwrap_or(THROTTLED), text),
            FailureKind::Full => Self::NoRoom(text),
            FailureKind::Damaged => Self::Refused(JournalError::Damaged(text)),
            FailureKind::Diverged => Self::Refused(JournalError::Diverged(text)),
            _ => Self::Refused(JournalError::Unavailable(text)),
        }
    }
}

/// Used for errors while opening a log.
impl From<remote::Failure> for Failure {
    fn from(failure: remote::Failure) -> Self {
        match failure {
            remote::Failure::Unknown(text) => Self::new(FailureKind::Ambiguous, text),
            remote::Failure::Busy(after, text) => {
                Self { after: Some(after), ..Self::new(FailureKind::Throttled, text) }
            }
            remote::Failure::NoRoom(text) => Self::new(FailureKind::Full, text),
            remote::Failure::Refused(why) => why.into(),
        }
    }
}

impl From<JournalError> for Failure {
    fn from(why: JournalError) -> Self {
        let (kind, text) = match why {
            JournalError::Damaged(text) => (FailureKind::Damaged, text),
            JournalError::Diverged(text) => (FailureKind::Diverged, text),
            JournalError::Occupied(text) => (FailureKind::Address, text),
            JournalError::Full(text) => (FailureKind::Full, text),
            JournalError::Unavailable(text) => (FailureKind::Ambiguous, text),
            other => (FailureKind::Rejected, other.to_string()),
        };
        Self::new(kind, text)
    }
}
