//! Serves one connection as HTTP/2 or HTTP/1, depending on its first bytes.

use std::convert::Infallible;
use std::fmt;
use std::future::Future;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};

use super::authority::Readable;
use super::body::ReplyBody;
use super::call::{Shared, answer};
use super::half_close::{HalfClose, HalfCloseStream};
use super::io::{JoiningStream, Rewound};
use super::pings::{OpenCalls, PingLimitedStream};
use super::{Peer, Service};

/// The start of the HTTP/2 preface. No HTTP/1 method is called PRI.
const PREFACE: &[u8] = b"PRI * HTTP/2.0";
/// Flow-control windows, in bytes: how much a client may send before it is read.
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 4 << 20;
/// Maximum unsent bytes per stream.
const SEND_BUFFER: usize = 256 << 10;
const MAX_HEADER_LIST: u32 = 64 << 10;
/// Maximum streams reset before they are accepted; guards against the rapid reset attack.
const MAX_PENDING_RESETS: usize = 256;

/// Limits of a connection.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The largest message, in bytes; a larger one is rejected before it is read.
    pub max_message: usize,
    /// Maximum open HTTP/2 streams.
    pub max_concurrent_streams: u32,
    /// Idle time before the server pings the client; `None` disables pings.
    pub keepalive_interval: Option<Duration>,
    /// Time limit for the acknowledgement of a ping.
    pub keepalive_timeout: Duration,
    /// Minimum interval between pings from a client with open calls; `None` disables the limit.
    pub pings_apart: Option<Duration>,
    /// Time limit for the first bytes of a connection, and for each HTTP/1 request header.
    pub first_bytes_within: Duration,
    /// Serve HTTP/1.
    pub http1: bool,
    /// Serve HTTP/2.
    pub http2: bool,
    /// Serve gRPC. If false, every request goes to the HTTP handler.
    pub grpc: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            max_message: 2 << 20,
            max_concurrent_streams: u32::MAX,
            keepalive_interval: Some(Duration::from_secs(2 * 3600)),
            keepalive_timeout: Duration::from_secs(20),
            pings_apart: Some(Duration::from_secs(5)),
            first_bytes_within: Duration::from_secs(60),
            http1: true,
            http2: true,
            grpc: true,
        }
    }
}

/// Handles requests that are not gRPC.
pub trait Web: Clone + Send + Sync + 'static {
    /// Handles one request. The future or response body is dropped when the client disconnects.
    fn answer(
        &self,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<ReplyBody>> + Send;

    /// Returns true if an HTTP/1 half-close cancels this request. Otherwise the response is still
    /// sent.
    fn gone_when_silent(&self, request: &Request<Incoming>) -> bool;
}

/// A response extension with the task that serves an upgraded HTTP/1 connection. The task is
/// dropped with the connection.
#[derive(Clone, Default)]
pub struct Afterwards(Arc<Mutex<Option<BoxFuture<'static, ()>>>>);

impl Afterwards {
    /// Wraps the task that serves the new protocol.
    #[must_use]
    pub fn new(other: BoxFuture<'static, ()>) -> Self {
        Self(Arc::new(Mutex::new(Some(other))))
    }

    fn put(&self, other: Self) {
        *self.0.lock() = other.take();
    }

    fn take(&self) -> Option<BoxFuture<'static, ()>> {
        self.0.lock().take()
    }
}

