//! Binds the listen URLs of a [`Config`] and assigns each socket its traffic type and encryption.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use std::sync::Arc;

use config::{Config, Listen, ListenAddress};
use engine::Engine;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use observe::logs::SUMMARIZED;
use observe::writable::{self, MissingFolders};
use offline::data_dir::DataDir;
use rustix::io::Errno;
use security::Credentials;
use state::{ImportPhase, Revision};
use tokio::net::TcpSocket;

use super::StartError;
use crate::serve::{Encryption, LateListener, Listener, Lobby, Socket, Traffic, UnixSocket};

/// Connections that may wait to be accepted.
const BACKLOG: u32 = 4096;

/// One address, merged from all URLs that name it.
struct Endpoint<'a> {
    listen: &'a Listen,
    traffic: Traffic,
    plaintext: bool,
    tls: bool,
}

/// A bound socket that has no TLS credentials yet.
struct Bound<'a> {
    endpoint: Endpoint<'a>,
    socket: Socket,
}

impl Bound<'_> {
    fn into_listener(self, credentials: Option<&Arc<Credentials>>) -> Result<Listener, StartError> {
        let encryption = encryption(&self.endpoint, credentials)?;
        Ok(Listener { socket: self.socket, traffic: self.endpoint.traffic, encryption })
    }
}

/// The sockets of a start on their way into the lobby. Each goes there as soon as its TLS files can
/// be read.
pub(super) struct Sockets<'a> {
    config: &'a Config,
    /// Those that are not in the lobby yet.
    bound: Vec<Bound<'a>>,
    credentials: Option<Arc<Credentials>>,
}

impl<'a> Sockets<'a> {
    /// Binds all listeners in configuration order, and adds those to `lobby` that need no write to
    /// the data directory.
    pub(super) fn bind(config: &'a Config, lobby: &mut Lobby) -> Result<Self, StartError> {
        let mut bound = Vec::new();
        for endpoint in endpoints(config)? {
            let socket = bind_listener(config, endpoint.listen)?;
            bound.push(Bound { endpoint, socket });
        }
        let mut sockets = Self { config, bound: Vec::new(), credentials: None };

        // --auto-tls writes its certificate to the data directory, which may still be refused at a
        // first start.
        let generates = config.tls.as_ref().is_some_and(|tls| tls.self_signed.is_some());
        if !generates || DataDir::at(&config.data_dir).has_role() {
            sockets.load_credentials()?;
        }

        for one in bound {
            let lacks_credentials = one.endpoint.tls && sockets.credentials.is_none();
            if lacks_credentials || one.endpoint.traffic == Traffic::Peers {
                sockets.bound.push(one);
            } else {
                lobby.add(one.into_listener(sockets.credentials.as_ref())?);
            }
        }
        Ok(sockets)
    }

    /// Adds the remaining listeners to `lobby`, and returns the credentials for clients. The data
    /// directory must be open.
    pub(super) fn finish(
        mut self,
        peer_credentials: Option<&Arc<Credentials>>,
        lobby: &mut Lobby,
    ) -> Result<Option<Arc<Credentials>>, StartError> {
        self.load_credentials()?;
        for one in self.bound {
            let is_for_peers = one.endpoint.traffic == Traffic::Peers;
            let credentials =
                if is_for_peers { peer_credentials } else { self.credentials.as_ref() };
            lobby.add(one.into_listener(credentials)?);
        }

        endpoints(self.config)?.iter().for_each(log_listener);
        Ok(self.credentials)
    }

    fn load_credentials(&mut self) -> Result<(), StartError> {
        if let (None, Some(tls)) = (&self.credentials, &self.config.tls) {
            let opened = Credentials::open(tls).map_err(StartError::part)?;
            self.credentials = Some(Arc::new(opened));
        }
        Ok(())
    }
}

/// Binds the peer URLs, for a member whose journal has become a shared one.
pub(super) fn bind_peers(
    config: &Config,
    credentials: Option<&Arc<Credentials>>,
) -> Result<Vec<Listener>, StartError> {
    let for_peers = endpoints(config)?.into_iter().filter(|it| it.traffic == Traffic::Peers);
    let bind = |endpoint: Endpoint<'_>| {
        let socket = bind_listener(config, endpoint.listen)?;
        Bound { endpoint, socket }.into_listener(credentials)
    };
    for_peers.map(bind).collect()
}

