//! The error of setting up the audit log.

use std::fmt;

/// The policy is invalid, or its output cannot be opened. The message names the remedy.
#[derive(Debug)]
pub struct AuditError(pub(crate) String);

impl fmt::Display for AuditError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for AuditError {}
