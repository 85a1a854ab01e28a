//! The error of saving a checkpoint.

use std::path::PathBuf;
use std::{fmt, io};

use journal::JournalError;

/// The reason why a checkpoint or a base was not saved.
#[derive(Debug)]
pub enum SaveError {
    /// A local file could not be written or read.
    Io(io::Error),
    /// The same for a base, whose folder the caller does not know.
    Base {
        /// The folder of the member's bases.
        folder: PathBuf,
        /// What failed in it.
        error: io::Error,
    },
    /// The journal or the objects beside it have failed.
    Journal(JournalError),
    /// The thread of the job ended without a result, or never started.
    Panicked,
}

impl fmt::Display for SaveError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => error.fmt(f),
            Self::Base { folder, error } => write!(f, "{}: {error}", folder.display()),
            Self::Journal(error) => error.fmt(f),
            Self::Panicked => f.write_str("the checkpoint thread panicked"),
        }
    }
}

impl std::error::Error for SaveError {}

impl From<io::Error> for SaveError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl From<JournalError> for SaveError {
    fn from(error: JournalError) -> Self {
        Self::Journal(error)
    }
}
