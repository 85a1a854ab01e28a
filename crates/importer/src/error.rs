//! The ways in which a run of the importer fails, by the state in which it leaves the source.

use std::io;

use remote::TlsFilesError;

use super::halt::Halt;

/// How to return to a source of which some members have stopped.
pub(super) const WAY_BACK: &str = "\
    To go back, start all members of the source, and run the command with --undo-cut-over in \
    place of --cut-over. If the store has taken over their addresses, stop its members first, and \
    start them again afterwards";

/// Why a run has failed. The message says what state the source is left in, and how to go on.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// Nothing was begun, for want of threads.
    #[error("cannot start threads: {0}")]
    Threads(io::Error),
    /// Nothing was begun, for want of certificates.
    #[error(transparent)]
    Files(#[from] TlsFilesError),
    /// This run has no cut-over to undo.
    #[error(transparent)]
    Halted(#[from] Halt),
    /// The cut-over has failed when there was no source left to go back to.
    #[error(
        "{0}\nThe source has stopped, and the store may not serve yet: run the same command again \
         with --trust-fence"
    )]
    SourceStopped(Halt),
    /// The cut-over has failed, and the source takes writes again.
    #[error("{0}\nThe cut-over is undone. Start any member of the source that has stopped")]
    Undone(Halt),
    /// The cut-over has failed, and so has the way back.
    #[error(
        "{cause}\nThe cut-over could not be undone: {undoing}\nThe source may still be fenced. To \
         finish, stop all its members and run the same command again with --trust-fence. {WAY_BACK}"
    )]
    NotUndone {
        /// Why the cut-over has failed.
        cause: Halt,
        /// Why the way back has.
        undoing: Halt,
    },
}
