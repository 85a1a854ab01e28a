//! The error of a refused start.

use std::fmt::Display;

use journal::JournalError;
use offline::restore::StoreError;
use storage::OpenError;

/// A startup error. The message gives the cause and the remedy. The other fields are for callers
/// that have something to add to it.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct StartError {
    pub(crate) message: String,
    /// The store's journal, checkpoint, value files or records of its directory are damaged.
    pub is_damage: bool,
    /// The message quotes the address of the journal as the value of `--journal`.
    pub(crate) quotes_journal: bool,
}

impl StartError {
    /// An error of which only the message is known.
    #[must_use]
    pub const fn new(message: String) -> Self {
        Self { message, is_damage: false, quotes_journal: false }
    }

    /// The log cannot be opened, which the program finds before it starts a member.
    #[must_use]
    pub fn of_log(error: &std::io::Error) -> Self {
        Self::new(format!("cannot open the log: {error}; see --log-outputs"))
    }

    /// The shared journal at `address` cannot be opened.
    pub(crate) fn of_journal(address: impl Display, why: impl Display) -> Self {
        Self { quotes_journal: true, ..Self::new(format!("--journal={address}: {why}")) }
    }
}

impl From<JournalError> for StartError {
    fn from(error: JournalError) -> Self {
        OpenError::Journal(error).into()
    }
}

impl From<OpenError> for StartError {
    fn from(error: OpenError) -> Self {
        let is_damage = matches!(
            error,
            OpenError::Journal(JournalError::Damaged(_)) | OpenError::Checkpoint { .. }
        );
        Self { is_damage, ..Self::new(error.to_string()) }
    }
}

impl From<StoreError> for StartError {
    fn from(error: StoreError) -> Self {
        Self::new(error.0)
    }
}