/// The listeners of `--take-over-client-urls`.
pub(super) fn taken_over(
    config: &Config,
    credentials: Option<&Arc<Credentials>>,
    engine: &Engine,
) -> Result<Vec<LateListener>, StartError> {
    let late = |listen| late(config, listen, Traffic::All, credentials, is_source_fenced(engine));
    config.take_over_client_urls.iter().map(late).collect()
}

/// Says whether the etcd that is imported has been given up. Before that, its address is left alone
/// even when it is free, because that etcd may only be restarting.
fn is_source_fenced(engine: &Engine) -> BoxStream<'static, bool> {
    // An empty store is still waiting for its import.
    let had_content = engine.view().revision() > Revision::FIRST;
    let mut intake = engine.intake();
    intake.mark_changed();

    // An import ends only by its cut-over, so any later lack of one means that.
    let next = stream::unfold((intake, had_content), |(mut intake, is_over)| async move {
        intake.changed().await.ok()?;
        let is_wanted = match &*intake.borrow_and_update() {
            // An etcd that fails under the fence, before it was compared, must be able to return.
            Some(intake) => matches!(intake.phase, ImportPhase::Verified(_)),
            None => is_over,
        };
        Some((is_wanted, (intake, true)))
    });
    next.boxed()
}

pub(super) fn late(
    config: &Config,
    listen: &Listen,
    traffic: Traffic,
    credentials: Option<&Arc<Credentials>>,
    wanted: BoxStream<'static, bool>,
) -> Result<LateListener, StartError> {
    let tls = listen.url.scheme().is_secure();
    let encryption = encryption(&Endpoint { listen, traffic, plaintext: !tls, tls }, credentials)?;

    // SO_REUSEPORT would share the address with its present owner.
    let mut config = config.clone();
    config.flags.socket_reuse_port = false;
    let address = listen.address.clone();
    let bind = Box::new(move || bind_address(&config, &address));
    Ok(LateListener { url: listen.url.as_str().to_owned(), bind, traffic, encryption, wanted })
}

/// Refuses what [`Sockets::bind`] would refuse, without listening anywhere. An address that is in
/// use passes while a member holds the data directory, because it is taken for that member's.
pub(super) fn foresee(config: &Config) -> Result<(), StartError> {
    let endpoints = endpoints(config)?;
    for Endpoint { listen, .. } in &endpoints {
        let tried = match &listen.address {
            ListenAddress::Tcp(address) => bind_without_listening(config, *address).map(drop),
            ListenAddress::Unix(path) => foresee_unix(path),
        };
        let Err(error) = tried else { continue };
        let is_taken = error.kind() == io::ErrorKind::AddrInUse;
        if !(is_taken && DataDir::at(&config.data_dir).may_be_in_use()) {
            return Err(cannot_listen(listen, &error));
        }
    }

    if config.tls.is_none() {
        for endpoint in endpoints.iter().filter(|endpoint| endpoint.traffic != Traffic::Peers) {
            encryption(endpoint, None)?;
        }
    }
    Ok(())
}

/// Merges URLs by address. http and https can share an address; different traffic types cannot.
fn endpoints(config: &Config) -> Result<Vec<Endpoint<'_>>, StartError> {
    let split = !config.listen_client_http_urls.is_empty();
    let client = if split { Traffic::Grpc } else { Traffic::All };
    let mut all: Vec<Endpoint<'_>> = Vec::new();
    let peers = if config.journal.is_shared() { &config.listen_peer_urls[..] } else { &[] };
    for (listens, traffic) in [
        (peers, Traffic::Peers),
        (&config.listen_client_urls[..], client),
        (&config.listen_client_http_urls[..], Traffic::Http),
        (&config.listen_metrics_urls[..], Traffic::Metrics),
        (&config.listen_dashboard_urls[..], Traffic::Dashboard),
    ] {
        for listen in listens {
            let tls = listen.url.scheme().is_secure();
            let known =
                all.iter_mut().find(|endpoint| same(&endpoint.listen.address, &listen.address));
            match known {
                Some(endpoint) if endpoint.traffic == traffic => {
                    endpoint.tls |= tls;
                    endpoint.plaintext |= !tls;
                }
                Some(_) => return Err(address_conflict(listen, traffic)),
                None => all.push(Endpoint { listen, traffic, plaintext: !tls, tls }),
            }
        }
    }
    Ok(all)
}

/// Port 0 binds a different port each time, so it never conflicts.
fn same(one: &ListenAddress, other: &ListenAddress) -> bool {
    one == other && !matches!(one, ListenAddress::Tcp(address) if address.port() == 0)
}

