//! The identity in a verified client certificate.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use tls::{Certificate, Seconds};

use super::material;

/// The fields of a client certificate that authentication, the audit log and the diagnosis use.
/// Extracted once after the handshake and shared by all requests of the connection.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ClientCertificate {
    /// The user name under `--client-cert-auth`; empty if the subject has no common name.
    pub common_name: Arc<str>,
    /// The subject's distinguished name.
    pub subject: String,
    /// The serial number in hexadecimal.
    pub serial: String,
    /// When it becomes valid.
    pub not_before: Seconds,
    /// When it expires. Both dates are those of an intermediate CA, if that expires first.
    pub not_after: Seconds,
}

impl ClientCertificate {
    /// Reads the leaf of a verified chain. `None` if the client presented no certificate.
    #[must_use]
    pub fn from_chain(chain: Option<&[CertificateDer<'_>]>) -> Option<Arc<Self>> {
        let chain = chain?;
        let leaf = Certificate::parse(chain.first()?).ok()?;
        let (not_before, not_after) = tls::first_to_expire(chain, material::now())?;
        Some(Arc::new(Self {
            common_name: leaf.subject().common_name().unwrap_or_default().into(),
            subject: leaf.subject().to_string(),
            serial: leaf.serial().iter().map(|byte| format!("{byte:02x}")).collect(),
            not_before,
            not_after,
        }))
    }
}
