//! Turns the file of `--encryption-config` into providers.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use config::encryption::{ProviderConfig, parse};
use encryption::{Encryption, Provider};

use super::kms::{IfAbsent, Plugin};
use crate::start_error::Cause;

/// The keys cannot be loaded. The message names the file, and the line or the plugin.
#[derive(Debug, thiserror::Error)]
pub enum KeysError {
    /// The file cannot be read.
    #[error("--encryption-config: {0}")]
    Unreadable(Cause),
    /// The file is invalid, or a provider in it fails.
    #[error("--encryption-config {}: {cause}", path.display())]
    Unusable {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        cause: Cause,
    },
}

impl KeysError {
    fn unusable(path: &Path, cause: impl Into<Cause>) -> Self {
        Self::Unusable { path: path.to_owned(), cause: cause.into() }
    }
}

/// Reads the file and generates a data key. Blocks until a KMS plugin has appeared and answered.
/// Without a file, nothing is encrypted.
///
/// # Errors
/// The file is invalid, or a plugin fails.
pub fn load(path: Option<&Path>) -> Result<Encryption, KeysError> {
    let Some(path) = path else { return Ok(Encryption::default()) };
    Encryption::new(providers(&read(path)?, IfAbsent::Wait))
        .map_err(|why| KeysError::unusable(path, why))
}

/// Does as much of [`load`] as needs no KMS plugin.
pub(crate) fn check(path: &Path) -> Result<(), KeysError> {
    let configs = read(path)?;
    if configs.iter().any(|config| matches!(config, ProviderConfig::Kms(_))) {
        return Ok(());
    }
    load(Some(path)).map(drop)
}

pub(super) fn read(path: &Path) -> Result<Vec<ProviderConfig>, KeysError> {
    let text = text::read(path).map_err(|why| KeysError::Unreadable(why.into()))?;
    parse(&text).map_err(|why| KeysError::unusable(path, why))
}

pub(super) fn providers(configs: &[ProviderConfig], if_absent: IfAbsent) -> Vec<Provider> {
    let provider = |config: &ProviderConfig| match config {
        ProviderConfig::Identity => Provider::Identity,
        ProviderConfig::Key { kind, name, secret } => Provider::file(kind, name, secret),
        ProviderConfig::Kms(kms) => {
            Provider::Kms(Arc::new(Plugin { config: kms.clone(), if_absent }))
        }
    };
    configs.iter().map(provider).collect()
}
