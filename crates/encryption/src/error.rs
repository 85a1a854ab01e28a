//! The reasons why data cannot be decrypted.

/// A failure to decrypt or to obtain a key. The text names the key and the remedy; the caller adds
/// the file, slot or object.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The key is missing or wrong, or its KMS failed. The data may be intact.
    #[error("{0}")]
    Key(String),
    /// The data is not what was written at this place.
    #[error("{0}")]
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
