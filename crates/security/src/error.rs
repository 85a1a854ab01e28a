//! The error of loading certificates and keys.

/// An unusable certificate, CA bundle or key. The message names the file, the cause and the remedy.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct CredentialsError(String);

impl From<String> for CredentialsError {
    fn from(message: String) -> Self {
        Self(message)
    }
}
