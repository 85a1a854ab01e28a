//! The transport of links: TCP with mutual TLS, in which both ends show a certificate from the
//! service's CA.
//!
//! That CA signs only for hosts, and its key is only in the catalogue. So a certificate proves that
//! its holder can read the catalogue, and no name is compared. The first message on a link says
//! which host is meant.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use account::authority::HostUse;
use account::{Contents, Service};
use futures::FutureExt;
use futures::future::BoxFuture;
use grpc::ByteStream;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::version::TLS13;
use rustls::{ClientConfig, DistinguishedName, ServerConfig};
use server::serve::{Caller, Gate, Terms};
use tls::{Names, Purpose, Roots, ServerVerifier};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::certificate::{self, Renewed};
use super::handshakes::Handshakes;
use crate::host::Host;

/// How long a link waits for the service's CA. At the start of a service, another host may know it
/// a moment sooner than this one.
const AUTHORITY_WAIT: Duration = Duration::from_secs(1);
/// Every forwarded connection is a link, so many may open at once, and each uses up a ticket.
const SESSIONS: usize = 1024;
/// Links have threads apart from those for clients, so that strangers cannot delay them.
const CORES_PER_THREAD: usize = 4;

const NO_AUTHORITY: &str = "this host has not yet read the service's CA from the catalogue";
const NOT_A_HOST: &str = "only hosts with the same --journal and --service can use a peer URL";

/// Both ends of a host's links. Clones share their certificate.
#[derive(Clone)]
pub(crate) struct Links(Arc<Shared>);

struct Shared {
    name: String,
    /// Set once the host exists, which needs this to be made.
    catalogue: OnceLock<watch::Receiver<Arc<Contents>>>,
    configs: Renewed<Configs>,
    handshakes: Handshakes,
}

#[derive(Clone)]
struct Configs {
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

impl Links {
    /// The links of the host `name`. They fail until [`Links::attach`].
    pub(crate) fn new(name: &str) -> Result<Self, String> {
        Ok(Self(Arc::new(Shared {
            name: name.to_owned(),
            catalogue: OnceLock::new(),
            configs: Renewed::new(),
            handshakes: Handshakes::start("link-tls", CORES_PER_THREAD)?,
        })))
    }

    /// Takes the service's CA from the catalogue of `host`.
    pub(crate) fn attach(&self, host: &Host) {
        self.0.catalogue.get_or_init(|| host.catalogue().subscribe());
    }

    /// Accepts links for ever. They outlive this future.
    pub(crate) async fn accept(self, host: Host, gate: Gate) {
        loop {
            tokio::spawn(self.clone().serve(host.clone(), gate.accept().await));
        }
    }

    async fn serve(self, host: Host, caller: Caller) {
        let configs = match self.configs().await {
            Ok(configs) => configs,
            // Other hosts dial one that restarts before it has loaded the catalogue.
            Err(_) if !self.is_loaded() => return,
            Err(why) => return caller.turn_away(why),
        };
        let handshake = Box::pin(async move { caller.open(&configs, || Ok(())).await });
        if let Some((connection, ())) = self.0.handshakes.run(handshake).await.flatten() {
            host.serve_link(connection.stream).await;
            drop(connection.permit);
        }
    }

    /// Only a refusal by the other machine has the kind `ConnectionRefused`, which is taken as a
    /// sign that the other host's process has ended.
    async fn open(self, address: String, port: u16) -> io::Result<Box<dyn ByteStream>> {
        let configs = self.configs().await.map_err(io::Error::other)?;
        let stream = peers::connect_tcp(&address, port).await?;

        let connector = TlsConnector::from(configs.client);
        let name = session_key(&address, port)?;
        let handshake = async move { connector.connect(name, stream).await };
        let opened = self.0.handshakes.run(handshake).await;
        match opened.ok_or_else(|| io::Error::other("the TLS handshake was cut off"))? {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => Err(io::Error::other(match tls::verify_error(&error) {
                Some(refusal) => format!("its {refusal}; {NOT_A_HOST}"),
                None => format!("TLS: {error}"),
            })),
        }
    }

