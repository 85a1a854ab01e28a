//! Verifies server certificates on outgoing connections.

use std::sync::Arc;

use rustls::Error;
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use crate::certificate::{Certificate, Seconds};
use crate::chain::{self, Roots};
use crate::error::{Cause, VerifyError};
use crate::extensions::Purpose;
use crate::libpq;

/// The host name check for a server certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Names {
    /// An alternative name must match the dialed host, as in Go.
    Alternative,
    /// Also falls back to the common name: libpq's `verify-full`.
    AlternativeOrCommon,
    /// No check: libpq's `verify-ca`.
    Any,
}

/// Checks the certificates of servers.
#[derive(Clone, Debug)]
pub struct ServerVerifier {
    trusted: Option<(Arc<Roots>, Names)>,
}

impl ServerVerifier {
    /// A verifier that requires a chain to one of the roots.
    #[must_use]
    pub const fn new(roots: Arc<Roots>, names: Names) -> Self {
        Self { trusted: Some((roots, names)) }
    }

    /// A verifier that accepts any certificate. This protects only against passive eavesdropping.
    #[must_use]
    pub const fn trusting_all() -> Self {
        Self { trusted: None }
    }
}

/// Seconds since 1970.
#[must_use]
pub fn seconds(now: UnixTime) -> Seconds {
    Seconds::try_from(now.as_secs()).unwrap_or(Seconds::MAX)
}

fn check_name(certificate: &Certificate<'_>, host: &str, names: Names) -> Result<(), VerifyError> {
    let own = &certificate.extensions.names;
    let (is_valid, valid_for) = match names {
        Names::Any => return Ok(()),
        Names::Alternative => (own.are_valid_for(host), own.to_string()),
        Names::AlternativeOrCommon => {
            (libpq::is_valid_for(certificate, host), libpq::names(certificate))
        }
    };
    if is_valid {
        return Ok(());
    }
    let why = format!("it is valid for {valid_for}, not for {host}");
    Err(VerifyError::new(Cause::NotPermitted, Some(certificate), &why))
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let presented: Vec<_> = std::iter::once(leaf).chain(intermediates).collect();
        match &self.trusted {
            Some((roots, names)) => {
                let leaf = roots.verify(&presented, Purpose::Server, seconds(now))?;
                check_name(&leaf, &name.to_str(), *names)?;
            }
            None => drop(chain::read(&presented)?),
        }
        Ok(ServerCertVerified::assertion())
    }

    crate::check_handshake_signatures!();
}