fn address_conflict(listen: &Listen, traffic: Traffic) -> StartError {
    let flag = match traffic {
        Traffic::Http => "both --listen-client-urls and --listen-client-http-urls",
        Traffic::Metrics => "--listen-metrics-urls and a listener for clients",
        Traffic::Dashboard => "--listen-dashboard-urls and another listener",
        _ => "both --listen-peer-urls and --listen-client-urls",
    };
    StartError::Flags(format!("cannot bind {flag} on the same url {}", listen.url.as_str()))
}

fn encryption(
    endpoint: &Endpoint<'_>,
    credentials: Option<&Arc<Credentials>>,
) -> Result<Encryption, StartError> {
    match (endpoint.tls, endpoint.plaintext, credentials) {
        (false, _, _) => Ok(Encryption::Plaintext),
        (true, false, Some(credentials)) => Ok(Encryption::Tls(Arc::clone(credentials))),
        (true, true, Some(credentials)) => Ok(Encryption::Either(Arc::clone(credentials))),
        (true, _, None) => Err(StartError::Flags(format!(
            "TLS key/cert (--cert-file, --key-file) must be provided for client url {} with HTTPS \
             scheme",
            endpoint.listen.url.as_str()
        ))),
    }
}

/// Logs the listener with etcd's messages.
fn log_listener(endpoint: &Endpoint<'_>) {
    let address = endpoint.listen.url.as_str();
    let traffic = match endpoint.traffic {
        Traffic::All => "grpc+http",
        Traffic::Grpc => "grpc",
        Traffic::Http => "http",
        Traffic::Metrics => {
            tracing::info!(target: SUMMARIZED, address, "serving metrics");
            return;
        }
        Traffic::Dashboard => {
            tracing::info!(target: SUMMARIZED, address, "serving the dashboard");
            return;
        }
        Traffic::Peers => {
            tracing::info!(target: SUMMARIZED, address, "serving peer traffic");
            return;
        }
    };
    if endpoint.plaintext {
        tracing::info!(
            target: SUMMARIZED,
            traffic,
            address,
            "serving client traffic insecurely; this is strongly discouraged!"
        );
    }
    if endpoint.tls {
        tracing::info!(target: SUMMARIZED, traffic, address, "serving client traffic securely");
    }
}

/// Binds one listener with the socket options of `config`.
///
/// # Errors
/// The address is in use, or is not one of this machine.
pub fn bind_listener(config: &Config, listen: &Listen) -> Result<Socket, StartError> {
    bind_address(config, &listen.address).map_err(|error| cannot_listen(listen, &error))
}

fn bind_address(config: &Config, address: &ListenAddress) -> io::Result<Socket> {
    match address {
        ListenAddress::Tcp(address) => bind_tcp(config, *address),
        ListenAddress::Unix(path) => bind_unix(path),
    }
}

fn cannot_listen(listen: &Listen, error: &io::Error) -> StartError {
    StartError::Listen { url: listen.url.as_str().to_owned(), cause: error.to_string() }
}

fn bind_tcp(config: &Config, address: SocketAddr) -> io::Result<Socket> {
    bind_without_listening(config, address)?.listen(BACKLOG).map(Socket::Tcp)
}

/// Fails if another socket listens on the address. On Linux this socket is in nobody's way until it
/// listens: with `SO_REUSEADDR`, a member can still bind the address and listen there.
fn bind_without_listening(config: &Config, address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // Go's listeners, and so etcd's, always set SO_REUSEADDR.
    socket.set_reuseaddr(true)?;
    socket.set_reuseport(config.flags.socket_reuse_port)?;
    socket.bind(address)?;
    Ok(socket)
}

/// Removes a stale socket file left by a dead process, but no other kind of file.
fn bind_unix(path: &Path) -> io::Result<Socket> {
    if is_stale_socket(path) {
        fs::remove_file(path)?;
    }
    UnixSocket::bind(path).map(Socket::Unix)
}

/// The error that [`bind_unix`] would return. Binding would create a file.
fn foresee_unix(path: &Path) -> io::Result<()> {
    std::os::unix::net::SocketAddr::from_pathname(path)?;
    match fs::symlink_metadata(path) {
        Ok(_) if is_stale_socket(path) => Ok(()),
        Ok(_) => Err(Errno::ADDRINUSE.into()),
        Err(_) => writable::check(path, MissingFolders::Refused),
    }
}

fn is_stale_socket(path: &Path) -> bool {
    let is_socket = fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket());
    is_socket && std::os::unix::net::UnixStream::connect(path).is_err()
}
