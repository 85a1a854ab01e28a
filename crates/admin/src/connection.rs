//! Serves one connection: guards its request, reads the body within the limits, and runs the
//! handler.
//!
//! A connection carries one request. That puts an end to every connection, and a certificate that
//! is no longer trusted cannot go on using an old one.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use http::{HeaderValue, Request, StatusCode, header};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::sync::{Notify, OwnedSemaphorePermit};
use tokio::time::timeout;
use wire::grpc::ByteStream;

use crate::api::{Api, Backing};
use crate::call::{Call, Caller, Reply};
use crate::error::{ApiError, Code};
use crate::guard::{self, Transport};
use crate::request::MAX_REQUEST_BYTES;
use crate::rights::Rights;
use crate::transfer::{Transfer, in_pieces, is_upload, whole};
use crate::{metrics, routes};

/// The bytes that the requests in progress may hold together. Further ones wait.
pub(crate) const ROOM_BYTES: usize = 4 * MAX_REQUEST_BYTES;
/// The least that a request counts as, which bounds the number of handlers too.
const MIN_REQUEST_BYTES: usize = 64 << 10;
const MAX_HEAD_BYTES: usize = 64 << 10;
/// The time for each of these: to send the head, to wait for room, to send the body, and to read
/// the answer or the next piece of a file.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);

/// A client whose handshake is done.
pub(crate) struct Connection {
    pub(crate) backing: Backing,
    pub(crate) caller: Caller,
    pub(crate) rights: Rights,
    pub(crate) offer: Offer,
}

/// What a listener serves.
#[derive(Clone, Copy)]
pub(crate) enum Offer {
    /// The API, and the pages too.
    Api(Transport),
    /// Only the metrics and the probes, to anybody and under any name.
    Pages,
}

impl Connection {
    pub(crate) async fn serve(&self, stream: Box<dyn ByteStream>) {
        let progress = &Arc::new(Notify::new());
        let service = service_fn(|request| async move {
            let Reply { response, pieces } = self.respond(request).await;
            progress.notify_one();

            let progress = Arc::clone(progress);
            Ok::<_, !>(response.map(|bytes| match pieces {
                Some(pieces) => in_pieces(pieces.inspect(move |_| progress.notify_one()).boxed()),
                None => whole(bytes),
            }))
        });

        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).header_read_timeout(STEP_TIMEOUT);
        builder.keep_alive(false).max_buf_size(MAX_HEAD_BYTES);
        let unread = async {
            progress.notified().await;
            while timeout(STEP_TIMEOUT, progress.notified()).await.is_ok() {}
        };
        // A client that leaves needs no report.
        tokio::select! {
            _ = builder.serve_connection(TokioIo::new(stream), service) => {}
            () = unread => {}
        }
    }

    async fn respond(&self, request: Request<Incoming>) -> Reply {
        let path = request.uri().path().to_owned();
        let mut reply = self.handle(request).await.unwrap_or_else(Reply::from);

        if reply.response.status() == StatusCode::METHOD_NOT_ALLOWED
            && let Ok(methods) = HeaderValue::try_from(routes::methods_of(&path))
        {
            reply.response.headers_mut().insert(header::ALLOW, methods);
        }
        reply
    }

    async fn handle(&self, request: Request<Incoming>) -> Result<Reply, ApiError> {
        let (head, body) = request.into_parts();
        if let Offer::Api(transport) = self.offer {
            guard::check(&head.method, &head.headers, transport)?;
        }
        if let Some(page) = metrics::page(&self.backing, &self.rights, &head).await {
            return page;
        }
        if matches!(self.offer, Offer::Pages) {
            let message = "this port serves only GET of /metrics, /livez, /readyz and /health";
            return Err(ApiError::not_found(message));
        }

        let (route, name) = routes::find(&head.method, head.uri.path())?;
        let query = route.read_query(head.uri.query().unwrap_or_default())?;
        route.authorize(&self.rights, &name, &query)?;

        let api = self.backing.wait().await?;
        let is_upload = is_upload(&head.method, &head.headers);
        let declared = if is_upload { Some(0) } else { body.size_hint().exact() };
        let room = make_room(&api, declared).await?;
        let (body, file) =
            if is_upload { (Bytes::new(), Transfer::of(body)) } else { (read(body).await?, None) };
        let (caller, rights) = (self.caller.clone(), self.rights.clone());
        let call = Call { api, caller, rights, name, query, body, file: file.into() };
        let handling = (route.handler)(call);

        // hyper drops this future when the client leaves, and a change must not stop half way.
        let handled = tokio::spawn(async move {
            let reply = handling.await;
            drop(room);
            reply
        });
        handled.await.unwrap_or_else(|_| {
            Err(ApiError::internal("the request has ended unexpectedly: the host's log says why"))
        })
    }
}

async fn make_room(api: &Api, declared: Option<u64>) -> Result<OwnedSemaphorePermit, ApiError> {
    let declared = declared.unwrap_or(MAX_REQUEST_BYTES as u64);
    if declared > MAX_REQUEST_BYTES as u64 {
        return Err(too_large());
    }

    let bytes = declared.max(MIN_REQUEST_BYTES as u64) as u32;
    let room = Arc::clone(&api.room).acquire_many_owned(bytes);
    match timeout(STEP_TIMEOUT, room).await {
        Ok(Ok(room)) => Ok(room),
        _ => Err(ApiError::unavailable("this host is busy with other requests: try again")),
    }
}

async fn read(body: Incoming) -> Result<Bytes, ApiError> {
    match timeout(STEP_TIMEOUT, Limited::new(body, MAX_REQUEST_BYTES).collect()).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(too_large()),
        Ok(Err(error)) => Err(ApiError::invalid(format!("the body cannot be read: {error}"))),
        Err(_) => Err(ApiError::invalid(format!(
            "the body has not arrived within {STEP_TIMEOUT:?}: send fewer documents at a time"
        ))),
    }
}

fn too_large() -> ApiError {
    let limit = MAX_REQUEST_BYTES >> 20;
    let message = format!("the body is larger than {limit} MiB: send fewer documents at a time");
    ApiError::new(Code::TooLarge, message)
}
