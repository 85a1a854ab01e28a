//! Examines the certificates that the servers of a database or of a bucket show.
//!
//! Each server is asked by a handshake of its own. A member's connections would not do: they last
//! for months, and the buckets' library does not tell what it was shown.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use boxed::boxed;
use config::{ArchiveUrl, Config, JournalPlace};
use diagnosis::{Check, Expiry, Findings, Subject, now_ms};
use futures::future::join_all;
use rustls::ClientConfig;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tls::ServerVerifier;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use wire::doctor::{Finding, Severity};

/// The time limit of one handshake, which is less than a command waits for a fact. A server that
/// misses it is passed over: this file does not judge whether a backend is available.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The message `SSLRequest`, to which PostgreSQL answers `S` before the handshake:
/// <https://www.postgresql.org/docs/current/protocol-flow.html#PROTOCOL-FLOW-SSL>.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

/// A server whose certificate a member checks.
struct Server {
    kind: Kind,
    name: String,
    /// Where it is reached, if that is not left to its name.
    ip: Option<IpAddr>,
    port: u16,
}

#[derive(PartialEq, Eq)]
enum Kind {
    /// A member goes on without TLS unless it `needs_tls`.
    Postgres {
        needs_tls: bool,
    },
    Bucket,
}

/// The findings about the servers of a member's journal and archive.
#[boxed]
pub(super) async fn of_member(config: &Config) -> Vec<Finding> {
    let mut places = vec![config.journal.clone()];
    if let Some(ArchiveUrl::Bucket(bucket)) = config.archive.as_ref().map(|archive| &archive.url) {
        places.push(JournalPlace::Bucket(bucket.clone()));
    }
    examine_certificates(places).await
}

/// The findings about the servers of `places`. Takes two seconds at most, unless a file that their
/// addresses name hangs.
pub async fn examine_certificates(places: Vec<JournalPlace>) -> Vec<Finding> {
    let mut all = Vec::new();
    for finding in join_all(places.into_iter().map(examine)).await.into_iter().flatten() {
        // Places can share a server.
        if all.iter().all(|known: &Finding| known.subject != finding.subject) {
            all.push(finding);
        }
    }
    all
}

async fn examine(place: JournalPlace) -> Vec<Finding> {
    let read = spawn_blocking(move || (servers(&place), verifier(&place)));
    let (servers, verifier) = read.await.unwrap_or_default();
    let chains = join_all(servers.iter().map(|server| timeout(TIMEOUT, server.chain()))).await;

    let mut shown = Vec::new();
    for (server, chain) in servers.iter().zip(chains) {
        let Ok(Ok(chain)) = chain else { continue };
        let refusal = verifier.as_ref().and_then(|verifier| server.refusal(&chain, verifier));
        shown.push((server, chain, refusal));
    }

    // If every server is refused, so is the member's own connection, which has a finding.
    let is_any_usable = shown.iter().any(|(_, _, refusal)| refusal.is_none());
    let mut out = Findings::default();
    for (server, chain, refusal) in shown {
        let refusal = if is_any_usable { refusal } else { None };
        server.check(&chain, refusal, &mut out);
    }
    out.all
}

/// What a member checks a database's certificates with. A bucket has no standby, so its refusal
/// shows in the member's own requests.
fn verifier(place: &JournalPlace) -> Option<ServerVerifier> {
    match place {
        JournalPlace::Postgres(address) => postgres_journal::server_verifier(&address.ssl),
        JournalPlace::File | JournalPlace::Bucket(_) | JournalPlace::Cosmos(_) => None,
    }
}

