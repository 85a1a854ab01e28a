//! Serves one browser connection with HTTP/1.1: `GET` for files, `POST /api/NAME` for calls.

use std::pin::pin;
use std::time::Duration;

use boxed::boxed;
use bytes::Bytes;
use futures::future::BoxFuture;
use grpc::{ByteStream, Code, Context, Peer, Status};
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use serde_json::Value;

use super::call::{Arguments, invalid_request};
use super::{assets, guard};

/// The limit for an idle connection, and for a call from its headers to its response.
const TIMEOUT: Duration = Duration::from_secs(30);
const MAX_BODY_BYTES: usize = 256 << 10;
const UNKNOWN_HOST: &str = "This host name is refused to prevent DNS rebinding. Use the IP \
                            address or localhost. On a member's own listener you can also use \
                            https, or add the name to --host-whitelist.";

/// A call from the page.
pub struct Call {
    pub(super) name: String,
    pub(super) arguments: Arguments,
    pub(super) context: Context,
}

impl Call {
    /// What follows `/api/` in the path.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The body of the request.
    #[must_use]
    pub const fn arguments(&self) -> &Value {
        &self.arguments.0
    }

    /// The value of a header, whose `name` is in lower case.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.context.metadata.get(name).map(HeaderValue::as_bytes)
    }
}

/// The source of the page and its data: a member or a subcommand.
pub trait Api: Send + Sync {
    /// The host names that are accepted without TLS.
    fn hosts(&self) -> &[String];

    /// The file of the page at a relative path; by default, the one in this program.
    fn file(&self, path: &str) -> Option<Bytes> {
        assets::find(path)
    }

    /// Checks the caller's permissions and runs the call.
    fn call(&self, call: Call) -> BoxFuture<'_, Result<Value, Status>>;
}

/// Serves a connection until it closes, or until `shutdown` has completed and it is idle. `secure`
/// is true for TLS, where the certificate rules out DNS rebinding.
#[boxed]
pub async fn serve_connection(
    api: &dyn Api,
    stream: Box<dyn ByteStream>,
    peer: Peer,
    secure: bool,
    shutdown: BoxFuture<'_, ()>,
) {
    let peer = &peer;
    let service = service_fn(move |request: Request<Incoming>| async move {
        let mut response = if secure || guard::is_known_host(request.headers(), api.hosts()) {
            route(api, request, peer).await
        } else {
            error(StatusCode::MISDIRECTED_REQUEST, UNKNOWN_HOST)
        };
        guard::protect(response.headers_mut());
        Ok::<_, !>(response.map(Full::new))
    });
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(TIMEOUT);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
    // Browsers drop connections at any time, so an error needs no report.
    tokio::select! {
        _ = connection.as_mut() => return,
        () = shutdown => connection.as_mut().graceful_shutdown(),
    }
    drop(connection.await);
}

async fn route(api: &dyn Api, request: Request<Incoming>, peer: &Peer) -> Response<Bytes> {
    let path = request.uri().path();
    let method = request.method();
    let Some(name) = path.strip_prefix("/api/").map(str::to_owned) else {
        let is_read = matches!(*method, Method::GET | Method::HEAD);
        let file = if path == "/" { "index.html" } else { path.strip_prefix('/').unwrap_or(path) };
        return match api.file(file) {
            Some(contents) if is_read => response(assets::content_type(file), contents),
            _ => error(StatusCode::NOT_FOUND, "Not found. This port serves the dashboard at /."),
        };
    };
    if method != Method::POST || !guard::is_from_page(request.headers()) {
        return error(StatusCode::FORBIDDEN, "only the dashboard's own page may make this call");
    }
    let (mut head, body) = request.into_parts();
    // The name under which these calls appear in the list of clients.
    head.headers.insert(header::USER_AGENT, HeaderValue::from_static("meridian-dashboard"));
    let context = Context { metadata: (&head.headers).into(), peer: peer.clone(), gateway: false };
    let call = async { api.call(Call { name, arguments: arguments(body).await?, context }).await };
    match tokio::time::timeout(TIMEOUT, call).await {
        Ok(Ok(value)) => response("application/json", value.to_string()),
        Ok(Err(status)) => error(http_status(status.code), &status.message),
        Err(_) => error(StatusCode::GATEWAY_TIMEOUT, "the call timed out; try again"),
    }
}

async fn arguments(body: Incoming) -> Result<Arguments, Status> {
    let body = Limited::new(body, MAX_BODY_BYTES).collect().await.map_err(invalid_request)?;
    Arguments::parse(&body.to_bytes())
}

const fn http_status(code: Code) -> StatusCode {
    match code {
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::Aborted => StatusCode::CONFLICT,
        Code::InvalidArgument | Code::OutOfRange | Code::FailedPrecondition => {
            StatusCode::BAD_REQUEST
        }
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}

fn response(content_type: &'static str, body: impl Into<Bytes>) -> Response<Bytes> {
    let mut response = Response::new(body.into());
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

fn error(status: StatusCode, message: &str) -> Response<Bytes> {
    let mut response = response("text/plain; charset=utf-8", message.to_owned());
    *response.status_mut() = status;
    response
}
