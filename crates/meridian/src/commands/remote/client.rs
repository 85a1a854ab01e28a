//! A gRPC client for unary and server-streaming calls.

use std::error::Error;
use std::fmt;
use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};
use http::HeaderMap;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use percent_encoding::percent_decode;
use prost::Message;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::arguments::{Login, Remote};
use config::Url;
use wire::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};
use wire::grpc::{Code, PREFIX, frame};

const MAX_RESPONSE_BYTES: usize = 4 << 20;

/// The reason why a call has no response.
pub(in crate::commands) enum Failure {
    Transport(String),
    /// The server's certificate was rejected.
    Certificate(String),
    Status(Code, String),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Transport(why) | Self::Certificate(why) | Self::Status(_, why)) = self;
        f.write_str(why)
    }
}

/// The connection settings for all endpoints.
pub(in crate::commands) struct Client<'a> {
    remote: &'a Remote,
    /// An error, such as a missing system CA bundle, matters only to endpoints with TLS.
    tls: Result<Arc<ClientConfig>, String>,
}

impl<'a> Client<'a> {
    pub(in crate::commands) fn new(remote: &'a Remote) -> Result<Self, String> {
        let tls = remote.tls.config(["--cacert", "--cert", "--key"]).map(|mut config| {
            config.alpn_protocols = vec![b"h2".to_vec()];
            Arc::new(config)
        });
        match tls {
            Err(why) if remote.endpoints.iter().any(|url| url.scheme().is_secure()) => Err(why),
            tls => Ok(Self { remote, tls }),
        }
    }

    /// Connects and authenticates.
    pub(in crate::commands) async fn open(&self, url: &Url) -> Result<Channel, Failure> {
        let Remote { dial_timeout, command_timeout, login, .. } = self.remote;
        let late = |flag, limit| Failure::Transport(format!("no response within {flag}={limit:?}"));
        let sender = timeout(*dial_timeout, self.connect(url)).await;
        let sender = sender.map_err(|_| late("--dial-timeout", dial_timeout))??;

        let scheme = if url.scheme().is_secure() { "https" } else { "http" };
        let authority = if url.is_tcp() { url.authority() } else { "localhost" };
        let origin = format!("{scheme}://{authority}");
        let mut channel = Channel { sender, origin, token: None };
        if let Some(login) = login {
            let authenticated = timeout(*command_timeout, channel.authenticate(login)).await;
            authenticated.map_err(|_| late("--command-timeout", command_timeout))??;
        }
        Ok(channel)
    }

    async fn connect(&self, url: &Url) -> Result<SendRequest<Full<Bytes>>, Failure> {
        let (mut stream, host): (Box<dyn Stream>, _) = if url.is_tcp() {
            let stream = TcpStream::connect((url.host(), url.port())).await;
            (Box::new(stream.map_err(transport)?), url.host())
        } else {
            (Box::new(UnixStream::connect(url.host()).await.map_err(transport)?), "localhost")
        };
        if url.scheme().is_secure() {
            let connector = TlsConnector::from(self.tls.clone().map_err(Failure::Transport)?);
            let name = ServerName::try_from(host.to_owned()).map_err(transport)?;
            stream = Box::new(connector.connect(name, stream).await.map_err(handshake_failure)?);
        }
        let opened = handshake(TokioExecutor::new(), TokioIo::new(stream)).await;
        let (sender, connection) = opened.map_err(transport)?;
        tokio::spawn(connection);
        Ok(sender)
    }
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// An HTTP/2 connection for gRPC calls.
pub(in crate::commands) struct Channel {
    sender: SendRequest<Full<Bytes>>,
    origin: String,
    token: Option<String>,
}

impl Channel {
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

    pub(in crate::commands) async fn unary<R: Message + Default>(
        &mut self,
        method: &str,
        message: &impl Message,
    ) -> Result<R, Failure> {
        let mut responses = self.stream(method, message).await?;
        let response = responses.next().await?;
        // The status follows the message.
        responses.next::<R>().await?;
        Ok(response.unwrap_or_default())
    }

    pub(in crate::commands) async fn stream(
        &mut self,
        method: &str,
        message: &impl Message,
    ) -> Result<Responses, Failure> {
        let mut request = http::Request::post(format!("{}/{method}", self.origin))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .header("user-agent", "meridian");
        if let Some(token) = &self.token {
            request = request.header("token", token);
        }
        let request = request.body(Full::new(frame(message))).map_err(transport)?;
        let (head, body) = self.sender.send_request(request).await.map_err(transport)?.into_parts();
        Ok(Responses {
            http_status: head.status,
            trailers: head.headers,
            body,
            buffer: BytesMut::new(),
        })
    }
}

/// The response messages of one call.
pub(in crate::commands) struct Responses {
    http_status: http::StatusCode,
    /// The headers, until trailers arrive: a call without messages has its status there.
    trailers: HeaderMap,
    body: Incoming,
    buffer: BytesMut,
}

impl Responses {
    /// `None` after the last message of a call that has succeeded.
    pub(in crate::commands) async fn next<R: Message + Default>(
        &mut self,
    ) -> Result<Option<R>, Failure> {
        loop {
            if let Some([_, length @ ..]) = self.buffer.first_chunk::<PREFIX>() {
                let length = u32::from_be_bytes(*length) as usize;
                if length > MAX_RESPONSE_BYTES || !self.http_status.is_success() {
                    return Err(self.not_grpc());
                }
                if self.buffer.len() >= PREFIX + length {
                    self.buffer.advance(PREFIX);
                    return R::decode(self.buffer.split_to(length)).map(Some).map_err(transport);
                }
            }

            let Some(frame) = self.body.frame().await else { return self.status().map(|()| None) };
            match frame.map_err(transport)?.into_data() {
                Ok(data) => self.buffer.extend_from_slice(&data),
                Err(frame) => self.trailers = frame.into_trailers().unwrap_or_default(),
            }
        }
    }

    fn status(&self) -> Result<(), Failure> {
        let number =
            self.trailers.get("grpc-status").and_then(|code| code.to_str().ok()?.parse().ok());
        match number.and_then(|number: usize| Code::ALL.get(number)) {
            Some(Code::Ok) => Ok(()),
            Some(code) => {
                let text =
                    self.trailers.get("grpc-message").map_or(&[][..], |text| text.as_bytes());
                Err(Failure::Status(*code, percent_decode(text).decode_utf8_lossy().into_owned()))
            }
            None => Err(self.not_grpc()),
        }
    }

    fn not_grpc(&self) -> Failure {
        Failure::Transport(format!("the response is not gRPC ({})", self.http_status))
    }
}

fn handshake_failure(error: std::io::Error) -> Failure {
    match tls::verify_error(&error) {
        Some(refusal) => Failure::Certificate(refusal.to_string()),
        None => transport(error),
    }
}

/// Keeps the innermost cause, which is the most specific.
fn transport(error: impl Error) -> Failure {
    let cause = std::iter::successors(error.source(), |cause| (*cause).source()).last();
    Failure::Transport(cause.map_or_else(|| error.to_string(), ToString::to_string))
}
