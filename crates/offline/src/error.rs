//! The error of all work on a store at rest.

use std::path::Path;
use std::{fmt, io};

/// The reason for which a store cannot be used, with the location and the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreError(pub String);

impl StoreError {
    /// The failure of a file or folder.
    #[must_use]
    pub fn io(path: &Path, error: &io::Error) -> Self {
        Self(format!("cannot use {}: {error}", path.display()))
    }
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for StoreError {}

impl From<storage::OpenError> for StoreError {
    fn from(error: storage::OpenError) -> Self {
        Self(error.to_string())
    }
}
