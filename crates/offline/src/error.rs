//! The error of all work on a store at rest.

use std::io;
use std::path::Path;

/// The reason for which a store cannot be used, with the location and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct StoreError(pub String);

impl StoreError {
    /// The failure of a file or folder.
    #[must_use]
    pub fn io(path: &Path, error: &io::Error) -> Self {
        Self(format!("cannot use {}: {error}", path.display()))
    }
}

impl From<storage::OpenError> for StoreError {
    fn from(error: storage::OpenError) -> Self {
        Self(error.to_string())
    }
}
