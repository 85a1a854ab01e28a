//! Opens connections to an endpoint, with or without TLS, and fetches its HTTP pages.

use std::io::{self, ErrorKind};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use basics::without_error_numbers;
use config::Url;
use rustls::pki_types::ServerName;
use rustls::{AlertDescription, ClientConfig};
use security::{ClientTls, CredentialsError, SettingNames};
use tokio::net::{TcpStream, UnixStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use wire::grpc::ByteStream;

use super::exchange::{ExchangeError, exchange};
use super::failure::{Failure, Port, Refusal};
use super::page::{self, Page};

/// The time limits of a connection.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// For resolving the name, and for connecting to each of its addresses.
    pub connect: Duration,
    /// For the server to say something. The kernel accepts connections for a stopped process too,
    /// so only this limit notices one.
    pub answer: Duration,
}

/// The protocol that a connection is opened for.
#[derive(Clone, Copy)]
pub enum Protocol {
    /// gRPC, on HTTP/2.
    Grpc,
    /// HTTP/1, for pages and the admin API.
    Http1,
}

/// The certificates, or the key, with which a command would connect cannot be used.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", without_error_numbers(&.0.to_string()))]
pub struct TlsFilesError(Arc<CredentialsError>);

impl From<TlsFilesError> for String {
    fn from(error: TlsFilesError) -> Self {
        error.to_string()
    }
}

/// The settings with which all endpoints are dialled.
pub struct Dialer<'a> {
    settings: &'a ClientTls,
    names: SettingNames,
    /// Made when the first endpoint needs it, because the system's CAs take time to read, and a
    /// container may have none.
    tls: OnceLock<Result<ClientConfig, TlsFilesError>>,
    pub(super) limits: Limits,
}

impl<'a> Dialer<'a> {
    /// Fails if one of `endpoints` has TLS and the files of `settings` cannot be used.
    pub fn new(
        settings: &'a ClientTls,
        limits: Limits,
        endpoints: &[Url],
    ) -> Result<Self, TlsFilesError> {
        let names = SettingNames {
            authorities: "--cacert or ETCDCTL_CACERT",
            certificate: "--cert or ETCDCTL_CERT",
            key: "--key or ETCDCTL_KEY",
        };
        Self::with_names(settings, names, limits, endpoints)
    }

    /// Like [`Self::new`], for `settings` that have come from other flags than etcdctl's.
    pub fn with_names(
        settings: &'a ClientTls,
        names: SettingNames,
        limits: Limits,
        endpoints: &[Url],
    ) -> Result<Self, TlsFilesError> {
        let dialer = Self { settings, names, tls: OnceLock::new(), limits };
        if endpoints.iter().any(|url| url.scheme().is_secure()) {
            dialer.tls()?;
        }
        Ok(dialer)
    }

    fn tls(&self) -> Result<ClientConfig, TlsFilesError> {
        let read = || self.settings.config(self.names).map_err(|why| TlsFilesError(Arc::new(why)));
        self.tls.get_or_init(read).clone()
    }

    /// Fetches `path` over a connection of its own. Any HTTP status is a success.
    pub async fn page(&self, url: &Url, path: &str) -> Result<Page, Failure> {
        let stream = self.connect(url, Protocol::Http1).await?;
        let exchange = exchange(stream, page::request(authority(url), path)?, page::MAX_BYTES);
        match timeout(self.limits.answer, exchange).await {
            Ok(Ok(response)) => Page::of(&response),
            Ok(Err(error)) => Err(self.explain_exchange(&error)),
            Err(_) => Err(Failure::Silent(self.limits.answer)),
        }
    }

