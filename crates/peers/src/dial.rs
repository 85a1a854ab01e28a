//! Connects to a peer URL: TCP or a unix socket, with TLS if the scheme asks for it.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use config::{Scheme, Url};
use futures::future::BoxFuture;
use grpc::ByteStream;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use security::Credentials;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;

/// TCP keep-alive for firewalls and NAT. Pings detect a dead peer.
const KEEPALIVE: Duration = Duration::from_secs(5);

/// Opens the transport of a peer connection, with this member's peer credentials.
#[derive(Clone, Debug, Default)]
pub struct Dialer {
    credentials: Option<Arc<Credentials>>,
    network: Option<Arc<dyn Network>>,
}

/// A replacement for plain TCP: the network of the simulation, or the links of a host, which do
/// their own TLS.
pub trait Network: fmt::Debug + Send + Sync {
    /// A connection to a host and port.
    fn connect(&self, host: &str, port: u16)
    -> BoxFuture<'static, io::Result<Box<dyn ByteStream>>>;

    /// The time that the distance adds to such a connection, as far as it is known.
    fn travel_time(&self, _host: &str, _port: u16) -> Duration {
        Duration::ZERO
    }
}

impl Dialer {
    /// With `--peer-*` credentials, if there are any.
    #[must_use]
    pub fn new(credentials: Option<Arc<Credentials>>) -> Self {
        Self { credentials, network: None }
    }

    /// Without credentials, on another network.
    #[must_use]
    pub fn on(network: Arc<dyn Network>) -> Self {
        Self { credentials: None, network: Some(network) }
    }

    /// See [`Network::travel_time`].
    pub(super) fn travel_time(&self, url: &Url) -> Duration {
        match &self.network {
            Some(network) if url.is_tcp() => network.travel_time(url.host(), url.port()),
            _ => Duration::ZERO,
        }
    }

    pub(super) async fn dial(&self, url: &Url) -> Result<Box<dyn ByteStream>, String> {
        match url.scheme() {
            Scheme::Http | Scheme::Https if let Some(network) = &self.network => {
                let stream = network.connect(url.host(), url.port()).await;
                stream.map_err(|error| error.to_string())
            }
            Scheme::Http => Ok(Box::new(tcp(url).await.map_err(|e| e.to_string())?)),
            Scheme::Https => {
                let config = self.config()?;
                let transport = tcp(url).await.map_err(|e| e.to_string())?;
                secure(config, url.host(), transport).await
            }
            Scheme::Unix => Ok(Box::new(unix(url).await.map_err(|e| e.to_string())?)),
            Scheme::Unixs => {
                let config = self.config()?;
                let transport = unix(url).await.map_err(|e| e.to_string())?;
                secure(config, "localhost", transport).await
            }
        }
    }

    fn config(&self) -> Result<Arc<ClientConfig>, String> {
        let credentials = self.credentials.as_ref().ok_or(
            "it is reached by https, and this member has no peer TLS: set --peer-cert-file, \
             --peer-key-file and --peer-trusted-ca-file",
        )?;
        credentials.client_config().map_err(|error| error.to_string())
    }
}

async fn secure<IO: ByteStream + 'static>(
    config: Arc<ClientConfig>,
    host: &str,
    transport: IO,
) -> Result<Box<dyn ByteStream>, String> {
    let name = ServerName::try_from(host.to_owned()).map_err(|error| error.to_string())?;
    let stream = TlsConnector::from(config).connect(name, transport).await;
    Ok(Box::new(stream.map_err(|error| format!("TLS: {error}"))?))
}

async fn tcp(url: &Url) -> io::Result<TcpStream> {
    connect_tcp(url.host(), url.port()).await
}

/// Opens a TCP connection that sends without delay, and notices a peer that has vanished.
///
/// # Errors
/// That of the operating system.
pub async fn connect_tcp(host: &str, port: u16) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(dns::resolve(host, port).await?.as_slice()).await?;
    stream.set_nodelay(true)?;
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE);
    SockRef::from(&stream).set_tcp_keepalive(&keepalive)?;
    Ok(stream)
}

async fn unix(url: &Url) -> io::Result<UnixStream> {
    UnixStream::connect(url.host()).await
}
