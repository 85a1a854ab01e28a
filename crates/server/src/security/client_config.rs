//! Client TLS for `meridian probe` and `meridian status`, configured by etcdctl's environment
//! variables.

use std::env;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::crypto::aws_lc_rs;
use rustls::sign::SingleCertAndKey;
use tls::{Names, ServerVerifier};

use super::files::Source;
use super::{material, sources};

const CAS: &str = "ETCDCTL_CACERT";
const CERTIFICATE: &str = "ETCDCTL_CERT";
const KEY: &str = "ETCDCTL_KEY";

/// Builds the client configuration. Without `ETCDCTL_CACERT` it trusts the system's CAs.
///
/// # Errors
/// A file is unreadable or invalid.
pub(crate) fn from_environment() -> Result<Arc<ClientConfig>, String> {
    let named = |variable: &'static str| {
        let path = env::var_os(variable).filter(|path| !path.is_empty());
        path.map(|path| Source::new(variable, &PathBuf::from(path)))
    };
    let authorities = match named(CAS) {
        Some(source) => material::authorities(&source, &source.read()?, false)?,
        None => sources::system_authorities(CAS)?,
    };
    let verifier = ServerVerifier::new(Arc::new(material::roots(&authorities)), Names::Alternative);
    let provider = Arc::new(aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let config = match (named(CERTIFICATE), named(KEY)) {
        (None, None) => builder.with_no_client_auth(),
        (Some(cert), Some(key)) => {
            let (cert_pem, key_pem) = (cert.read()?, key.read()?);
            let identity = material::identity((&cert, &cert_pem), (&key, &key_pem))?;
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity.key)))
        }
        _ => return Err(format!("{CERTIFICATE} and {KEY} go together: set both or neither")),
    };
    Ok(Arc::new(config))
}
