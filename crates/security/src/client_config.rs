//! Client TLS for the subcommands that call a member, configured as for etcdctl.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::crypto::aws_lc_rs;
use rustls::sign::SingleCertAndKey;
use tls::{Names, ServerVerifier};

use super::error::CredentialsError;
use super::files::Source;
use super::{material, sources};

/// The TLS settings of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientTls {
    /// `None` trusts the system's CAs.
    pub authorities: Option<PathBuf>,
    /// The certificate and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// Accepts any certificate of the server, as `--insecure-skip-tls-verify` does.
    pub skip_verify: bool,
}

/// The flags or variables that name the files of a [`ClientTls`], for error messages.
#[derive(Clone, Copy, Debug)]
pub struct SettingNames {
    /// The name of the setting for the CAs.
    pub authorities: &'static str,
    /// That for the certificate.
    pub certificate: &'static str,
    /// That for its key.
    pub key: &'static str,
}

impl ClientTls {
    /// Reads the files.
    pub fn config(&self, names: SettingNames) -> Result<ClientConfig, CredentialsError> {
        let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(CredentialsError::Defaults)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(self.verifier(names.authorities)?));
        let Some((cert, key)) = &self.identity else { return Ok(builder.with_no_client_auth()) };

        let cert = Source::new(names.certificate, cert);
        let key = Source::new(names.key, key);
        let identity = material::identity((&cert, &cert.read()?), (&key, &key.read()?))?;
        Ok(builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity.key))))
    }

    fn verifier(&self, name: &'static str) -> Result<ServerVerifier, CredentialsError> {
        let authorities = match self.authorities.as_ref().map(|path| Source::new(name, path)) {
            _ if self.skip_verify => return Ok(ServerVerifier::trusting_all()),
            Some(source) => material::authorities(&source, &source.read()?, false)?,
            None => sources::system_authorities(name)?,
        };
        Ok(ServerVerifier::new(Arc::new(material::roots(&authorities)), Names::Alternative))
    }
}