    /// Connects, with TLS if the URL asks for it.
    pub async fn connect(
        &self,
        url: &Url,
        protocol: Protocol,
    ) -> Result<Box<dyn ByteStream>, Failure> {
        let stream: Box<dyn ByteStream> = if url.is_tcp() {
            Box::new(self.connect_tcp(url).await?)
        } else {
            Box::new(UnixStream::connect(url.host()).await.map_err(|error| self.explain(&error))?)
        };
        if !url.scheme().is_secure() {
            return Ok(stream);
        }

        let mut config = self.tls().map_err(|why| Failure::Transport(why.to_string()))?;
        if matches!(protocol, Protocol::Grpc) {
            config.alpn_protocols = vec![b"h2".to_vec()];
        }
        let host = if url.is_tcp() { url.host() } else { "localhost" };
        let name = ServerName::try_from(host.to_owned()).map_err(|why| Failure::transport(&why))?;

        let handshake = TlsConnector::from(Arc::new(config)).connect(name, stream);
        match timeout(self.limits.answer, handshake).await {
            Ok(Ok(stream)) => Ok(Box::new(stream)),
            Ok(Err(error)) => match self.explain(&error) {
                // A port without TLS cannot parse the handshake, and hangs up.
                Failure::Closed => Err(Failure::LacksTls),
                failure => Err(failure),
            },
            Err(_) => Err(Failure::Silent(self.limits.answer)),
        }
    }

    /// Tries the addresses of the host in turn, and returns the last failure if all fail.
    async fn connect_tcp(&self, url: &Url) -> Result<TcpStream, Failure> {
        let limit = self.limits.connect;
        // A resolver asks its second server only after five seconds.
        let resolving = timeout(limit + self.limits.answer, lookup_host((url.host(), url.port())));
        let Ok(Ok(addresses)) = resolving.await else { return Err(Failure::UnknownHost) };

        let mut failure = Failure::UnknownHost;
        for address in addresses {
            failure = match timeout(limit, TcpStream::connect(address)).await {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(error)) => self.explain(&error),
                Err(_) => Failure::NotConnected(limit),
            };
        }
        Err(failure)
    }

    /// Tells what the failure of a request on one of its connections means.
    pub fn explain_exchange(&self, error: &ExchangeError) -> Failure {
        match error {
            ExchangeError::NotHttp | ExchangeError::TooLarge => Failure::WrongPort(Port::Foreign),
            ExchangeError::NeedsTls => Failure::NeedsTls,
            ExchangeError::Connection(_) => {
                error.io_error().map_or(Failure::Closed, |error| self.explain(error))
            }
        }
    }

    /// Tells what an error of a connection means.
    pub fn explain(&self, error: &io::Error) -> Failure {
        if let Some(refusal) = tls::verify_error(error) {
            return Failure::ServerCertificate(refusal.clone());
        }
        match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            Some(rustls::Error::InvalidMessage(_)) => return Failure::LacksTls,
            Some(rustls::Error::AlertReceived(alert)) => {
                if let Some(refusal) = self.refusal(*alert) {
                    return Failure::ClientCertificate(refusal);
                }
            }
            _ => {}
        }

        match error.kind() {
            ErrorKind::ConnectionRefused | ErrorKind::NotFound => Failure::NotListening,
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => {
                Failure::Closed
            }
            _ => Failure::transport(error),
        }
    }

    /// `None` if the alert is not about the client certificate.
    fn refusal(&self, alert: AlertDescription) -> Option<Refusal> {
        let has_certificate = self.settings.identity.is_some();
        match alert {
            AlertDescription::CertificateRequired => Some(Refusal::Missing),
            // TLS 1.2 has no alert of its own for a missing certificate.
            AlertDescription::BadCertificate if !has_certificate => Some(Refusal::Missing),
            AlertDescription::UnknownCA => Some(Refusal::Untrusted),
            AlertDescription::CertificateExpired => Some(Refusal::Expired),
            AlertDescription::BadCertificate
            | AlertDescription::CertificateRevoked
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnsupportedCertificate => Some(Refusal::Other),
            AlertDescription::AccessDenied => Some(Refusal::Denied),
            _ => None,
        }
    }
}

/// The host of a request to `url`.
pub fn authority(url: &Url) -> &str {
    if url.is_tcp() { url.authority() } else { "localhost" }
}
