//! The rustls configuration of new connections.

use std::sync::Arc;

use config::{Tls, TlsVersions};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::server::NoServerSessionStorage;
use rustls::sign::SingleCertAndKey;
use rustls::version::{TLS12, TLS13};
use rustls::{CipherSuite, ClientConfig, ServerConfig, SupportedProtocolVersion};
use tls::{Names, ServerVerifier};

use super::error::CredentialsError;
use super::files::Source;
use super::material::{self, Authority, Identity};
use super::revoked::RevocationList;
use super::sources::Sources;
use super::verifier::ClientVerifier;

/// The inputs shared by the server and client configurations.
pub(super) struct ConfigBuilder<'a> {
    pub(super) tls: &'a Tls,
    pub(super) sources: &'a Sources,
    pub(super) provider: &'a Arc<CryptoProvider>,
    pub(super) identity: &'a Identity,
}

/// Restricts TLS 1.2 to `suites`, unless that is empty. TLS 1.3 suites are always enabled.
#[must_use]
pub fn provider(suites: &[CipherSuite]) -> CryptoProvider {
    let mut provider = aws_lc_rs::default_provider();
    if !suites.is_empty() {
        provider
            .cipher_suites
            .retain(|suite| suite.tls13().is_some() || suites.contains(&suite.suite()));
    }
    provider
}

/// The versions as rustls names them, the preferred one first.
#[must_use]
pub fn protocol_versions(versions: TlsVersions) -> Vec<&'static SupportedProtocolVersion> {
    match versions {
        TlsVersions::Both => vec![&TLS13, &TLS12],
        TlsVersions::Only12 => vec![&TLS12],
        TlsVersions::Only13 => vec![&TLS13],
    }
}

impl ConfigBuilder<'_> {
    /// Builds a server configuration with an empty session cache, so that a client that is now
    /// rejected cannot resume an older session.
    pub(super) fn server_config(
        &self,
        authorities: &[Authority],
        revoked: &Arc<Result<RevocationList, String>>,
    ) -> Result<Arc<ServerConfig>, CredentialsError> {
        let builder = ServerConfig::builder_with_provider(Arc::clone(self.provider))
            .with_protocol_versions(&protocol_versions(self.tls.versions))
            .map_err(CredentialsError::Suites)?;
        let requires_certificate = self.tls.demands_certificate();
        let builder = if requires_certificate {
            builder.with_client_cert_verifier(Arc::new(self.verifier(authorities, revoked)))
        } else {
            builder.with_no_client_auth()
        };
        let key = SingleCertAndKey::from(Arc::clone(&self.identity.key));
        let mut config = builder.with_cert_resolver(Arc::new(key));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        if requires_certificate {
            // Resumption skips verification and would accept a certificate that has since expired
            // or been revoked.
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
        }
        Ok(Arc::new(config))
    }

    /// Builds the configuration for outgoing connections. With auto TLS the server is not verified,
    /// as in etcd.
    pub(super) fn client_config(
        &self,
        authorities: &[Authority],
    ) -> Result<Arc<ClientConfig>, CredentialsError> {
        let builder = ClientConfig::builder_with_provider(Arc::clone(self.provider))
            .with_protocol_versions(&protocol_versions(self.tls.versions))
            .map_err(CredentialsError::Suites)?;
        let verifier = if self.tls.self_signed.is_some() {
            ServerVerifier::trusting_all()
        } else {
            ServerVerifier::new(Arc::new(material::roots(authorities)), Names::Alternative)
        };
        let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
        let key = SingleCertAndKey::from(Arc::clone(&self.identity.key));
        let mut config = builder.with_client_cert_resolver(Arc::new(key));
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Arc::new(config))
    }

    fn verifier(
        &self,
        authorities: &[Authority],
        revoked: &Arc<Result<RevocationList, String>>,
    ) -> ClientVerifier {
        let named = self.sources.authorities.as_ref().map_or(String::new(), Source::to_string);
        // Like Go, do not advertise the names of the system's CAs.
        let sends_names = self.tls.trusted_ca_file.is_some();
        let source = self.sources.revoked.clone();
        ClientVerifier::new(
            (Arc::new(material::roots(authorities)), named, sends_names),
            (self.tls.side, self.tls.allowed.clone()),
            source.map(|source| (source, Arc::clone(revoked))),
        )
    }
}
