//! The error of setting up the audit log.

/// The policy is invalid, or its output cannot be opened. The message names the remedy.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct AuditError(pub(crate) String);
