//! Encryption by rustls, with libpq's modes. The files are read at each connection, so a renewed
//! certificate needs no restart.

use std::future::Future;
use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use address::postgres::{Ssl, SslMode};
use rustls::ClientConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tls::{Certificate, Certificates, Names, Roots, ServerVerifier};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect};
use tokio_rustls::TlsConnector;

/// The usual locations of the system's CA bundle.
const SYSTEM_ROOTS: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// Makes encrypted streams.
#[derive(Clone)]
pub(crate) struct Tls {
    connector: TlsConnector,
    /// Set when a server has agreed to TLS. Clones share it.
    offered: Arc<AtomicBool>,
}

impl Tls {
    /// Reads the files. The error names the file.
    pub(crate) fn read(ssl: &Ssl) -> Result<Self, String> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier(ssl)?));
        let config = match (&ssl.cert, &ssl.key) {
            (Some(cert), Some(key)) => {
                config.with_client_cert_resolver(Arc::new(client_identity(cert, key)?))
            }
            _ => config.with_no_client_auth(),
        };
        Ok(Self { connector: TlsConnector::from(Arc::new(config)), offered: Arc::default() })
    }

    /// True if a handshake was begun. With `sslmode=prefer` a server may decline that.
    pub(crate) fn was_offered(&self) -> bool {
        self.offered.load(Ordering::Relaxed)
    }
}

/// Loads the client certificate and key. Validating the certificate is left to the server.
fn client_identity(cert: &Path, key: &Path) -> Result<SingleCertAndKey, String> {
    let chain = certificates(cert, tls::certificates)?;
    let named = |why: &dyn std::fmt::Display| format!("cannot use {}: {why}", key.display());
    let text = text::read_bytes(key).map_err(|error| error.to_string())?;
    let signer = tls::private_key(&text).map_err(|error| named(&error))?;
    let leaf = chain.first().and_then(|leaf| Certificate::parse(leaf).ok());
    let fits = signer.public_key().zip(leaf).is_none_or(|(key, leaf)| *key == *leaf.public_key());
    if !fits {
        return Err(named(&format!("it is not the key of the certificate in {}", cert.display())));
    }
    Ok(CertifiedKey::new(chain, signer).into())
}

fn certificates(
    path: &Path,
    read: fn(&[u8]) -> Result<Certificates, tls::PemError>,
) -> Result<Vec<CertificateDer<'static>>, String> {
    let text = text::read_bytes(path).map_err(|error| error.to_string())?;
    let found = read(&text).map_err(|why| format!("cannot use {}: {why}", path.display()))?;
    for what in found.ignored {
        tracing::warn!(file = %path.display(), what, "a part of the file has no effect");
    }
    Ok(found.all)
}

/// What a connection checks a server's certificate with. `None` if the file of CAs cannot be used,
/// which an attempt to connect reports.
#[must_use]
pub fn server_verifier(ssl: &Ssl) -> Option<ServerVerifier> {
    verifier(ssl).ok()
}

/// As libpq: without a file of CAs every certificate is taken, with one the chain is checked in
/// each mode, and the name in `verify-full`.
fn verifier(ssl: &Ssl) -> Result<ServerVerifier, String> {
    let Some(root) = &ssl.root else { return Ok(ServerVerifier::trusting_all()) };
    let system = root.as_os_str() == "system";
    let path = if system {
        let found = SYSTEM_ROOTS.iter().map(Path::new).find(|path| path.exists());
        found.ok_or("sslrootcert=system: no bundle of certificates on this machine")?
    } else {
        root
    };
    let mut roots = Roots::default();
    let mut last = String::new();
    for certificate in certificates(path, tls::authorities)? {
        if let Err(error) = roots.add(certificate) {
            last = error.to_string();
        }
    }
    if roots.is_empty() {
        return Err(format!("no usable certificate in {}: {last}", path.display()));
    }
    let names =
        if ssl.mode == SslMode::VerifyFull { Names::AlternativeOrCommon } else { Names::Any };
    Ok(ServerVerifier::new(Arc::new(roots), names))
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> MakeTlsConnect<S> for Tls {
    type Stream = Stream<S>;
    type TlsConnect = Connect;
    type Error = rustls::pki_types::InvalidDnsNameError;

    fn make_tls_connect(&mut self, domain: &str) -> Result<Connect, Self::Error> {
        Ok(Connect { tls: self.clone(), name: ServerName::try_from(domain.to_owned())? })
    }
}

/// A pending handshake.
pub(crate) struct Connect {
    tls: Tls,
    name: ServerName<'static>,
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> TlsConnect<S> for Connect {
    type Stream = Stream<S>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Stream<S>>> + Send>>;

    fn connect(self, stream: S) -> Self::Future {
        self.tls.offered.store(true, Ordering::Relaxed);
        Box::pin(async move {
            self.tls.connector.connect(self.name, stream).await.map(Stream).map_err(with_advice)
        })
    }
}

/// Names the certificate, and the setting to look at.
fn with_advice(error: io::Error) -> io::Error {
    match tls::verify_error(&error) {
        Some(refusal) => io::Error::new(
            error.kind(),
            format!("the server's {refusal}; see sslrootcert and sslmode"),
        ),
        None => error,
    }
}

/// An encrypted stream.
pub(crate) struct Stream<S>(tokio_rustls::client::TlsStream<S>);

impl<S: AsyncRead + AsyncWrite + Unpin> tokio_postgres::tls::TlsStream for Stream<S> {
    fn channel_binding(&self) -> ChannelBinding {
        let (_, session) = self.0.get_ref();
        let leaf = session.peer_certificates().and_then(<[_]>::first);
        let binding = leaf
            .and_then(|leaf| Certificate::parse(leaf).ok())
            .and_then(|leaf| leaf.channel_binding());
        binding.map_or_else(ChannelBinding::none, ChannelBinding::tls_server_end_point)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Stream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, into)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Stream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

#[cfg(test)]
#[path = "tls_tests.rs"]
mod tests;
