//! The error of setting up the audit log.

use std::io;
use std::path::PathBuf;

/// Why there is no audit log. The message names the remedy.
#[derive(Debug, thiserror::Error)]
pub enum AuditError {
    /// The policy's file cannot be read as text.
    #[error("--audit-policy: {0}")]
    Unreadable(#[source] text::Error),
    /// The file holds no valid policy.
    #[error("--audit-policy {}, {why}", path.display())]
    Invalid {
        /// The file.
        path: PathBuf,
        /// The line, and what is wrong there.
        why: String,
    },
    /// The policy of a host names stdout, which its accounts could only share.
    #[error(
        "--audit-policy: a host writes a file for each account, so its output cannot be stdout; \
         set `output` to a directory"
    )]
    SharedStdout,
    /// The output cannot be opened.
    #[error("cannot open the audit log {name}: {source}; check `output` in --audit-policy")]
    Output {
        /// Its path, or `stdout`.
        name: String,
        /// The system's error.
        source: io::Error,
    },
}
