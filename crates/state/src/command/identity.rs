//! The sender of a command.

use std::sync::Arc;

use super::Command;
use crate::ids::AuthRevision;

/// The sender of a command. A client that has not authenticated has none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Identity {
    /// An authenticated client.
    User {
        /// The user's name.
        name: Arc<str>,
        /// The auth revision at which the client authenticated. If users or roles have changed
        /// since, the command is rejected and the client has to authenticate again.
        auth_revision: AuthRevision,
    },
    /// The server itself: an expired lease, an automatic compaction, an alarm.
    Server,
}

/// A command and its sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authenticated {
    /// The sender.
    pub identity: Identity,
    /// The command, neither a [`Command::Authenticated`] nor a [`Command::Claim`].
    pub command: Command,
}

impl Identity {
    /// The user's name; `None` for the server.
    #[must_use]
    pub fn name(&self) -> Option<&Arc<str>> {
        match self {
            Self::User { name, .. } => Some(name),
            Self::Server => None,
        }
    }
}