/// The reason a connection ended abnormally.
#[derive(Debug)]
pub enum Broken {
    /// The client started a TLS handshake on a plaintext listener.
    Tls,
    /// The listener does not serve the client's HTTP version.
    Version,
    /// The client sent nothing in time.
    Silent,
    /// An I/O or protocol error that needs no operator action.
    Other(Box<dyn std::error::Error + Send + Sync>),
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tls => f.write_str("TLS on a plaintext connection"),
            Self::Version => f.write_str("a version of HTTP that this listener does not serve"),
            Self::Silent => f.write_str("silent for too long"),
            Self::Other(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for Broken {}

impl From<hyper::Error> for Broken {
    fn from(error: hyper::Error) -> Self {
        Self::Other(error.into())
    }
}

/// Serves one connection until it closes. When `shutdown` completes, sends GOAWAY and finishes the
/// requests in progress. Dropping the future closes the connection at once.
///
/// # Errors
/// The connection ended abnormally.
pub async fn serve_connection<IO, S: Service, W: Web>(
    mut io: IO,
    peer: Peer,
    service: S,
    web: W,
    settings: Settings,
    shutdown: impl Future<Output = ()>,
) -> Result<(), Broken>
where
    IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let mut shutdown = pin!(shutdown);
    let first = tokio::select! {
        first = tokio::time::timeout(settings.first_bytes_within, first_bytes(&mut io)) => {
            first.map_err(|_| Broken::Silent)?.map_err(|error| Broken::Other(error.into()))?
        }
        () = &mut shutdown => return Ok(()),
    };
    let is_http2 = first.starts_with(PREFACE);
    match first.first() {
        None => return Ok(()),
        Some(_) if looks_like_tls(&first) => return Err(Broken::Tls),
        Some(_) if is_http2 && !settings.http2 => return Err(Broken::Version),
        Some(_) if !is_http2 && !settings.http1 => return Err(Broken::Version),
        Some(_) => {}
    }
    let half_close = HalfClose::default();
    let calls = OpenCalls::default();
    let pings_apart = settings.pings_apart.filter(|_| is_http2);
    let readable = Readable::new(Rewound::new(first, io), is_http2);
    let limited = PingLimitedStream::new(readable, pings_apart, calls.clone());
    let io = HalfCloseStream::new(limited, half_close.clone());
    let io = TokioIo::new(JoiningStream::new(io));
    let shared = Arc::new(Shared { service, web, settings, peer, calls });
    if is_http2 {
        let connection = http2_builder(&settings).serve_connection(
            io,
            service_fn(move |request| Box::pin(infallible(answer(Arc::clone(&shared), request)))),
        );
        let mut connection = pin!(connection);
        tokio::select! {
            ended = connection.as_mut() => return Ok(ended?),
            () = shutdown => connection.as_mut().graceful_shutdown(),
        }
        return Ok(connection.await?);
    }
    let afterwards = Afterwards::default();
    let next = afterwards.clone();
    let service = service_fn(move |request| {
        infallible(page(Arc::clone(&shared), request, half_close.clone(), next.clone()))
    });
    let connection = http1_builder(&settings).serve_connection(io, service).with_upgrades();
    let mut connection = pin!(connection);
    tokio::select! {
        ended = connection.as_mut() => ended?,
        () = &mut shutdown => {
            connection.as_mut().graceful_shutdown();
            return Ok(connection.await?);
        }
    }
    if let Some(other) = afterwards.take() {
        tokio::select! {
            () = other => {}
            () = shutdown => {}
        }
    }
    Ok(())
}

/// Returns true if the bytes start a handshake record of SSL 3 or any TLS version.
pub(crate) fn looks_like_tls(first: &[u8]) -> bool {
    first.first() == Some(&0x16) && first.get(1).is_none_or(|major| *major == 3)
}

async fn page<S: Service, W: Web>(
    shared: Arc<Shared<S, W>>,
    request: Request<Incoming>,
    half_close: HalfClose,
    next: Afterwards,
) -> Response<ReplyBody> {
    half_close.ignore(!shared.web.gone_when_silent(&request));
    let mut response = shared.web.answer(request).await;
    half_close.ignore(false);
    if let Some(afterwards) = response.extensions_mut().remove::<Afterwards>() {
        next.put(afterwards);
    }
    response
}

async fn infallible<T>(future: impl Future<Output = T>) -> Result<T, Infallible> {
    Ok(future.await)
}

fn http2_builder(settings: &Settings) -> http2::Builder<TokioExecutor> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .auto_date_header(false)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_send_buf_size(SEND_BUFFER)
        .max_header_list_size(MAX_HEADER_LIST)
        .max_concurrent_streams(settings.max_concurrent_streams)
        .max_pending_accept_reset_streams(MAX_PENDING_RESETS)
        .keep_alive_interval(settings.keepalive_interval)
        .keep_alive_timeout(settings.keepalive_timeout);
    builder
}

fn http1_builder(settings: &Settings) -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(settings.first_bytes_within)
        .half_close(false);
    builder
}

/// Reads until it is clear whether this is HTTP/2.
async fn first_bytes(io: &mut (impl AsyncRead + Unpin)) -> io::Result<Bytes> {
    let mut first = BytesMut::with_capacity(1 << 10);
    loop {
        let read = io.read_buf(&mut first).await?;
        let compared = first.len().min(PREFACE.len());
        if read == 0 || first.len() >= PREFACE.len() || first[..compared] != PREFACE[..compared] {
            return Ok(first.freeze());
        }
    }
}
