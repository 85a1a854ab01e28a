//! The listeners of the API, and the loop that accepts its connections.

use std::fmt::Display;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use boxed::boxed;
use config::grants::Grant;
use config::{Config, HostSettings, Listen, ListenAddress, Tls};
use futures::future::join_all;
use host::Running;
use observe::process::Started;
use security::Credentials;
use server::member::MemberError;
use server::serve::{Gate, Traffic};
use server::start::bind_listener;
use tokio::io::DuplexStream;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use wire::grpc::ByteStream;

use crate::api::{Api, Backing};
use crate::call::Caller;
use crate::certificates::HostCertificates;
use crate::connection::{Connection, Offer, ROOM_BYTES};
use crate::guard::Transport;
use crate::rights::Rights;

/// The open connections of one listener, and those from all hosts. Further ones wait.
const MAX_CONNECTIONS: usize = 256;

/// The API of one host, with its sockets bound.
pub struct Admin {
    /// Empty until the host has opened its data directory and its database.
    api: watch::Sender<Option<Arc<Api>>>,
    started: Started,
    ports: Vec<Port>,
    certificates: Arc<HostCertificates>,
}

/// One listener.
struct Port {
    gate: Gate,
    /// `None` without TLS.
    credentials: Option<Arc<Credentials>>,
    /// Empty if every client may do everything.
    grants: Arc<[Grant]>,
    offer: Offer,
}

impl Admin {
    /// Binds `--listen-admin-urls` and `--listen-metrics-urls`.
    ///
    /// # Errors
    /// An address is in use, a certificate is unusable, or a listener would be open to others.
    pub fn bind(settings: &HostSettings) -> Result<Self, MemberError> {
        let credentials = settings.admin_tls.as_ref().map(Credentials::open).transpose();
        let credentials =
            credentials.map_err(|why| MemberError::refused(why.to_string()))?.map(Arc::new);

        let mut ports = Vec::new();
        for listen in &settings.listen_admin_urls {
            check_closed_to_others(listen, settings.admin_tls.as_ref())?;
            let socket = bind_listener(&settings.member, listen)?;
            if let (ListenAddress::Unix(path), false) =
                (&listen.address, listen.url.scheme().is_secure())
            {
                close_to_others(path)?;
            }

            let is_secure = listen.url.scheme().is_secure();
            let is_plain_tcp = listen.url.is_tcp() && !is_secure;
            let transport = if is_plain_tcp { Transport::PlainTcp } else { Transport::Protected };
            ports.push(Port {
                gate: Gate::new(socket, Traffic::Http, MAX_CONNECTIONS),
                credentials: if is_secure { credentials.clone() } else { None },
                grants: if is_secure { settings.admin_grants[..].into() } else { Arc::default() },
                offer: Offer::Api(transport),
            });
        }
        ports.extend(bind_for_metrics(&settings.member)?);

        let certificates = Arc::new(HostCertificates::new(settings.admin_tls.clone()));
        Ok(Self { api: watch::Sender::new(None), started: Started::now(), ports, certificates })
    }

    /// Serves the listeners. Call it before the host starts, which may wait long for its database,
    /// so that probes get an answer. Dropping the future closes the connections.
    #[boxed]
    pub async fn listen(&self) -> ! {
        join_all(self.ports.iter().map(|port| port.serve(self))).await;
        std::future::pending().await
    }

    /// Gives the listeners their host, and serves the other hosts.
    #[boxed]
    pub async fn run(&self, running: &Running) -> ! {
        let (sender, own_connections) = mpsc::channel(MAX_CONNECTIONS);
        let api = Arc::new(Api {
            host: running.host().clone(),
            site: Arc::clone(running.site()),
            config: running.settings().member.clone(),
            life: Arc::clone(running.life()),
            recorder: Arc::clone(running.recorder()),
            certificates: Arc::clone(&self.certificates),
            room: Arc::new(Semaphore::new(ROOM_BYTES)),
            own_connections: sender,
        });
        self.api.send_replace(Some(Arc::clone(&api)));
        api.life.ask_through(Arc::<Api>::downgrade(&api));
        serve_hosts(self, &api, own_connections).await
    }

