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

/// The dates that matter in a certificate file.
#[derive(Clone, Debug)]
pub struct FileDates {
    /// The period in which the file is of use.
    pub validity: Validity,
    /// In a CA bundle, the next CA to expire that the bundle does not also hold in renewed form.
    pub outgoing: Option<Outgoing>,
}

/// A CA whose certificates will be refused, although others in its bundle stay valid.
#[derive(Clone, Debug)]
pub struct Outgoing {
    /// Its distinguished name.
    pub subject: String,
    /// Its period.
    pub validity: Validity,
}

impl From<(Seconds, Seconds)> for Validity {
    fn from((not_before, not_after): (Seconds, Seconds)) -> Self {
        Self { not_before, not_after }
    }
}

impl FileDates {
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
        let all: Vec<_> = all.iter().filter_map(|der| Certificate::parse(der).ok()).collect();

        let periods = all.iter().map(|certificate| Validity::from(certificate.validity()));
        let now = material::now();
        let decisive = match key {
            Some(_) => periods.min_by_key(|period| (period.not_before <= now, period.not_after)),
            None => periods.max_by_key(|period| (period.not_before <= now, period.not_after)),
        };
        let validity = decisive.ok_or_else(|| source.error("holds no certificate"))?;
        Ok(Self { validity, outgoing: if key.is_none() { outgoing(&all, now) } else { None } })
    }
}

fn outgoing(bundle: &[Certificate<'_>], now: Seconds) -> Option<Outgoing> {
    let end = |ca: &Certificate<'_>| ca.validity().1;
    let is_renewed = |ca: &Certificate<'_>| {
        bundle.iter().any(|other| end(other) > end(ca) && other.public_key() == ca.public_key())
    };

    let ending = bundle.iter().filter(|ca| end(ca) >= now && !is_renewed(ca));
    let first = ending.min_by_key(|ca| end(ca))?;
    Some(Outgoing { subject: first.subject().to_string(), validity: first.validity().into() })
}
