//! Links: the connections between hosts.
//!
//! A link begins with one request and its answer, each a length of four bytes and JSON. If the
//! request is accepted, the rest of the stream belongs to its purpose. The transport has
//! authenticated the other end as a host of this service, so what it says is believed.
//!
//! A host on a copy of the catalogue has that certificate too. So a request also names the
//! processes at both ends, and is accepted only if the catalogue of the called host lists both.
//! The id of a process is random, and only its own catalogue has got it since the copy was made.
//! A host of an earlier release checks nothing, so it is called only once its member of the
//! catalogue has been in touch with this host's.
//!
//! If only the way between two hosts is lost, their links take a *bypass*: a link to a third host,
//! which connects it to the callee. The request for the callee then goes through that.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use account::{AccountId, Host, Presence, placement};
use config::Url;
use futures::FutureExt;
use futures::future::BoxFuture;
use grpc::{ByteStream, Peer};
use peers::Network;
use security::ClientCertificate;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use super::watched::Watched;
use crate::catalogue::Catalogue;
use crate::detector::Health;

/// The time for a connection and its handshake, besides the round trips of TCP and TLS.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);
const CONNECT_ROUND_TRIPS: u32 = 2;
/// The time on top of that for a host that answers its probes. It is busy, and a handshake that is
/// given up and begun again would only make it more so.
const BUSY_TIMEOUT: Duration = Duration::from_secs(8);
/// The round trips until a request is answered.
pub(crate) const ROUND_TRIPS: u32 = CONNECT_ROUND_TRIPS + 1;
/// The time in which the request must arrive on a new link.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest request or answer. A certificate's subject is the only part without a fixed size.
const MAX_MESSAGE: u32 = 256 << 10;
/// The time in which a catalogue that has just started hears of its other members.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(3);

/// A connection to another host or from a client, after any TLS.
pub(crate) type Stream = Box<dyn ByteStream>;

/// The first message on a link.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    /// The host that is meant, because another may have its address by now.
    pub(crate) to: Option<String>,
    pub(crate) purpose: Purpose,
    /// `None` from an earlier release, and for a peer connection of the catalogue, which has such a
    /// check of its own.
    #[serde(default)]
    pub(crate) processes: Option<Processes>,
}

/// The processes at the two ends of a link, as the caller's catalogue lists them.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Processes {
    pub(crate) caller: u64,
    pub(crate) callee: u64,
}

/// What a link is for.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Purpose {
    /// Every byte is answered with how the host is.
    Probe,
    /// A peer connection of the catalogue.
    CataloguePeer,
    /// A peer connection of an account. It loads nothing.
    AccountPeer(AccountId),
    /// A client's connection, which has entered the service at the host `entrance`.
    Client { account: AccountId, entrance: Entrance, client: Client },
    /// Accepted once the account serves on the other host.
    Load(AccountId),
    /// The caller asks the account's first host for a seat as a warm follower. Accepted once the
    /// account serves there. From level 8 on.
    Follow(AccountId),
    /// Accepted once the other host has no member of the account.
    AwaitUnloaded(AccountId),
    /// Accepted once the other host's connections heed this revision of the catalogue.
    AwaitEnforced(i64),
    /// HTTP to the admin API.
    Admin,
    /// Accepted once it is connected to the host `to`. It counts against the account if a client's
    /// connection is to go through it.
    Bypass { to: String, account: Option<AccountId> },
}

impl Purpose {
    /// The account whose client has caused the link.
    pub(crate) const fn client_of(&self) -> Option<AccountId> {
        match self {
            Self::Client { account, .. } => Some(*account),
            Self::Bypass { account, .. } => *account,
            _ => None,
        }
    }
}

/// The process of a host that forwards a client's connection.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Entrance {
    pub(crate) name: String,
    pub(crate) process: u64,
    /// The account has a copy in that host's region, and it is refused by it or cannot reach it.
    #[serde(default)]
    pub(crate) is_stranded: bool,
}

/// The second message.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Answer {
    Accepted,
    Refused(String),
}

/// A [`Peer`] on its way to another host.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Client {
    address: Option<SocketAddr>,
    certificate: Option<Certificate>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Certificate {
    common_name: Arc<str>,
    subject: String,
    serial: String,
    not_before: i64,
    not_after: i64,
}

impl From<&Peer> for Client {
    fn from(peer: &Peer) -> Self {
        let certificate = peer.certificate.as_deref().map(|certificate| Certificate {
            common_name: Arc::clone(&certificate.common_name),
            subject: certificate.subject.clone(),
            serial: certificate.serial.clone(),
            not_before: certificate.not_before,
            not_after: certificate.not_after,
        });
        Self { address: peer.address, certificate }
    }
}