    fn backing(&self) -> Backing {
        Backing { api: self.api.subscribe(), started: self.started }
    }
}

fn bind_for_metrics(config: &Config) -> Result<Vec<Port>, MemberError> {
    let mut ports = Vec::new();
    for listen in &config.listen_metrics_urls {
        let mut credentials = None;
        if listen.url.scheme().is_secure() {
            let refused = |why: &dyn Display| MemberError::refused(why.to_string());
            let needs_files = "--listen-metrics-urls with TLS needs --cert-file and --key-file";
            let tls = config.tls.as_ref().ok_or_else(|| refused(&needs_files))?;
            credentials = Some(Arc::new(Credentials::open(tls).map_err(|why| refused(&why))?));
        }
        let gate = Gate::new(bind_listener(config, listen)?, Traffic::Metrics, MAX_CONNECTIONS);
        ports.push(Port { gate, credentials, grants: Arc::default(), offer: Offer::Pages });
    }
    Ok(ports)
}

/// The settings refuse this too. It is checked where the socket is made, because whoever reaches
/// the API has every account.
fn check_closed_to_others(listen: &Listen, tls: Option<&Tls>) -> Result<(), MemberError> {
    let is_closed = match listen.address {
        _ if listen.url.scheme().is_secure() => tls.is_some_and(|it| it.trusted_ca_file.is_some()),
        ListenAddress::Tcp(address) => address.ip().is_loopback(),
        ListenAddress::Unix(_) => true,
    };
    if is_closed {
        return Ok(());
    }
    Err(MemberError::refused(format!(
        "--listen-admin-urls {} needs mutual TLS: use https:// with --admin-cert-file, \
         --admin-key-file and --admin-trusted-ca-file, or http:// on 127.0.0.1",
        listen.url
    )))
}

/// Leaves a socket to its owner and its group, as far as the umask has.
fn close_to_others(path: &Path) -> Result<(), MemberError> {
    let mode = fs::metadata(path).map(|found| found.permissions().mode() & 0o770);
    mode.and_then(|mode| fs::set_permissions(path, Permissions::from_mode(mode))).map_err(|why| {
        MemberError::refused(format!("cannot close {} to other users: {why}", path.display()))
    })
}

impl Port {
    async fn serve(&self, admin: &Admin) -> ! {
        let mut connections = JoinSet::new();
        loop {
            let arrival = match self.credentials {
                Some(_) => self.gate.accept().await,
                None => self.gate.accept_plain().await,
            };
            while connections.try_join_next().is_some() {}

            let backing = admin.backing();
            let credentials = self.credentials.clone();
            let grants = Arc::clone(&self.grants);
            let certificates = Arc::clone(&admin.certificates);
            let offer = self.offer;
            connections.spawn(async move {
                let Some(opened) = arrival.open_http(credentials.as_deref()).await else { return };
                certificates.note(&opened.peer);
                let subject = opened.peer.certificate.as_ref().map(|it| it.subject.clone());
                let caller = Caller::Client { address: opened.peer.address, subject };
                let rights = Rights::of(&grants, opened.peer.common_name().map_or("", |it| it));
                Connection { backing, caller, rights, offer }.serve(opened.stream).await;
                drop(opened.permit);
            });
        }
    }
}

/// Serves the requests of hosts, which the links between them have authenticated. A host has
/// checked the rights of an administrator before it passes a request on.
async fn serve_hosts(admin: &Admin, api: &Api, mut own: mpsc::Receiver<DuplexStream>) -> ! {
    let mut connections = JoinSet::new();
    loop {
        let has_room = connections.len() < MAX_CONNECTIONS;
        let stream: Box<dyn ByteStream> = tokio::select! {
            stream = api.host.accept_admin(), if has_room => stream,
            Some(stream) = own.recv(), if has_room => Box::new(stream),
            Some(_) = connections.join_next() => continue,
        };

        let offer = Offer::Api(Transport::Protected);
        let connection = Connection {
            backing: admin.backing(),
            caller: Caller::Host,
            rights: Rights::All,
            offer,
        };
        connections.spawn(async move { connection.serve(stream).await });
    }
}
