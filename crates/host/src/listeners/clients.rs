//! Ends the TLS of clients, and gives each connection to the account that its certificate opens.
//!
//! A client that is refused learns nothing about the accounts. The host's certificate is the same
//! for every server name, the request for the client's certificate names no CA, and every refusal
//! is the alert `access_denied`. The reason goes to the log.
//!
//! Only an account with `clients.passwords` lets a client in that shows no certificate. Its member
//! then answers nothing but a login, and the calls of a user who has logged in.

use std::sync::Arc;
use std::{fmt, io};

use account::authority::HostUse;
use account::trust::Refusal;
use config::{HostSettings, ListenAddress};
use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::SingleCertAndKey;
use rustls::{CertificateError, ConfigBuilder, DistinguishedName, ServerConfig, WantsVerifier};
use security::{Credentials, HandshakeSources};
use server::serve::{Caller, Connection, Gate, Terms};

use super::certificate::{self, Renewed};
use super::handshakes::Handshakes;
use super::roster::{Pass, Roster, Verdict};
use crate::host::Host;
use crate::links::shares::Place;

/// Half of the cores are left to the clients that are connected already.
const CORES_PER_THREAD: usize = 2;

/// What all listeners for clients share.
pub(crate) struct ClientListener {
    host: Host,
    roster: Arc<Roster>,
    /// Has the versions and cipher suites.
    builder: ConfigBuilder<ServerConfig, WantsVerifier>,
    certificate: OwnCertificate,
    /// The host's own DNS names and addresses.
    names: Vec<String>,
    handshakes: Handshakes,
}

/// The certificate that clients see.
enum OwnCertificate {
    /// That of `--cert-file`, which is reloaded when it changes.
    File(Box<Credentials>),
    /// One from the service's CA.
    Issued(Renewed<Arc<SingleCertAndKey>>),
}

impl ClientListener {
    /// `files` are those of `--cert-file`, and `connections` is the most that its gates let in. The
    /// error is a refusal to start.
    pub(crate) fn new(
        host: Host,
        settings: &HostSettings,
        files: Option<Credentials>,
        connections: usize,
    ) -> Result<Self, String> {
        let provider = Arc::new(security::provider(&settings.cipher_suites));
        let builder = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&security::protocol_versions(settings.tls_versions))
            .map_err(|error| format!("--cipher-suites, --tls-max-version: {error}"))?;
        let certificate = match files {
            Some(files) => OwnCertificate::File(Box::new(files)),
            None => OwnCertificate::Issued(Renewed::new()),
        };

        let roster = Arc::new(Roster::new(host.clone(), connections));
        let handshakes = Handshakes::start("client-tls", CORES_PER_THREAD)?;
        Ok(Self { host, roster, builder, certificate, names: own_names(settings), handshakes })
    }

    /// Ends the connections whose trust is withdrawn. Runs for ever.
    pub(crate) async fn follow_catalogue(self: Arc<Self>) {
        match self.roster.follow().await {}
    }

    /// Accepts connections for ever. They outlive this future.
    pub(crate) async fn accept(self: Arc<Self>, gate: Gate) {
        loop {
            tokio::spawn(Arc::clone(&self).serve(gate.accept().await));
        }
    }

    async fn serve(self: Arc<Self>, caller: Caller) {
        let door = Arc::clone(&self);
        let admission = Box::pin(async move { door.admit(caller).await });
        let Some((connection, (pass, place))) = self.handshakes.run(admission).await.flatten()
        else {
            return;
        };
        let Connection { stream, peer, permit } = connection;
        if let Some(shown) = diagnosis::presented(&peer) {
            self.host.counters().visitors.note(pass.account(), &shown, certificate::now());
        }

        self.roster.serve(pass, place, stream, peer).await;
        drop(permit);
    }

    async fn admit(&self, caller: Caller) -> Option<(Connection, (Pass, Place))> {
        let certificate = match self.own_certificate() {
            Ok(certificate) => certificate,
            Err(why) => {
                caller.turn_away(why);
                return None;
            }
        };

        let handshake = Handshake { door: self, certificate, outcome: Arc::default() };
        let enter = || match handshake.outcome.lock().take() {
            Some(Ok(verdict)) => self.roster.enter(verdict),
            _ => Err("its certificate was not checked".to_owned()),
        };
        caller.open(&handshake, enter).await
    }

    fn own_certificate(&self) -> Result<Arc<dyn ResolvesServerCert>, String> {
        let renewed = match &self.certificate {
            OwnCertificate::File(files) => return Ok(Arc::clone(&files.current().cert_resolver)),
            OwnCertificate::Issued(renewed) => renewed,
        };

        let contents = self.host.catalogue().contents();
        let service = contents.service.as_ref().ok_or("the catalogue has no CA of the service")?;
        let issued = renewed.get(&service.authority.certificate, certificate::now(), || {
            let mut names = self.names.clone();
            names.extend(self.host.domain().map(|domain| format!("*.{domain}")));
            certificate::issue(&service.authority, self.host.name(), HostUse::Clients(&names))
        })?;
        Ok(issued)
    }

    /// The account that `server_name` asks for.
    ///
    /// A name below the domain stands for an account even if there is none. Were it ignored then,
    /// the client of one account could try names to find out which others exist.
    fn account_in(&self, server_name: &str) -> Option<String> {
        let name = server_name.trim_end_matches('.').to_ascii_lowercase();
        if self.names.contains(&name) {
            return None;
        }
        let account = name.strip_suffix(self.host.domain()?)?.strip_suffix('.')?;
        Some(account.to_owned())
    }
}

