//! The error of opening a store, and the remedies that several places share.

use std::fmt;

/// The remedy for data that a newer version wrote.
pub(crate) const NEWER: &str = "start the version of Meridian that wrote it, or a later one";

/// The remedy for a file that is damaged beyond repair.
pub const REPLACE: &str = "put the file back from a backup, or use `meridian restore` to \
     make a new data directory from the archive or a snapshot";

/// The message of an [`OpenError`] without its remedy, for a caller that has a better one.
pub fn without_remedy(message: &str) -> &str {
    message.split_once("; ").map_or(message, |(cause, _)| cause)
}

/// Why a store could not be opened. The text names the file and what to do.
#[derive(Debug)]
pub enum OpenError {
    /// The journal refused.
    Journal(journal::JournalError),
    /// A checkpoint or one of its value files is damaged or missing.
    Checkpoint(String),
    /// A checkpoint was written by a newer version.
    Newer(String),
    /// An entry of the journal cannot be understood or does not follow.
    Entry(String),
    /// The entry at this slot has begun a timeline with a base, which only a member's recovery
    /// loads.
    Superseded(state::Slot),
    /// The engine's `StartCheck` knows of a later state of the store.
    Outdated(String),
    /// A file could not be read or written.
    Io(String),
    /// The store has outgrown the memory that the others of its process leave.
    NoRoom,
    /// The journal's disk failed during the start, or a part of the store panicked.
    Failed(journal::StoreFailure),
}

impl OpenError {
    /// Fails if `state` has stopped at a command that needs a damaged value, or at the entry of a
    /// timeline with a base.
    pub fn check_decided(state: &state::State) -> Result<(), Self> {
        if state.superseded().is_some() {
            return Err(Self::Superseded(state.slot()));
        }
        state.undecided().map_or(Ok(()), |undecided| Err(Self::Checkpoint(undecided.to_string())))
    }
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Journal(error) => error.fmt(f),
            Self::Failed(failure) => failure.fmt(f),
            Self::NoRoom => f.write_str(
                "the other stores leave too little memory for this one; raise --memory-limit",
            ),
            Self::Superseded(slot) => write!(
                f,
                "a new timeline begins at slot {slot}, and its state has not been loaded yet: \
                 start the server once, which does that"
            ),
            Self::Checkpoint(what)
            | Self::Newer(what)
            | Self::Entry(what)
            | Self::Outdated(what)
            | Self::Io(what) => f.write_str(what),
        }
    }
}

impl std::error::Error for OpenError {}

impl From<journal::JournalError> for OpenError {
    fn from(error: journal::JournalError) -> Self {
        Self::Journal(error)
    }
}
