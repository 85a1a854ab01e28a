//! The error of saving a checkpoint.

use std::io;
use std::path::PathBuf;

use journal::JournalError;

/// The reason why a checkpoint or a base was not saved.
#[derive(Debug, thiserror::Error)]
pub enum SaveError {
    /// A local file could not be written or read.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The same for a base, whose folder the caller does not know.
    #[error("{}: {error}", folder.display())]
    Base {
        /// The folder of the member's bases.
        folder: PathBuf,
        /// What failed in it.
        error: io::Error,
    },
    /// The journal or the objects beside it have failed.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The thread of the job ended without a result, or never started.
    #[error("the checkpoint thread panicked")]
    Panicked,
}
