//! Serves one connection as HTTP/2 or HTTP/1, depending on its first bytes.

use std::future::Future;
use std::io;
use std::pin::pin;
use std::sync::Arc;

use budget::Purpose;
use bytes::{Bytes, BytesMut};
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};

use super::body::{ReplyBody, RequestBody};
use super::call::{Shared, handle};
use super::charges::TOO_MANY_REQUESTS;
use super::half_close::{HalfClose, HalfCloseStream};
use super::handler::{HttpHandler, UpgradeTask};
use super::io::PrefixedStream;
use super::room::RequestRoom;
use super::settings::Settings;
use super::{Peer, Service};

/// The start of the HTTP/2 preface. No HTTP/1 method is called PRI.
const PREFACE: &[u8] = b"PRI * HTTP/2.0";

/// The request headers of HTTP/1 that are accepted under every memory limit, as in HTTP/2.
const MAX_HTTP1_HEAD: usize = 64 << 10;
/// What an HTTP/1 connection is charged for its buffers and its one request, whose size hyper does
/// not tell.
const HTTP1_BYTES: usize = 96 << 10;

/// The reason a connection ended abnormally.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionError {
    /// The client started a TLS handshake on a plaintext listener.
    #[error("TLS on a plaintext connection")]
    Tls,
    /// The listener does not serve the client's HTTP version.
    #[error("HTTP version not supported on this listener")]
    Version,
    /// The client sent nothing in time.
    #[error("timed out waiting for the first bytes")]
    Timeout,
    /// An I/O or protocol error that needs no operator action.
    #[error("{0}")]
    Other(Box<dyn std::error::Error + Send + Sync>),
}

impl From<hyper::Error> for ConnectionError {
    fn from(error: hyper::Error) -> Self {
        Self::Other(error.into())
    }
}

/// Serves one connection until it closes. When `shutdown` completes, sends GOAWAY and finishes the
/// requests in progress. Dropping the future closes the connection at once.
///
/// # Errors
/// The connection ended abnormally.
pub async fn serve_connection<IO, S: Service, W: HttpHandler>(
    mut io: IO,
    peer: Peer,
    service: S,
    http: W,
    settings: Settings,
    shutdown: impl Future<Output = ()>,
) -> Result<(), ConnectionError>
where
    IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let mut shutdown = pin!(shutdown);
    let first = tokio::select! {
        first = tokio::time::timeout(settings.header_timeout, first_bytes(&mut io)) => {
            let first = first.map_err(|_| ConnectionError::Timeout)?;
            first.map_err(|error| ConnectionError::Other(error.into()))?
        }
        () = &mut shutdown => return Ok(()),
    };

    let is_http2 = first.starts_with(PREFACE);
    match first.first() {
        None => return Ok(()),
        Some(_) if looks_like_tls(&first) => return Err(ConnectionError::Tls),
        Some(_) if is_http2 && !settings.http2 => return Err(ConnectionError::Version),
        Some(_) if !is_http2 && !settings.http1 => return Err(ConnectionError::Version),
        Some(_) => {}
    }

    let io = PrefixedStream::new(first, io);
    let room = service.request_room().map(RequestRoom::for_connection);
    let http2_settings = http2_settings(&settings, room.as_ref());
    let mut buffers = service.budget().map(|budget| budget.empty_charge(Purpose::Call));
    let mut may_hold = move |bytes| buffers.as_mut().is_none_or(|buffers| buffers.force(bytes));
    let shared = Arc::new(Shared { service, http, settings, peer, room });
    if !is_http2 {
        if !may_hold(HTTP1_BYTES) {
            return Err(ConnectionError::Other(TOO_MANY_REQUESTS.to_string().into()));
        }
        return Box::pin(serve_http1(io, shared, shutdown)).await;
    }
    let handler = move |head, body| handle(Arc::clone(&shared), head, body);
    let served = http2::serve(io, http2_settings, handler, may_hold, shutdown).await;
    served.map_err(|error| ConnectionError::Other(error.into()))
}

async fn serve_http1<S: Service, W: HttpHandler>(
    io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    shared: Arc<Shared<S, W>>,
    mut shutdown: impl Future<Output = ()> + Unpin,
) -> Result<(), ConnectionError> {
    let builder = http1_builder(&shared.settings, shared.room.as_ref());
    let half_close = HalfClose::default();
    let io = TokioIo::new(HalfCloseStream::new(io, half_close.clone()));
    let upgrade = UpgradeTask::default();
    let next = upgrade.clone();
    let service = service_fn(move |request| {
        infallible(handle_http1(Arc::clone(&shared), request, half_close.clone(), next.clone()))
    });

    let connection = builder.serve_connection(io, service).with_upgrades();
    let mut connection = pin!(connection);
    tokio::select! {
        result = connection.as_mut() => result?,
        () = &mut shutdown => {
            connection.as_mut().graceful_shutdown();
            return Ok(connection.await?);
        }
    }

    // hyper gives the socket to a WebSocket only when it has finished with the connection. The
    // WebSocket runs here and not in a task of its own, so that dropping this future still closes
    // it.
    if let Some(task) = upgrade.take() {
        tokio::select! {
            () = task => {}
            () = shutdown => {}
        }
    }
    Ok(())
}

/// Returns true if the bytes start a handshake record of SSL 3 or any TLS version.
pub fn looks_like_tls(first: &[u8]) -> bool {
    first.first() == Some(&0x16) && first.get(1).is_none_or(|major| *major == 3)
}

async fn handle_http1<S: Service, W: HttpHandler>(
    shared: Arc<Shared<S, W>>,
    request: Request<Incoming>,
    half_close: HalfClose,
    next: UpgradeTask,
) -> Response<ReplyBody> {
    let request = request.map(RequestBody::Http1);

    // hyper cancels a request when it reads the end of the stream, but a client may close its
    // sending side and still want the response. Once the response has begun, the end must be seen
    // again, or a client that has left would go unnoticed.
    half_close.ignore(!shared.http.cancels_on_half_close(&request));
    let mut response = shared.http.handle(request).await;
    half_close.ignore(false);
    if let Some(upgrade) = response.extensions_mut().remove::<UpgradeTask>() {
        next.put(upgrade);
    }
    response
}

async fn infallible<T>(future: impl Future<Output = T>) -> Result<T, !> {
    Ok(future.await)
}

fn http2_settings(settings: &Settings, room: Option<&RequestRoom>) -> http2::Settings {
    http2::Settings {
        stream_window: room.map(|room| room.window() as u32),
        max_concurrent_streams: settings.max_concurrent_streams,
        handshake_timeout: settings.header_timeout,
        keepalive_interval: settings.keepalive_interval,
        keepalive_timeout: settings.keepalive_timeout,
        min_ping_interval: settings.min_ping_interval,
    }
}

fn http1_builder(settings: &Settings, room: Option<&RequestRoom>) -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(settings.header_timeout).half_close(false);
    if let Some(room) = room {
        // A connection keeps the buffer that its largest request has grown.
        builder.max_buf_size(room.window().max(MAX_HTTP1_HEAD));
    }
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