impl From<Client> for Peer {
    fn from(client: Client) -> Self {
        let certificate = client.certificate.map(|certificate| {
            let Certificate { common_name, subject, serial, not_before, not_after } = certificate;
            Arc::new(ClientCertificate { common_name, subject, serial, not_before, not_after })
        });
        Self { address: client.address, certificate, login: None }
    }
}

/// Why a link was not opened.
#[derive(Debug)]
pub(crate) enum LinkError {
    /// No host has answered.
    Unreachable(io::Error),
    /// A host has answered, with this reason.
    Refused(String),
}

impl fmt::Display for LinkError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreachable(error) => error.fmt(f),
            Self::Refused(why) => f.write_str(why),
        }
    }
}

impl From<LinkError> for io::Error {
    fn from(error: LinkError) -> Self {
        match error {
            LinkError::Unreachable(error) => error,
            LinkError::Refused(why) => Self::new(io::ErrorKind::ConnectionRefused, why),
        }
    }
}

/// What a host needs to open links.
#[derive(Clone)]
pub(crate) struct Links {
    pub(crate) network: Arc<dyn Network>,
    pub(crate) catalogue: Arc<Catalogue>,
    pub(crate) health: Arc<Health>,
    /// The id of this host's process.
    pub(crate) process: u64,
}

impl Links {
    /// Opens a link to `host`, by the way that the probes have found. The answer takes as long as
    /// the purpose needs, so the caller limits it.
    pub(crate) async fn open(&self, host: &Host, purpose: Purpose) -> Result<Stream, LinkError> {
        self.dial(host, &self.request_to(host, purpose).await?).await
    }

    /// As [`Links::open`], through the host `bypass` or directly.
    pub(crate) async fn open_by(
        &self,
        bypass: Option<&Host>,
        host: &Host,
        purpose: Purpose,
    ) -> Result<Stream, LinkError> {
        self.dial_by(bypass, host, &self.request_to(host, purpose).await?).await
    }

    /// A connection to `host`, on which no request has been sent.
    pub(crate) async fn connect(&self, host: &Host) -> Result<Stream, LinkError> {
        let url = Url::parse(&host.peer_url).map_err(|it| LinkError::Refused(it.to_string()))?;
        let give_up = async {
            sleep(connect_limit(self.health.round_trip(host))).await;
            if !self.health.is_lost(host) {
                drop(timeout(BUSY_TIMEOUT, self.health.loss(host)).await);
            }
        };
        self.connect_until(url.host(), url.port(), give_up).await
    }

    async fn connect_until(
        &self,
        address: &str,
        port: u16,
        give_up: impl Future<Output = ()>,
    ) -> Result<Stream, LinkError> {
        tokio::select! {
            biased;
            stream = self.network.connect(address, port) => stream.map_err(LinkError::Unreachable),
            () = give_up => Err(LinkError::Unreachable(io::ErrorKind::TimedOut.into())),
        }
    }

    async fn request_to(&self, host: &Host, purpose: Purpose) -> Result<Request, LinkError> {
        if timeout(CONTACT_TIMEOUT, self.catalogue.until_safe_to_call(&host.name)).await.is_err() {
            let why = "it is below level 6, and has not shown that it uses the same catalogue";
            return Err(LinkError::Refused(why.to_owned()));
        }
        let processes = Some(Processes { caller: self.process, callee: host.process });
        Ok(Request { to: Some(host.name.clone()), purpose, processes })
    }

    /// Begins again whenever the way changes, because the last one may never answer.
    async fn dial(&self, host: &Host, request: &Request) -> Result<Stream, LinkError> {
        loop {
            let bypass = self.health.bypass(host);
            tokio::select! {
                biased;
                link = self.dial_by(bypass.as_deref(), host, request) => return link,
                () = self.health.way_changed(host) => {}
            }
        }
    }

    async fn dial_by(
        &self,
        bypass: Option<&Host>,
        host: &Host,
        request: &Request,
    ) -> Result<Stream, LinkError> {
        let Some(bypass) = bypass else { return ask(self.connect(host).await?, request).await };

        let through = async {
            let purpose =
                Purpose::Bypass { to: host.name.clone(), account: request.purpose.client_of() };
            let request = self.request_to(bypass, purpose).await?;
            ask(self.connect(bypass).await?, &request).await
        };
        // Its refusal must not pass for that of `host`, which would mean that it has ended.
        let stream = Box::pin(through).await.map_err(|error| {
            LinkError::Unreachable(io::Error::other(format!("through {}: {error}", bypass.name)))
        })?;
        ask(stream, request).await
    }
}

fn connect_limit(round_trip: Duration) -> Duration {
    CONNECT_TIMEOUT + CONNECT_ROUND_TRIPS * round_trip
}

/// Sends the request, and waits for the answer.
async fn ask(mut stream: Stream, request: &Request) -> Result<Stream, LinkError> {
    send(&mut stream, request).await.map_err(LinkError::Unreachable)?;
    match receive(&mut stream).await.map_err(LinkError::Unreachable)? {
        Answer::Accepted => Ok(stream),
        Answer::Refused(why) => Err(LinkError::Refused(why)),
    }
}

