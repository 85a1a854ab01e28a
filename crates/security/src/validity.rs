//! Reads the validity period of a certificate file.

use std::path::Path;

use tls::{Certificate, Seconds};

use super::error::CredentialsError;
use super::files::Source;
use super::material;

/// The period in which a certificate is valid.
#[derive(Clone, Copy, Debug)]
pub struct Validity {
    /// When the period begins.
    pub not_before: Seconds,
    /// When the period ends.
    pub not_after: Seconds,
}

impl Validity {
    /// With a `key`, the file is a chain and lasts until its first certificate expires. Without,
    /// it is a CA bundle and lasts until the last one does: bundles keep old CAs after a rotation.
    ///
    /// # Errors
    /// A file is unusable, or the key does not match.
    pub fn read(
        flag: &'static str,
        path: &Path,
        key: Option<&Path>,
    ) -> Result<Self, CredentialsError> {
        let source = Source::new(flag, path);
        let pem = source.read()?;
        if let Some(key) = key.map(|key| Source::new("the key", key)) {
            material::identity((&source, &pem), (&key, &key.read()?))?;
        }
        let file = if key.is_some() { tls::certificates(&pem) } else { tls::authorities(&pem) };
        let all = file.map_err(|why| source.error(&why.to_string()))?.all;
        let periods = all.iter().filter_map(|der| Some(Certificate::parse(der).ok()?.validity()));
        let periods = periods.map(|(not_before, not_after)| Self { not_before, not_after });
        let now = material::now();
        let decisive = match key {
            Some(_) => periods.min_by_key(|period| (period.not_before <= now, period.not_after)),
            None => periods.max_by_key(|period| (period.not_before <= now, period.not_after)),
        };
        decisive.ok_or_else(|| source.error("holds no certificate").into())
    }
}
