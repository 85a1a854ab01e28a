//! An in-process server with arbitrary listeners, and TLS clients.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use config::Tls;
use engine::Options;
use grpc::Settings;
use http::Uri;
use hyper_util::rt::TokioIo;
use journal::MemoryJournal;
use peers::PeerService;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use security::Credentials;
use server::http::Access;
use server::serve::{Encryption, Listener, Parts, Socket, Traffic, serve};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint};

use crate::ports::free_address;
use crate::support::{Client, services};

/// Long enough for anything on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// A running server, stopped by [`Served::end`] or at the end of the test.
pub(crate) struct Served {
    pub(crate) addresses: Vec<SocketAddr>,
    shutdown: oneshot::Sender<()>,
    serving: JoinHandle<io::Result<()>>,
}

impl Served {
    /// Binds each listener to a free port.
    pub(crate) async fn on(endpoints: Vec<(Traffic, Encryption)>) -> Self {
        let mut listeners = Vec::new();
        let mut addresses = Vec::new();
        for (traffic, encryption) in endpoints {
            let socket = TcpListener::bind(free_address()).await.expect("a port");
            addresses.push(socket.local_addr().expect("an address"));
            listeners.push(Listener { socket: Socket::Tcp(socket), traffic, encryption });
        }
        Self::with(listeners, addresses).await
    }

    /// One listener with TLS.
    pub(crate) async fn tls(tls: &Tls) -> Self {
        Self::on(vec![(Traffic::All, encryption(tls))]).await
    }

    pub(crate) async fn with(listeners: Vec<Listener>, addresses: Vec<SocketAddr>) -> Self {
        Self::start(None, listeners, addresses).await
    }

    /// A server with only a peer listener.
    pub(crate) async fn peers(service: PeerService, encryption: Encryption) -> Self {
        let socket = TcpListener::bind(free_address()).await.expect("a port");
        let addresses = vec![socket.local_addr().expect("an address")];
        let listener =
            Listener { socket: Socket::Tcp(socket), traffic: Traffic::Peers, encryption };
        Self::start(Some(service), vec![listener], addresses).await
    }

    async fn start(
        peers: Option<PeerService>,
        listeners: Vec<Listener>,
        addresses: Vec<SocketAddr>,
    ) -> Self {
        let (_, services) = services(Arc::new(MemoryJournal::default()), Options::default()).await;
        let drain = Duration::from_millis(500);
        let settings = Settings::default();
        let access = Access::default();
        let parts =
            Parts { services, peers, dashboard: None, settings, access, gateway: true, drain };
        let (shutdown, ending) = oneshot::channel();
        let ended = async move { drop(ending.await) };
        let serving = tokio::spawn(serve(parts, listeners, ended));
        Self { addresses, shutdown, serving }
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.addresses[0]
    }

    /// Shuts down and waits for the server to finish.
    pub(crate) async fn end(self) {
        drop(self.shutdown);
        within(self.serving).await.expect("no panic").expect("a clean shutdown");
    }
}

pub(crate) fn encryption(tls: &Tls) -> Encryption {
    Encryption::Tls(Arc::new(Credentials::open(tls).expect("credentials")))
}

/// Fails the test instead of hanging it.
pub(crate) async fn within<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, future).await.expect("an end in time")
}

/// Connects with the server name `localhost`.
pub(crate) async fn dial(
    address: SocketAddr,
    client: &ClientConfig,
) -> io::Result<TlsStream<TcpStream>> {
    dial_as("localhost", address, client).await
}

/// Connects with the server name `name`.
pub(crate) async fn dial_as(
    name: &str,
    address: SocketAddr,
    client: &ClientConfig,
) -> io::Result<TlsStream<TcpStream>> {
    let connector = TlsConnector::from(Arc::new(client.clone()));
    let name = ServerName::try_from(name.to_owned()).expect("a name");
    within(connector.connect(name, TcpStream::connect(address).await?)).await
}

/// A gRPC client over TLS.
pub(crate) async fn grpc(address: SocketAddr, client: &ClientConfig) -> Result<Client, String> {
    grpc_as("localhost", address, client).await
}

/// The same with the server name `name`.
pub(crate) async fn grpc_as(
    name: &str,
    address: SocketAddr,
    client: &ClientConfig,
) -> Result<Client, String> {
    let endpoint = Endpoint::from_static("http://localhost");
    let dialer = Dialer { name: name.to_owned(), address, client: client.clone() };
    let channel: Result<Channel, _> = within(endpoint.connect_with_connector(dialer)).await;
    channel.map(Client::over).map_err(|error| format!("{error:?}"))
}

#[derive(Clone)]
struct Dialer {
    name: String,
    address: SocketAddr,
    client: ClientConfig,
}

impl tower_service::Service<Uri> for Dialer {
    type Response = TokioIo<TlsStream<TcpStream>>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let Self { name, address, client } = self.clone();
        Box::pin(async move { Ok(TokioIo::new(dial_as(&name, address, &client).await?)) })
    }
}

/// Sends the bytes and reads until the server closes.
pub(crate) async fn exchange(address: SocketAddr, bytes: &[u8]) -> Vec<u8> {
    let mut socket = TcpStream::connect(address).await.expect("a connection");
    socket.write_all(bytes).await.expect("an open connection");
    rest(&mut socket).await
}

/// Reads until the server closes or resets the connection.
pub(crate) async fn rest(socket: &mut TcpStream) -> Vec<u8> {
    let mut received = Vec::new();
    drop(within(socket.read_to_end(&mut received)).await);
    received
}

/// One HTTP/1 request over a stream, and the whole reply.
pub(crate) async fn http1<IO>(mut stream: IO, request: &str) -> String
where
    IO: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin,
{
    let head = format!("{request} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
    stream.write_all(head.as_bytes()).await.expect("an open connection");
    let mut reply = Vec::new();
    within(stream.read_to_end(&mut reply)).await.expect("a clean shutdown");
    String::from_utf8(reply).expect("text")
}