/// Reads the request of a link that another host has opened.
pub(crate) async fn request(stream: &mut Stream) -> io::Result<Request> {
    timeout(REQUEST_TIMEOUT, receive(stream)).await?
}

pub(crate) async fn send(stream: &mut Stream, message: &impl Serialize) -> io::Result<()> {
    let json = serde_json::to_vec(message)?;
    let length = u32::try_from(json.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes()[..], &json].concat()).await?;
    stream.flush().await
}

/// Reads no byte beyond the message, because those belong to the link's purpose.
pub(crate) async fn receive<T: DeserializeOwned>(stream: &mut Stream) -> io::Result<T> {
    let length = stream.read_u32().await?;
    if length > MAX_MESSAGE {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "this is not a link of a host"));
    }
    let mut json = vec![0; length as usize];
    stream.read_exact(&mut json).await?;
    Ok(serde_json::from_slice(&json)?)
}

/// The network of one store's member: its peer connections are links.
#[derive(Clone)]
pub(crate) struct StoreNetwork {
    pub(crate) links: Links,
    /// `None` for the catalogue.
    pub(crate) account: Option<AccountId>,
}

impl StoreNetwork {
    async fn open(self, address: String, port: u16) -> io::Result<Stream> {
        let links = &self.links;
        let request = Request { to: None, purpose: Purpose::CataloguePeer, processes: None };
        let link = match (self.account, self.host_at(&address, port)) {
            (Some(account), Some(host)) if !self.has_failed(account, &host) => {
                let link = links.open(&host, Purpose::AccountPeer(account)).await?;
                return Ok(Box::new(Watched::new(link, Arc::clone(&links.health), host)));
            }
            // An account dials only hosts of the service. For one that is down it fails at once, so
            // that a member which takes over waits for no time-out.
            (Some(_), _) => Err(LinkError::Refused("its host is down".to_owned())),
            (None, Some(host)) => links.dial(&host, &request).await,
            // The catalogue's members must find each other whatever the catalogue says.
            (None, None) => {
                let give_up = sleep(connect_limit(links.health.own_extra_rtt()));
                ask(links.connect_until(&address, port, give_up).await?, &request).await
            }
        };
        Ok(link?)
    }

    /// True if the placement leaves `host` out for the account, as it would one that is down.
    fn has_failed(&self, id: AccountId, host: &Host) -> bool {
        let contents = self.links.catalogue.contents();
        contents
            .account_by_id(id)
            .is_some_and(|it| placement::is_excluded(&contents, it, &host.name))
    }

    /// The host that has this peer address and is not down.
    fn host_at(&self, address: &str, port: u16) -> Option<Arc<Host>> {
        let has_address = |host: &Host| {
            Url::parse(&host.peer_url).is_ok_and(|url| url.host() == address && url.port() == port)
        };
        let contents = self.links.catalogue.contents();
        let mut hosts = contents.hosts.values();
        hosts.find(|host| host.presence != Presence::Down && has_address(host)).cloned()
    }

    fn round_trip(&self, address: &str, port: u16) -> Duration {
        match self.host_at(address, port) {
            Some(host) => self.links.health.round_trip(&host),
            None => self.links.health.own_extra_rtt(),
        }
    }
}

impl Network for StoreNetwork {
    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        self.clone().open(host.to_owned(), port).boxed()
    }

    fn travel_time(&self, host: &str, port: u16) -> Duration {
        ROUND_TRIPS * self.round_trip(host, port)
    }
}

impl fmt::Debug for StoreNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreNetwork").field("account", &self.account).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hosts of different releases talk to each other, so this form stays.
    #[tokio::test]
    async fn a_request_has_a_fixed_form_and_leaves_the_rest_of_the_stream() {
        let json = br#"{"to":"h2","purpose":{"load":"00000000000000ff"}}"#;
        let (mut one, other) = tokio::io::duplex(1024);
        one.write_u32(json.len() as u32).await.unwrap();
        one.write_all(&[&json[..], b"!"].concat()).await.unwrap();

        let mut stream: Stream = Box::new(other);
        let Request { to, purpose, .. } = request(&mut stream).await.unwrap();
        assert_eq!(to.as_deref(), Some("h2"));
        assert!(matches!(purpose, Purpose::Load(AccountId(255))));
        assert_eq!(stream.read_u8().await.unwrap(), b'!');
    }

    #[tokio::test]
    async fn another_protocol_is_refused_before_its_length_is_believed() {
        let (mut one, other) = tokio::io::duplex(1024);
        one.write_all(b"PRI * HTTP/2.0").await.unwrap();

        let error = request(&mut (Box::new(other) as Stream)).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
}
