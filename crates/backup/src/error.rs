//! The errors of this crate, split by what the caller can do about them.

use std::fmt;

use journal::JournalError;

/// The reason for which an operation on the archive failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The archive, the journal or the engine did not respond. The operation can be repeated.
    #[error("{0}")]
    Unavailable(String),
    /// The archive has no room for another object. Reads and deletes still work.
    #[error("{0}")]
    Full(String),
    /// The object of this name does not exist. The leader may have deleted it since the listing.
    #[error("object {0} is missing")]
    Missing(String),
    /// The contents of the archive are damaged or incomplete.
    #[error("{0}")]
    Damaged(String),
    /// The operator has to change the request or a setting.
    #[error("{0}")]
    Refused(String),
    /// The archive has another owner. The operator has to name another one, or restore from it.
    #[error(
        "the archive is in use by another cluster: name another folder or prefix or, if this \
         cluster has lost its data, stop it and run `meridian recover` with its flags"
    )]
    Foreign,
    /// The URL no longer leads to the archive in which the timeline was opened. The archiver opens
    /// it again.
    #[error("the archive was emptied, replaced or unmounted")]
    Replaced,
}

impl Error {
    pub(crate) fn damaged(object: impl fmt::Display, cause: impl fmt::Display) -> Self {
        Self::Damaged(format!("object {object} is damaged: {cause}"))
    }

    pub(crate) fn newer(object: impl fmt::Display) -> Self {
        Self::Refused(format!(
            "object {object} was written by a newer version of Meridian: use that version"
        ))
    }
}

impl From<JournalError> for Error {
    fn from(error: JournalError) -> Self {
        match error {
            JournalError::Damaged(text) => Self::Damaged(text),
            JournalError::Occupied(text) => Self::Refused(text),
            JournalError::Unavailable(text) => Self::Unavailable(text),
            JournalError::Full(text) => Self::Full(text),
            other => Self::Unavailable(other.to_string()),
        }
    }
}
