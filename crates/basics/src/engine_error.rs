//! The error that the engine gives a request, and that the protocol turns into a status.

/// A request has no outcome. A command that the state machine refuses is not an error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EngineError {
    /// The engine is shutting down. Nothing was ordered.
    #[error("the engine is stopping")]
    Stopped,
    /// The queue is full. Nothing was ordered.
    #[error("too many requests are waiting")]
    TooManyRequests,
    /// The journal did not answer in time; the command may still take effect.
    #[error("the journal did not answer in time")]
    Timeout,
    /// The journal, the disk or the memory limit has no room. Nothing was written.
    #[error("the journal has no room left")]
    NoSpace,
    /// A member could not apply the command; the text names it. Nothing was ordered.
    #[error("{0}")]
    HeldBack(String),
    /// The request needs a value that is damaged; the text has the remedy. Nothing was ordered.
    #[error("{0}")]
    Damaged(String),
    /// The text gives the cause. The command may still take effect.
    #[error("the journal cannot be used: {0}")]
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
