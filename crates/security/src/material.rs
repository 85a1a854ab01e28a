//! Parses certificates, keys and CAs for rustls. Errors name the flag, the file and, where known,
//! the remedy.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use aws_lc_rs::digest::{SHA256, digest};
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;
use tls::{Certificate, Certificates, Roots, Seconds, format_time};

use super::error::{CredentialsError, FileError};
use super::files::Source;

/// A certificate chain with its key, and the details that are logged about it.
#[derive(Debug)]
pub(super) struct Identity {
    pub(super) key: Arc<CertifiedKey>,
    subject: String,
    not_before: Seconds,
    pub(super) not_after: Seconds,
    /// See [`Certificate::weakness`].
    weakness: Option<String>,
}

impl Identity {
    /// Logs the certificate, and warns if clients are likely to reject it.
    pub(super) fn log(&self, source: &Source, what: &str) {
        let from = format_time(self.not_before);
        let to = format_time(self.not_after);
        tracing::info!(file = %source, subject = self.subject, not_after = to, "{what}");
        let now = self::now();
        if now > self.not_after {
            tracing::warn!(file = %source, not_after = to, "the server's certificate has \
                 expired: clients will refuse it");
        } else if now < self.not_before {
            tracing::warn!(file = %source, not_before = from, "the server's certificate is \
                 not valid yet: clients will refuse it");
        }
        if let Some(weakness) = &self.weakness {
            tracing::warn!(
                file = %source,
                key = weakness,
                "the server's key is of a legacy type that some clients refuse: renew it with RSA \
                 of 2048 bits or more, or P-256"
            );
        }
    }
}

/// The certificate of a CA.
#[derive(Debug)]
pub(super) struct Authority {
    certificate: CertificateDer<'static>,
    subject: String,
    not_before: Seconds,
    not_after: Seconds,
}

impl Authority {
    /// The SHA-256 of its public key, in hexadecimal. A renewed certificate keeps it.
    pub(super) fn fingerprint(&self) -> Option<String> {
        let certificate = Certificate::parse(&self.certificate).ok()?;
        let hash = digest(&SHA256, certificate.public_key());
        Some(hash.as_ref().iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat())
    }
}

pub(super) fn now() -> Seconds {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
}

/// Parses a certificate chain and a key, and checks that they match.
pub(super) fn identity(
    (cert, cert_pem): (&Source, &[u8]),
    (key, key_pem): (&Source, &[u8]),
) -> Result<Identity, CredentialsError> {
    let chain = certificates(cert, cert_pem, tls::certificates)?;
    let leaf = chain.first().ok_or_else(|| cert.error("holds no certificate"))?.clone();
    let leaf = Certificate::parse(&leaf)
        .map_err(|error| cert.error(&format!("its certificate cannot be read: {error}")))?;
    let signing =
        tls::private_key(&decoded(key, key_pem)?).map_err(|why| key.error(&why.to_string()))?;
    if signing.public_key().is_some_and(|public| public.as_ref() != leaf.public_key()) {
        return Err(CredentialsError::Mismatch { key: key.to_string(), cert: cert.to_string() });
    }
    let (not_before, not_after) = leaf.validity();
    Ok(Identity {
        key: Arc::new(CertifiedKey::new(chain, signing)),
        subject: leaf.subject().to_string(),
        not_before,
        not_after,
        weakness: leaf.weakness(),
    })
}

/// Parses at least one certificate from a PEM file, and logs the blocks that are ignored.
fn certificates(
    source: &Source,
    bytes: &[u8],
    read: fn(&[u8]) -> Result<Certificates, tls::PemError>,
) -> Result<Vec<CertificateDer<'static>>, FileError> {
    let found = read(&decoded(source, bytes)?).map_err(|why| source.error(&why.to_string()))?;
    for what in found.ignored {
        tracing::warn!(file = %source, what, "ignoring part of the file");
    }
    Ok(found.all)
}

/// Editors save PEM with a byte order mark or in UTF-16.
fn decoded(source: &Source, bytes: &[u8]) -> Result<Vec<u8>, FileError> {
    text::decode(bytes.to_vec()).map_err(|cause| source.error(&cause.to_string()))
}

/// Parses a CA file. `lenient` skips invalid certificates, for the system bundle.
pub(super) fn authorities(
    source: &Source,
    text: &[u8],
    lenient: bool,
) -> Result<Vec<Authority>, FileError> {
    let mut all = Vec::new();
    for (at, certificate) in certificates(source, text, tls::authorities)?.into_iter().enumerate() {
        match authority(&certificate) {
            Ok(authority) => all.push(authority),
            Err(_) if lenient => {}
            Err(why) => {
                return Err(source.error(&format!("certificate {} cannot be used: {why}", at + 1)));
            }
        }
    }
    if all.is_empty() {
        return Err(source.error("none of its certificates can be used"));
    }
    Ok(all)
}

fn authority(
    certificate: &CertificateDer<'static>,
) -> Result<Authority, tls::MalformedCertificate> {
    let parsed = Certificate::parse(certificate)?;
    let (not_before, not_after) = parsed.validity();
    let subject = parsed.subject().to_string();
    Ok(Authority { certificate: certificate.clone(), subject, not_before, not_after })
}

pub(super) fn roots(all: &[Authority]) -> Roots {
    let mut roots = Roots::default();
    for ca in all {
        // Cannot fail: the certificate was parsed when the file was loaded.
        roots.add(ca.certificate.clone()).ok();
    }
    roots
}

/// The next time a CA becomes valid or expires.
pub(super) fn next_change(all: &[Authority], time: Seconds) -> Seconds {
    let edges = all.iter().flat_map(|ca| [ca.not_before, ca.not_after.saturating_add(1)]);
    edges.filter(|edge| *edge > time).min().unwrap_or(i64::MAX)
}

/// Warns of CAs that are expired or not yet valid.
pub(super) fn warn_if_outside_validity(source: &Source, all: &[Authority], now: Seconds) {
    for ca in all {
        if !(ca.not_before..=ca.not_after).contains(&now) {
            tracing::warn!(
                file = %source,
                subject = ca.subject,
                not_before = format_time(ca.not_before),
                not_after = format_time(ca.not_after),
                "a trusted CA is expired or not yet valid; its clients are rejected"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::CertificateDer;

    use super::{Authority, next_change};

    fn authority(not_before: i64, not_after: i64) -> Authority {
        let certificate = CertificateDer::from(Vec::new());
        Authority { certificate, subject: String::new(), not_before, not_after }
    }

    #[test]
    fn ca_validity_includes_both_ends() {
        let all = [authority(10, 20), authority(15, 30)];
        for (time, next) in [(9, 10), (10, 15), (15, 21), (20, 21), (21, 31), (31, i64::MAX)] {
            assert_eq!(next_change(&all, time), next, "after {time}");
        }
    }
}
