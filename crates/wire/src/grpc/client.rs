//! The HTTP/2 and gRPC client, on hyper. Members call each other, a KMS plugin and a collector of
//! traces with it, and the subcommands call members.
//!
//! The caller connects, because sockets, TLS and retries differ from one use to the next, and hands
//! the stream to [`Channel::open`]. [`Channel::call`] then returns the [`Responses`] of a method.
//! Nothing here has a time-out or repeats a call: only the caller knows how long an answer may
//! take, and whether a request may be made twice.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Request, StatusCode, header};
use http_body::Body;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::task::AbortHandle;

use super::{ByteStream, Code, Decoder, Status};

/// Why a call has no response, or no further one.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The connection failed, the request could not be made, or a message is not of its type.
    #[error("{0}")]
    Transport(Box<dyn std::error::Error + Send + Sync>),
    /// The server answered with this HTTP status, but did not end the call as gRPC does.
    #[error("the response is not gRPC")]
    NotGrpc(StatusCode),
    /// The prefix of a message exceeds the caller's limit, or has a flag that was not agreed on.
    #[error("{}", .why.message)]
    Framing {
        /// The HTTP status of the response.
        http: StatusCode,
        /// What the [`Decoder`] says.
        why: Status,
    },
    /// The server ended the call with this status.
    #[error("{} (gRPC code {})", .0.message, .0.code as u8)]
    Failed(Status),
}

impl Error {
    fn transport(error: impl std::error::Error + Send + Sync + 'static) -> Self {
        Self::Transport(Box::new(error))
    }
}

/// The settings of a connection that stays open and carries much data.
#[derive(Clone, Copy, Debug)]
pub struct Tuning {
    /// The receive window, of each stream and of the connection.
    pub window: u32,
    /// A connection that has received nothing for this long is pinged.
    pub ping_interval: Duration,
    /// It is closed if the answer takes longer than this.
    pub ping_timeout: Duration,
}

/// An HTTP/2 connection whose requests have bodies of type `B`. A task on the runtime that opened
/// it does its I/O. Clones share the connection.
#[derive(Clone, Debug)]
pub struct Channel<B = Full<Bytes>> {
    sender: SendRequest<B>,
    origin: String,
    task: AbortHandle,
}

impl Channel {
    /// Opens a channel with hyper's default settings, for calls that send one message. `origin` is
    /// the scheme and authority of its requests, such as `http://localhost`.
    ///
    /// The future is boxed so that hyper's handshake is compiled here, and not for every caller.
    pub fn open(
        stream: Box<dyn ByteStream>,
        origin: String,
    ) -> Pin<Box<dyn Future<Output = Result<Self, Error>> + Send>> {
        Box::pin(Self::handshake(Builder::new(TokioExecutor::new()), stream, origin))
    }

    /// Makes one plain HTTP request and closes the connection, also if the future is dropped.
    /// Returns the body, or `None` if the status is not one of success.
    pub async fn get(
        mut self,
        path: &str,
        headers: &[(&str, &str)],
        max_bytes: usize,
    ) -> Result<Option<Bytes>, Error> {
        let _task = AbortOnDrop(self.task.clone());
        let request = Request::get(format!("{}{path}", self.origin));
        let (head, body) = self.send(request, headers, Full::default()).await?.into_parts();
        if !head.status.is_success() {
            return Ok(None);
        }

        let body = Limited::new(body, max_bytes).collect().await.map_err(Error::Transport)?;
        Ok(Some(body.to_bytes()))
    }
}

impl<B> Channel<B>
where
    B: Body<Data = Bytes> + Send + Unpin + 'static,
    B::Error: std::error::Error + Send + Sync + 'static,
{
    /// As [`Channel::open`], for a long call whose request is a stream.
    pub async fn open_tuned(
        stream: Box<dyn ByteStream>,
        origin: String,
        tuning: Tuning,
    ) -> Result<Self, Error> {
        let mut builder = Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .initial_stream_window_size(tuning.window)
            .initial_connection_window_size(tuning.window)
            .keep_alive_interval(tuning.ping_interval)
            .keep_alive_timeout(tuning.ping_timeout)
            .keep_alive_while_idle(true);
        Self::handshake(builder, stream, origin).await
    }

    async fn handshake(
        builder: Builder<TokioExecutor>,
        stream: Box<dyn ByteStream>,
        origin: String,
    ) -> Result<Self, Error> {
        let opened = builder.handshake(TokioIo::new(stream)).await;
        let (sender, connection) = opened.map_err(Error::transport)?;

        // The task's result is not needed: a broken connection also fails its requests.
        let task = tokio::spawn(async move { drop(connection.await) }).abort_handle();
        Ok(Self { sender, origin, task })
    }

    /// True if the connection has ended, so that a call would fail.
    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Calls the method at `path`, and returns once the headers of the response are there.
    /// `messages` must be [framed](super::frame). A response message may have `max_message` bytes.
    pub async fn call(
        &mut self,
        path: &str,
        metadata: &[(&str, &str)],
        messages: B,
        max_message: usize,
    ) -> Result<Responses, Error> {
        let request = Request::post(format!("{}{path}", self.origin))
            .header(header::CONTENT_TYPE, "application/grpc")
            .header(header::TE, "trailers");
        let (head, body) = self.send(request, metadata, messages).await?.into_parts();
        Ok(Responses {
            http: head.status,
            status: Status::read_from(&head.headers),
            body,
            decoder: Decoder::new(max_message, false),
        })
    }

    async fn send(
        &mut self,
        mut request: http::request::Builder,
        headers: &[(&str, &str)],
        body: B,
    ) -> Result<http::Response<Incoming>, Error> {
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(body).map_err(Error::transport)?;
        self.sender.send_request(request).await.map_err(Error::transport)
    }
}