/// The names under which clients may reach this host, apart from those of accounts.
fn own_names(settings: &HostSettings) -> Vec<String> {
    let mut names = ["localhost", "127.0.0.1", "::1"].map(str::to_owned).to_vec();
    names.extend(settings.domain.clone());

    let advertised = settings.member.flags.advertise_client_urls.iter();
    names.extend(advertised.filter(|url| url.is_tcp()).map(|url| url.host().to_ascii_lowercase()));
    for listen in &settings.member.listen_client_urls {
        if let ListenAddress::Tcp(address) = listen.address
            && !address.ip().is_unspecified()
        {
            names.push(address.ip().to_string());
        }
    }

    names.sort();
    names.dedup();
    names
}

/// What the verifier has found, once it has run.
type Outcome = Mutex<Option<Result<Verdict, Refusal>>>;

/// The handshake of one client.
struct Handshake<'a> {
    door: &'a ClientListener,
    certificate: Arc<dyn ResolvesServerCert>,
    outcome: Arc<Outcome>,
}

impl Terms for Handshake<'_> {
    fn config(&self, server_name: &str) -> Arc<ServerConfig> {
        // This verdict holds unless the client shows a certificate, which the verifier then judges.
        let account = self.door.account_in(server_name);
        let by_password = account.as_ref().and_then(|name| self.door.roster.judge_stranger(name));
        let needs_certificate = by_password.is_none();
        *self.outcome.lock() = by_password.map(Ok);

        let verifier = Verifier {
            roster: Arc::clone(&self.door.roster),
            account,
            needs_certificate,
            outcome: Arc::clone(&self.outcome),
        };
        let builder = self.door.builder.clone().with_client_cert_verifier(Arc::new(verifier));
        let mut config = builder.with_cert_resolver(Arc::clone(&self.certificate));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];

        // A resumed session skips the verifier, and so would belong to no account.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Arc::new(config)
    }

    fn reason(&self, error: &io::Error) -> String {
        if let Some(Err(refusal)) = &*self.outcome.lock() {
            return format!("the client is refused: {refusal}");
        }

        let (cert, key) = match self.door.certificate {
            OwnCertificate::File(_) => ("--cert-file", "--key-file"),
            OwnCertificate::Issued(_) => ("--advertise-client-urls", "the host's certificate"),
        };
        let authorities = "'meridian account credentials'".to_owned();
        HandshakeSources { cert: cert.to_owned(), key: key.to_owned(), authorities }.reason(error)
    }
}

/// Checks the certificate of one client.
struct Verifier {
    roster: Arc<Roster>,
    /// The account that the client has asked for by its server name.
    account: Option<String>,
    needs_certificate: bool,
    outcome: Arc<Outcome>,
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.needs_certificate
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        let presented = std::iter::once(leaf).chain(others);
        let chain = presented.map(|der| der.clone().into_owned()).collect();
        let outcome = self.roster.judge(self.account.as_deref(), chain, tls::seconds(now));

        let answer = match outcome {
            Ok(_) => Ok(ClientCertVerified::assertion()),
            Err(_) => Err(CertificateError::ApplicationVerificationFailure.into()),
        };
        *self.outcome.lock() = Some(outcome);
        answer
    }

    tls::check_handshake_signatures!();
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").field("account", &self.account).finish_non_exhaustive()
    }
}
