//! The error of loading certificates and keys.

use std::fmt;

/// An unusable certificate, CA bundle or key. The message names the file, the cause and the remedy.
#[derive(Debug)]
pub struct CredentialsError(String);

impl fmt::Display for CredentialsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for CredentialsError {}

impl From<String> for CredentialsError {
    fn from(message: String) -> Self {
        Self(message)
    }
}
