//! The reasons why a step in an account's life is refused or fails.

use account::Name;
use server::start::StartError;

use super::store::stopped::HistoryError;
use crate::catalogue::CatalogueError;

/// A refusal or a failure. Its text says what failed, the cause and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LifeError {
    /// The request is wrong in itself.
    #[error("{0}")]
    Invalid(String),
    /// There is no such account.
    #[error("{0}")]
    NotFound(String),
    /// The request does not fit the present state of the service.
    #[error("{0}")]
    Conflict(String),
    /// The catalogue, a host or a backend does not answer. A change may have been made anyway.
    #[error("{0}")]
    Unavailable(String),
    /// A fault of the host.
    #[error("{0}")]
    Internal(String),
    /// The `clients.of` of another account still has the name that a new one would get.
    #[error("{message}")]
    NameClaimed {
        /// That name.
        name: Name,
        /// The text for people.
        message: String,
    },
}

impl LifeError {
    pub(super) fn invalid(message: impl Into<String>) -> Self {
        Self::Invalid(message.into())
    }

    pub(super) fn not_found(message: impl Into<String>) -> Self {
        Self::NotFound(message.into())
    }

    pub(super) fn conflict(message: impl Into<String>) -> Self {
        Self::Conflict(message.into())
    }

    pub(super) fn unavailable(message: impl Into<String>) -> Self {
        Self::Unavailable(message.into())
    }

    pub(super) fn internal(message: impl Into<String>) -> Self {
        Self::Internal(message.into())
    }
}

impl From<CatalogueError> for LifeError {
    fn from(error: CatalogueError) -> Self {
        match error {
            CatalogueError::Unreadable(_) => Self::Conflict(error.to_string()),
            _ => Self::Unavailable(error.to_string()),
        }
    }
}

impl From<StartError> for LifeError {
    fn from(error: StartError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<HistoryError> for LifeError {
    fn from(error: HistoryError) -> Self {
        match error {
            HistoryError::Failed(why) => Self::Unavailable(why),
            refusal => Self::Conflict(refusal.to_string()),
        }
    }
}