struct AbortOnDrop(AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The response messages of one call, and its status.
///
/// Most callers use [`Self::next`] or [`Self::single`]. One that times or counts the bytes as they
/// arrive alternates between [`Self::buffered`] and [`Self::receive`].
#[derive(Debug)]
pub struct Responses {
    http: StatusCode,
    /// From the headers, until trailers arrive: a call without messages may have no trailers.
    status: Option<Status>,
    body: Incoming,
    decoder: Decoder,
}

impl Responses {
    /// Fails if the headers already show that the call has failed, without reading the body.
    pub fn check_headers(&self) -> Result<(), Error> {
        if !self.http.is_success() {
            return Err(Error::NotGrpc(self.http));
        }
        match &self.status {
            Some(status) if status.code != Code::Ok => Err(Error::Failed(status.clone())),
            _ => Ok(()),
        }
    }

    /// The response of a unary call.
    pub async fn single<M: prost::Message + Default>(mut self) -> Result<M, Error> {
        let message = self.next().await?;
        // The status follows the message, and may still say that the call has failed.
        self.next::<M>().await?;
        Ok(message.unwrap_or_default())
    }

    /// The next message, or `None` after the last one of a call that has succeeded.
    pub async fn next<M: prost::Message + Default>(&mut self) -> Result<Option<M>, Error> {
        loop {
            if let Some(message) = self.buffered()? {
                return M::decode(message).map(Some).map_err(Error::transport);
            }
            if self.receive().await?.is_none() {
                return Ok(None);
            }
        }
    }

    /// The next encoded message, if all of it has arrived.
    #[inline]
    pub fn buffered(&mut self) -> Result<Option<Bytes>, Error> {
        self.decoder.message().map_err(|why| Error::Framing { http: self.http, why })
    }

    /// Waits for more of the response, and returns the number of bytes, or `None` once the call has
    /// succeeded. Call it only after [`Self::buffered`] returned `None`.
    pub async fn receive(&mut self) -> Result<Option<usize>, Error> {
        if let Some(frame) = self.body.frame().await {
            match frame.map_err(Error::transport)?.into_data() {
                // This is the error page of another kind of server, not messages.
                Ok(_) if !self.http.is_success() => return Err(Error::NotGrpc(self.http)),
                Ok(data) => {
                    let length = data.len();
                    self.decoder.push(data);
                    return Ok(Some(length));
                }
                Err(frame) => {
                    let trailers: HeaderMap = frame.into_trailers().unwrap_or_default();
                    self.status = Status::read_from(&trailers).or(self.status.take());
                }
            }
        }

        // Nothing follows the trailers.
        match &self.status {
            Some(status) if status.code != Code::Ok => Err(Error::Failed(status.clone())),
            Some(_) if self.decoder.is_empty() => Ok(None),
            // There is no status, or the last message was cut off.
            _ => Err(Error::NotGrpc(self.http)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use hyper::service::service_fn;

    use super::*;
    use crate::grpc::frame;

    /// Calls a server that answers with this HTTP status, body and trailers.
    async fn call(http: u16, body: Bytes, status: Option<Status>) -> Result<String, Error> {
        let respond = service_fn(move |_| {
            let trailers = status.as_ref().map(|status| Ok(status.trailers()));
            let body = Full::new(body.clone()).with_trailers(ready(trailers));
            ready(Ok::<_, !>(http::Response::builder().status(http).body(body).unwrap()))
        });
        let (near, far) = tokio::io::duplex(1 << 16);
        let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
        tokio::spawn(server.serve_connection(TokioIo::new(far), respond));

        let mut channel = Channel::open(Box::new(near), "http://localhost".to_owned()).await?;
        channel.call("/a.B/C", &[], Full::new(frame(&())), 100).await?.single().await
    }

    fn message(length: usize) -> Bytes {
        frame(&"a".repeat(length))
    }

    #[tokio::test]
    async fn the_status_after_a_message_decides() {
        assert_eq!(call(200, message(2), Some(Status::OK)).await.unwrap(), "aa");

        let failed = call(200, message(2), Some(Status::fixed(Code::Aborted, "50%"))).await;
        assert_eq!(failed.unwrap_err().to_string(), "50% (gRPC code 10)");
    }

    #[tokio::test]
    async fn an_incomplete_or_foreign_response_is_no_success() {
        for (http, body, status) in [
            (200, message(2), None),
            (200, message(2).slice(..6), Some(Status::OK)),
            (404, Bytes::from("not found"), None),
        ] {
            let result = call(http, body, status).await;
            assert!(matches!(result, Err(Error::NotGrpc(code)) if code == http), "{result:?}");
        }
    }

    #[tokio::test]
    async fn a_message_above_the_limit_is_refused() {
        let result = call(200, message(100), Some(Status::OK)).await;
        assert!(matches!(result, Err(Error::Framing { .. })), "{result:?}");
    }
}
