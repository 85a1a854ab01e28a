//! The error of a refused start, and of the moves and repairs that open a store as a start does.

use std::error::Error;
use std::fmt::Display;
use std::io;
use std::path::PathBuf;

use journal::JournalError;
use offline::restore::StoreError;
use storage::OpenError;

use crate::move_error::MoveError;

/// An error of any type, which is only shown.
pub(crate) type Cause = Box<dyn Error + Send + Sync>;

/// Why a store was not opened. The message gives the cause and the remedy.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum StartError {
    /// The flags cannot be used, alone or with this store. The text names them.
    #[error("{0}")]
    Flags(String),
    /// The data directory does not go with the journal and the archive.
    #[error("{explanation}")]
    Directory { explanation: String, is_damage: bool, is_loss: bool },
    /// The shared journal cannot be opened.
    #[error("--journal={address}: {cause}")]
    Journal { address: String, cause: String, is_damage: bool },
    /// The journal that cannot be opened is not that of the flag, but the target of a move.
    #[error(
        "{cause} (--journal is {flag}, but {} has recorded that the store has moved from there)",
        data_dir.display()
    )]
    Redirected { cause: Box<Self>, flag: String, data_dir: PathBuf },
    /// The journal of the flag does not have the store, and a copy does not follow its move.
    #[error("{copy}. Its present --journal does not have the store: {cause}")]
    NotRedirected { cause: Box<Self>, copy: MoveError },
    /// The archive cannot be used.
    #[error("--archive={address}: {cause}")]
    Archive { address: String, cause: String },
    /// The state cannot be recovered from the journal and the checkpoints.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The files of a store that does not run cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The log cannot be opened, which the program finds before it starts a member.
    #[error("cannot open the log: {0}; see --log-outputs")]
    Log(io::Error),
    /// An address is taken, or is not one of this machine.
    #[error(
        "cannot listen on {url}: {cause}; stop the process that uses it, or choose another address"
    )]
    Listen { url: String, cause: String },
    /// The system has refused a thread.
    #[error("cannot start {thread}: {cause}")]
    Thread { thread: &'static str, cause: io::Error },
    /// A part of a deleted store is still there.
    #[error("cannot erase {what}: {cause}")]
    Erase { what: String, cause: String },
    /// A move is refused, has failed, or is in the way.
    #[error(transparent)]
    Move(#[from] MoveError),
    /// A move was given up before the seal.
    #[error("{cause}. The store stays in {place}")]
    MoveWithdrawn { cause: Box<Self>, place: String },
    /// A part of the member has failed, such as its keys, certificates or audit log.
    #[error(transparent)]
    Part(Cause),
}

impl StartError {
    /// See [`Self::Flags`].
    pub(crate) fn flags(why: impl Display) -> Self {
        Self::Flags(why.to_string())
    }

    /// See [`Self::Part`].
    pub fn part(cause: impl Into<Cause>) -> Self {
        Self::Part(cause.into())
    }

    /// The shared journal at `address` cannot be opened, and is not known to be damaged.
    pub(crate) fn of_journal(address: impl Display, cause: impl Display) -> Self {
        Self::Journal { address: address.to_string(), cause: cause.to_string(), is_damage: false }
    }

    pub(crate) fn of_archive(address: impl Display, cause: impl Display) -> Self {
        Self::Archive { address: address.to_string(), cause: cause.to_string() }
    }

    /// True if the journal, a checkpoint, a value file or a record of the directory is damaged.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Directory { is_damage, .. } | Self::Journal { is_damage, .. } => *is_damage,
            Self::Redirected { cause, .. } => cause.is_damage(),
            Self::Open(error) => error.is_damage(),
            _ => false,
        }
    }

    /// True if the backend has no room for a write.
    pub(crate) const fn is_full(&self) -> bool {
        matches!(self, Self::Open(OpenError::Journal(JournalError::Full(_))))
    }

    /// True if a move has ended because this member does not lead, or no longer does.
    pub(crate) fn is_not_leader(&self) -> bool {
        match self {
            Self::Move(error) => matches!(error, MoveError::NotLeader { .. } | MoveError::NoLeader),
            Self::MoveWithdrawn { cause, .. } => cause.is_not_leader(),
            _ => false,
        }
    }
}

impl From<JournalError> for StartError {
    fn from(error: JournalError) -> Self {
        Self::Open(error.into())
    }
}

#[cfg(test)]
mod tests {
    use wire::moves::NOT_LEADER;

    use super::*;

    #[test]
    fn a_lead_that_is_lost_during_a_move_is_known_here_and_to_the_command() {
        let withdrawn = |cause: MoveError| StartError::MoveWithdrawn {
            cause: Box::new(cause.into()),
            place: "file".to_owned(),
        };
        let lost = withdrawn(MoveError::NotLeader { urls: "http://a:1".to_owned() });
        assert!(lost.is_not_leader());
        assert_eq!(
            lost.to_string(),
            format!("{NOT_LEADER}, which is at [http://a:1]. The store stays in file")
        );
        assert!(!withdrawn(MoveError::Cancelled).is_not_leader());
    }
}
