//! The error of a setting that cannot be used.

use std::fmt;

/// Says what is wrong with a setting, and how to mend it. Where etcd refuses the same setting, the
/// text is etcd's, because installers match on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError(String);

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for ConfigError {}

impl From<String> for ConfigError {
    fn from(message: String) -> Self {
        Self(message)
    }
}

impl From<&str> for ConfigError {
    fn from(message: &str) -> Self {
        Self(message.to_owned())
    }
}

impl From<ConfigError> for String {
    fn from(error: ConfigError) -> Self {
        error.0
    }
}
