//! The error of opening a store, and the remedies that several places share.

use std::fmt;

/// The remedy for data that a newer version wrote.
pub(crate) const NEWER: &str = "start the version of Meridian that wrote it, or a later one";

/// The remedy for a file that is damaged beyond repair.
pub const REPLACE: &str = "put the file back from a backup, or run `meridian recover` with \
     the server's flags. For a snapshot, use `meridian restore`";

/// Something that is damaged or missing, and what to do about it. A caller that mends the damage,
/// or knows a better remedy, shows only the cause.
#[derive(Debug)]
pub struct Fault {
    /// What is wrong, and with which file.
    pub cause: String,
    /// The advice that follows the cause, if there is any.
    pub remedy: Option<String>,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.remedy {
            Some(remedy) => write!(f, "{}; {remedy}", self.cause),
            None => f.write_str(&self.cause),
        }
    }
}

/// Why a store could not be opened. The text names the file and what to do.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The journal refused.
    #[error(transparent)]
    Journal(#[from] journal::JournalError),
    /// A checkpoint or one of its value files is damaged or missing.
    #[error("{0}")]
    Checkpoint(Fault),
    /// A checkpoint was written by a newer version.
    #[error("{0}")]
    Newer(String),
    /// An entry of the journal is damaged, so that no release can decode it.
    #[error("the journal's entry at slot {slot} cannot be understood: {cause}")]
    DamagedEntry {
        /// Where it is.
        slot: state::Slot,
        /// What is wrong with it.
        cause: state::DecodeError,
    },
    /// An entry of the journal is too new for this member, does not follow, or keeps it out.
    #[error("{0}")]
    Entry(String),
    /// The entry at this slot has begun a timeline with a base, which only a member's recovery
    /// loads.
    #[error(
        "a new timeline begins at slot {0}, and its state has not been loaded yet: start the \
         server once, which does that"
    )]
    Superseded(state::Slot),
    /// The engine's `StartCheck` knows of a later state of the store.
    #[error("{0}")]
    Outdated(String),
    /// A file could not be read or written.
    #[error("{0}")]
    Io(String),
    /// The store has outgrown the memory that the others of its process leave.
    #[error("the other stores leave too little memory for this one; raise --memory-limit")]
    NoRoom,
    /// The journal's disk failed during the start, or a part of the store panicked.
    #[error("{0}")]
    Failed(journal::StoreFailure),
}

impl OpenError {
    /// A [`Checkpoint`](Self::Checkpoint) error that has only a cause.
    #[must_use]
    pub const fn damaged(cause: String) -> Self {
        Self::Checkpoint(Fault { cause, remedy: None })
    }

    /// A [`Checkpoint`](Self::Checkpoint) error with its remedy.
    #[must_use]
    pub fn damaged_with_remedy(cause: String, remedy: &str) -> Self {
        Self::Checkpoint(Fault { cause, remedy: Some(remedy.to_owned()) })
    }

    /// The cause of a [`Fault`], or the whole text of any other error.
    #[must_use]
    pub fn into_cause(self) -> String {
        match self {
            Self::Checkpoint(fault) => fault.cause,
            error => error.to_string(),
        }
    }

    /// Fails if `state` has stopped at a command that needs a damaged value, or at the entry of a
    /// timeline with a base.
    pub fn check_decided(state: &state::State) -> Result<(), Self> {
        if state.superseded().is_some() {
            return Err(Self::Superseded(state.slot()));
        }
        state.undecided().map_or(Ok(()), |undecided| Err(Self::damaged(undecided.to_string())))
    }
}

impl OpenError {
    /// True if stored bytes are damaged, so that another attempt fails too.
    #[must_use]
    pub const fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Journal(journal::JournalError::Damaged(_))
                | Self::Checkpoint(_)
                | Self::DamagedEntry { .. }
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_kept_whole_whatever_it_contains() {
        let error = OpenError::damaged_with_remedy("/a; b is damaged".to_owned(), "replace it");
        assert_eq!(error.to_string(), "/a; b is damaged; replace it");
        assert_eq!(error.into_cause(), "/a; b is damaged");
    }
}
