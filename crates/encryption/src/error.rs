//! The reasons why data cannot be decrypted.

use std::fmt;

/// A failure to decrypt or to obtain a key. The text names the key and the remedy; the caller adds
/// the file, slot or object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The key is missing or wrong, or its KMS failed. The data may be intact.
    Key(String),
    /// The data is not what was written at this place.
    Damaged(String),
}

impl Error {
    pub(crate) fn malformed() -> Self {
        Self::Damaged("its encryption header is malformed".to_owned())
    }

    pub(crate) fn not_authentic(key: &str) -> Self {
        Self::Damaged(format!(
            "authentication with key {key} failed: the data was changed, moved or replaced"
        ))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Key(text) | Self::Damaged(text)) = self;
        f.write_str(text)
    }
}

impl std::error::Error for Error {}
