//! The error that the engine gives a request, and that the protocol turns into a status.

use std::fmt;

/// A request has no outcome. A command that the state machine refuses is not an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EngineError {
    /// The engine is shutting down. Nothing was ordered.
    Stopped,
    /// The queue is full. Nothing was ordered.
    TooManyRequests,
    /// The journal did not answer in time; the command may still take effect.
    Timeout,
    /// The journal, the disk or the memory limit has no room. Nothing was written.
    NoSpace,
    /// A member could not apply the command; the text names it. Nothing was ordered.
    HeldBack(String),
    /// The request needs a value that is damaged; the text has the remedy. Nothing was ordered.
    Damaged(String),
    /// The text gives the cause. The command may still take effect.
    Unavailable(String),
}

impl EngineError {
    /// The engine has stopped while the command was on its way.
    #[must_use]
    pub fn outcome_unknown() -> Self {
        Self::Unavailable("the server stopped before the outcome was known".to_owned())
    }

    /// Only the leader can do what was asked.
    #[must_use]
    pub fn not_leader() -> Self {
        Self::Unavailable("this member is not the leader".to_owned())
    }
}

impl fmt::Display for EngineError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stopped => f.write_str("the engine is stopping"),
            Self::TooManyRequests => f.write_str("too many requests are waiting"),
            Self::Timeout => f.write_str("the journal did not answer in time"),
            Self::HeldBack(why) | Self::Damaged(why) => f.write_str(why),
            Self::NoSpace => f.write_str("the journal has no room left"),
            Self::Unavailable(why) => write!(f, "the journal cannot be used: {why}"),
        }
    }
}

impl std::error::Error for EngineError {}