    fn is_loaded(&self) -> bool {
        self.0.catalogue.get().is_some_and(|catalogue| catalogue.borrow().revision > 0)
    }

    async fn configs(&self) -> Result<Configs, String> {
        // The catalogue's member dials while it joins, and must fail at once: it then joins through
        // the journal.
        let Some(catalogue) = self.0.catalogue.get() else { return Err(NO_AUTHORITY.to_owned()) };
        if self.is_loaded() {
            let mut changes = catalogue.clone();
            drop(timeout(AUTHORITY_WAIT, changes.wait_for(|it| it.service.is_some())).await);
        }

        let service = catalogue.borrow().service.clone().ok_or(NO_AUTHORITY)?;
        let make = || Configs::new(&service, &self.0.name);
        self.0.configs.get(&service.trusted(), certificate::now(), make)
    }
}

/// rustls files its session tickets under the server's name, and several hosts may share an
/// address. So this name stands for the address and the port. It is neither sent nor checked.
fn session_key(address: &str, port: u16) -> io::Result<ServerName<'static>> {
    let mut hasher = DefaultHasher::new();
    (address, port).hash(&mut hasher);
    ServerName::try_from(format!("{:x}.link", hasher.finish())).map_err(io::Error::other)
}

impl Configs {
    /// Sessions may be resumed: only these configurations know them, nothing withdraws the trust in
    /// one host, and another CA gives new configurations.
    fn new(service: &Service, name: &str) -> Result<Self, String> {
        let own = certificate::issue(&service.authority, name, HostUse::Links)?;
        let mut roots = Roots::default();
        let certificates = tls::certificates(service.trusted().as_bytes());
        for certificate in certificates.map_err(|error| format!("the service's CA {error}"))?.all {
            roots.add(certificate).map_err(|error| format!("the service's CA: {error}"))?;
        }
        let roots = Arc::new(roots);
        let provider = Arc::new(security::provider(&[]));

        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&TLS13])
            .map_err(|error| error.to_string())?
            .with_client_cert_verifier(Arc::new(HostVerifier(Arc::clone(&roots))))
            .with_cert_resolver(own.clone());
        server.session_storage = rustls::server::ServerSessionMemoryCache::new(SESSIONS);

        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(ServerVerifier::new(roots, Names::Any)))
            .with_client_cert_resolver(own);
        client.resumption = rustls::client::Resumption::in_memory_sessions(SESSIONS);
        client.enable_sni = false;

        Ok(Self { server: Arc::new(server), client: Arc::new(client) })
    }
}

impl Terms for Configs {
    fn config(&self, _server_name: &str) -> Arc<ServerConfig> {
        Arc::clone(&self.server)
    }

    fn reason(&self, error: &io::Error) -> String {
        match tls::verify_error(error) {
            Some(refusal) => format!("the caller's {refusal}; {NOT_A_HOST}"),
            None => NOT_A_HOST.to_owned(),
        }
    }
}

/// Accepts the certificates that the service's CA has signed for links.
#[derive(Debug)]
struct HostVerifier(Arc<Roots>);

impl ClientCertVerifier for HostVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        _others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.0.verify(&[leaf], Purpose::Client, tls::seconds(now))?;
        Ok(ClientCertVerified::assertion())
    }

    tls::check_handshake_signatures!();
}

impl peers::Network for Links {
    fn connect(
        &self,
        host: &str,
        port: u16,
    ) -> BoxFuture<'static, io::Result<Box<dyn ByteStream>>> {
        self.clone().open(host.to_owned(), port).boxed()
    }
}

impl fmt::Debug for Links {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Links").field("name", &self.0.name).finish_non_exhaustive()
    }
}
