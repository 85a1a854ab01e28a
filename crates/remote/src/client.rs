//! Connects to a member as etcdctl does, logs in, and makes unary and server-streaming calls.

use std::future::pending;
use std::time::Duration;

use config::Url;
use futures::{StreamExt, stream};
use http_body::Frame;
use http_body_util::{Full, StreamBody};
use prost::Message;
use tokio::time::{sleep, timeout};
use wire::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};
use wire::grpc::{Code, client, frame};

use super::dial::{Dialer, Limits, Protocol, TlsFilesError, authority};
use super::failure::{Failure, Port};
use super::identify::identify;
use super::settings::{Login, Remote};

/// The dashboard has the largest responses.
const MAX_RESPONSE_BYTES: usize = wire::dashboard::MAX_RESPONSE_BYTES;
/// The limit of gRPC's clients in Go.
const MAX_BULK_BYTES: usize = i32::MAX as usize;
/// etcd closes a connection that pings more often than every five seconds.
const LONG_CALL: client::Tuning = client::Tuning {
    window: 8 << 20,
    ping_interval: Duration::from_secs(15),
    ping_timeout: Duration::from_secs(20),
};
/// A server that has said nothing for this long counts as silent, unless `--dial-timeout` is longer
/// or `--command-timeout` shorter.
const SILENCE: Duration = Duration::from_secs(5);
/// A member that has not answered after this long is asked over HTTP for the reason.
const HESITATION: Duration = Duration::from_millis(250);

/// The connection settings for all endpoints.
pub struct Client<'a> {
    remote: &'a Remote,
    /// Opens the connections, also for requests of plain HTTP.
    pub dialer: Dialer<'a>,
    is_importer: bool,
}

impl<'a> Client<'a> {
    /// Fails if an endpoint has TLS and the certificates cannot be read.
    pub fn new(remote: &'a Remote) -> Result<Self, TlsFilesError> {
        let answer = SILENCE.max(remote.dial_timeout).min(remote.command_timeout);
        let limits = Limits { connect: remote.dial_timeout, answer };
        let dialer = Dialer::new(&remote.tls, limits, &remote.endpoints)?;
        Ok(Self { remote, dialer, is_importer: false })
    }

    /// The same for an importer. A store that is being imported answers its logins and reads, and
    /// it takes responses of any size that a list can have.
    #[must_use]
    pub fn for_importer(self) -> Self {
        Self { is_importer: true, ..self }
    }

    /// Connects, makes sure that the client API is served there, and authenticates.
    pub async fn open(&self, url: &Url) -> Result<Channel, Failure> {
        let greeted = tokio::select! {
            greeted = self.greet(url) => greeted,
            failure = self.reason_for_silence(url) => return Err(failure),
        };
        let mut channel = match greeted {
            Ok(channel) => channel,
            Err(Failure::Transport(_) | Failure::Closed) => {
                return Err(identify(&self.dialer, url).await);
            }
            Err(failure) => return Err(failure),
        };

        if let Some(login) = &self.remote.login {
            let limit = self.remote.command_timeout;
            match timeout(limit, channel.authenticate(login)).await {
                Ok(Err(Failure::Status(Code::Unavailable | Code::DeadlineExceeded, why))) => {
                    return Err(Failure::NoLogin(why));
                }
                Ok(authenticated) => authenticated?,
                Err(_) => return Err(Failure::NoLogin(format!("no answer within {limit:?}"))),
            }
        }
        Ok(channel)
    }

    /// Makes a call that stays open for long, on a connection of its own with the user of
    /// `channel`. The request is not ended, because kine ends a watch with it. A server that stops
    /// answering is noticed by pings.
    pub async fn open_stream(
        &self,
        url: &Url,
        channel: &Channel,
        method: &str,
        message: &impl Message,
    ) -> Result<Responses, Failure> {
        let stream = self.dialer.connect(url, Protocol::Grpc).await?;
        let mut connection = client::Channel::open_tuned(stream, origin(url), LONG_CALL).await?;

        let first = Ok::<_, !>(Frame::data(frame(message)));
        let request = StreamBody::new(stream::iter([first]).chain(stream::pending()));
        let path = format!("/{method}");
        let metadata = channel.metadata();
        Ok(Responses(connection.call(&path, &metadata, request, MAX_BULK_BYTES).await?))
    }