/// Leaves out the clouds' default endpoints, whose certificates no operator can renew, and a
/// database whose certificate is not checked, because its end does no harm.
fn servers(place: &JournalPlace) -> Vec<Server> {
    match place {
        JournalPlace::Postgres(address) if address.checks_certificate() => {
            let hosts = address.hosts.iter().enumerate();
            hosts
                .filter(|(_, host)| !host.name.starts_with('/'))
                .map(|(position, host)| Server {
                    kind: Kind::Postgres { needs_tls: address.needs_tls() },
                    name: host.name.clone(),
                    ip: address.addresses.get(position).copied().flatten(),
                    port: host.port,
                })
                .collect()
        }
        JournalPlace::Bucket(address) => {
            Vec::from_iter(object_journal::endpoint(address).as_deref().and_then(Server::of_bucket))
        }
        JournalPlace::File | JournalPlace::Postgres(_) | JournalPlace::Cosmos(_) => Vec::new(),
    }
}

impl Server {
    /// `None` for an endpoint without TLS.
    fn of_bucket(endpoint: &str) -> Option<Self> {
        let url: http::Uri = endpoint.parse().ok()?;
        if url.scheme_str() != Some("https") {
            return None;
        }
        let name = url.host()?.trim_matches(['[', ']']).to_owned();
        Some(Self { kind: Kind::Bucket, name, ip: None, port: url.port_u16().unwrap_or(443) })
    }

    /// The chain is not verified, so that one which has expired is found too. It is empty if the
    /// server has no TLS. Nothing is sent after the handshake.
    async fn chain(&self) -> io::Result<Vec<CertificateDer<'static>>> {
        let mut stream = match self.ip {
            Some(ip) => TcpStream::connect((ip, self.port)).await?,
            None => TcpStream::connect((self.name.as_str(), self.port)).await?,
        };
        if let Kind::Postgres { .. } = self.kind {
            stream.write_all(&SSL_REQUEST).await?;
            match stream.read_u8().await? {
                b'S' => {}
                b'N' => return Ok(Vec::new()),
                _ => return Err(io::Error::other("the server takes no connection")),
            }
        }

        let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(ServerVerifier::trusting_all()))
            .with_no_client_auth();
        let name = ServerName::try_from(self.name.clone()).map_err(io::Error::other)?;
        let mut stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();

        // A server logs an error about a connection that ends in any other way.
        drop(stream.shutdown().await);
        Ok(chain)
    }

    /// The reason for which a member would not accept `chain` from this server.
    fn refusal(&self, chain: &[CertificateDer<'_>], verifier: &ServerVerifier) -> Option<String> {
        let Some((leaf, intermediates)) = chain.split_first() else {
            let needs_tls = self.kind == Kind::Postgres { needs_tls: true };
            return needs_tls.then(|| "TLS is turned off: set ssl = on".to_owned());
        };
        let name = ServerName::try_from(self.name.as_str()).ok()?;
        let verdict = verifier.verify_server_cert(leaf, intermediates, &name, &[], UnixTime::now());
        let error = io::Error::other(verdict.err()?);
        Some(tls::verify_error(&error).map_or_else(|| error.to_string(), ToString::to_string))
    }

    fn check(&self, chain: &[CertificateDer<'_>], refusal: Option<String>, out: &mut Findings) {
        let (what, remedy) = match self.kind {
            Kind::Postgres { .. } => (
                "database",
                "Replace PostgreSQL's ssl_cert_file and run `SELECT pg_reload_conf()`, or have the \
                 provider renew it.",
            ),
            Kind::Bucket => ("object store", "Renew it on that server, or on the proxy before it."),
        };
        out.about(&Subject::Other(format!("{what} at {}:{}", self.name, self.port)));

        let now = now_ms() / 1000;
        let expiry = tls::first_to_expire(chain, now).and_then(|it| Expiry::of(it.into(), now));
        if let Some(Expiry { severity, when }) = expiry {
            let problem =
                format!("Its certificate {when}. No member can connect to it after that.");
            out.add(severity, Check::Certificate, problem, remedy);
        } else if let Some(why) = refusal {
            let problem = format!("No member could use it as the primary, because its {why}.");
            let remedy = "Correct that on the server and run `SELECT pg_reload_conf()`, or correct \
                          the file of sslrootcert.";
            out.add(Severity::Warning, Check::Certificate, problem, remedy);
        }
    }
}