    /// Connects and makes a call that needs neither a user nor a leader. HTTP/2's handshake does
    /// not wait for the server, so only an answer shows that there is one.
    async fn greet(&self, url: &Url) -> Result<Channel, Failure> {
        let stream = self.dialer.connect(url, Protocol::Grpc).await?;
        let connection = client::Channel::open(stream, origin(url)).await?;
        let mut channel = Channel { connection, token: None, is_importer: self.is_importer };

        let limit = self.dialer.limits.answer;
        let answer = timeout(limit, channel.unary::<()>("grpc.health.v1.Health/Check", &())).await;
        match answer.map_err(|_| Failure::Silent(limit))? {
            // A peer port speaks gRPC too, but so does a proxy that lacks this one service.
            Err(Failure::Status(Code::Unimplemented, _)) => {
                match identify(&self.dialer, url).await {
                    failure @ Failure::WrongPort(Port::Peers) => Err(failure),
                    _ => Ok(channel),
                }
            }
            Ok(()) | Err(Failure::Status(..)) => Ok(channel),
            Err(failure) => Err(failure),
        }
    }

    /// Completes only if it is certain that the greeting will get no answer. A member that is
    /// starting leaves gRPC connections waiting, and so does the peer port of etcd.
    async fn reason_for_silence(&self, url: &Url) -> Failure {
        sleep(HESITATION).await;
        match identify(&self.dialer, url).await {
            failure @ (Failure::Starting(_) | Failure::WrongPort(Port::Peers)) => failure,
            _ => pending().await,
        }
    }
}

fn origin(url: &Url) -> String {
    let scheme = if url.scheme().is_secure() { "https" } else { "http" };
    format!("{scheme}://{}", authority(url))
}

/// A connection to one member, with the token that its calls carry. Clones share it.
#[derive(Clone)]
pub struct Channel {
    connection: client::Channel,
    token: Option<String>,
    is_importer: bool,
}

impl Channel {
    fn metadata(&self) -> Vec<(&str, &str)> {
        let mut metadata = vec![("user-agent", "meridian")];
        if let Some(token) = &self.token {
            metadata.push(("token", token));
        }
        if self.is_importer {
            metadata.push((wire::import::IMPORTER, "true"));
        }
        metadata
    }

    async fn authenticate(&mut self, login: &Login) -> Result<(), Failure> {
        self.token = match login {
            Login::Token(token) => Some(token.clone()),
            Login::Password { name, password } => {
                let request =
                    AuthenticateRequest { name: name.clone(), password: password.clone() };
                match self.unary("etcdserverpb.Auth/Authenticate", &request).await {
                    Ok(AuthenticateResponse { token, .. }) => Some(token),
                    // Authentication is not enabled.
                    Err(Failure::Status(Code::FailedPrecondition, _)) => None,
                    Err(failure) => return Err(failure),
                }
            }
        };
        Ok(())
    }

    /// Calls `method`, as in `etcdserverpb.KV/Range`, and returns its one response.
    pub async fn unary<R: Message + Default>(
        &mut self,
        method: &str,
        message: &impl Message,
    ) -> Result<R, Failure> {
        Ok(self.stream(method, message).await?.0.single().await?)
    }

    /// Calls a `method` that has any number of responses.
    pub async fn stream(
        &mut self,
        method: &str,
        message: &impl Message,
    ) -> Result<Responses, Failure> {
        let path = format!("/{method}");
        let request = Full::new(frame(message));
        let limit = if self.is_importer { MAX_BULK_BYTES } else { MAX_RESPONSE_BYTES };
        let mut connection = self.connection.clone();
        Ok(Responses(connection.call(&path, &self.metadata(), request, limit).await?))
    }
}

/// The response messages of one call.
pub struct Responses(client::Responses);

impl Responses {
    /// `None` after the last message of a call that has succeeded.
    pub async fn next<R: Message + Default>(&mut self) -> Result<Option<R>, Failure> {
        Ok(self.0.next().await?)
    }
}
