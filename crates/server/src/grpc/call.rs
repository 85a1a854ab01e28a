//! Routes one HTTP/2 request to its gRPC method, or to the HTTP handler if it is not gRPC.

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, header};
use hyper::body::Incoming;
use tokio::time::Instant;

use super::body::ReplyBody;
use super::compression::{GRPC_ENCODING, GZIP, compressed_messages, compressed_payload, is_gzip};
use super::deadline;
use super::decoder::Decoder;
use super::handler::HttpHandler;
use super::pings::OpenCalls;
use super::receive::Receiver;
use super::settings::Settings;
use super::{Context, Kind, Peer, Service};
use crate::observe::metrics::Meter;
use crate::observe::spans;
use crate::wire::grpc::Status;

const GRPC: HeaderValue = HeaderValue::from_static("application/grpc");

/// State shared by all requests of one connection.
pub(super) struct Shared<S, W> {
    pub(super) service: S,
    pub(super) http: W,
    pub(super) settings: Settings,
    pub(super) peer: Peer,
    pub(super) calls: OpenCalls,
}

impl<S, W> Shared<S, W> {
    fn decoder(&self, headers: &HeaderMap) -> Result<Decoder, Status> {
        Ok(Decoder::new(self.settings.max_message, is_gzip(headers)?))
    }
}

pub(super) async fn handle<S: Service, W: HttpHandler>(
    shared: Arc<Shared<S, W>>,
    request: Request<Incoming>,
) -> Response<ReplyBody> {
    if !shared.settings.grpc || !is_grpc(&request) {
        return Box::pin(shared.http.handle(request)).await;
    }
    let (method, kind) = match shared.service.route(request.uri().path()) {
        Ok(route) => route,
        Err(status) => return trailers_only(&status),
    };
    let gzip = is_gzip(request.headers()) == Ok(true);
    let open = shared.calls.begin();
    let mut meter = shared.service.meter(method);
    meter.follow(shared.service.start_span(method, request.headers()));
    let result = match kind {
        Kind::Unary => unary(&shared, method, request, &mut meter).await,
        Kind::ServerStream => Box::pin(server_stream(&shared, method, request, &mut meter)).await,
        Kind::Bidirectional => bidirectional(&shared, method, request, &mut meter),
    };
    match result {
        Ok(CallResponse::Unary(payload)) if gzip => {
            gzip_response(ReplyBody::unary(compressed_payload(payload), meter))
        }
        Ok(CallResponse::Unary(payload)) => grpc_response(ReplyBody::unary(payload, meter)),
        Ok(CallResponse::Stream(messages, deadline)) if gzip => {
            gzip_response(ReplyBody::stream(compressed_messages(messages), deadline, meter, open))
        }
        Ok(CallResponse::Stream(messages, deadline)) => {
            grpc_response(ReplyBody::stream(messages, deadline, meter, open))
        }
        Err(status) => {
            meter.ended(&status);
            trailers_only(&status)
        }
    }
}

enum CallResponse {
    Unary(super::Payload),
    Stream(super::Messages, Option<Instant>),
}

async fn unary<S: Service, W: HttpHandler>(
    shared: &Shared<S, W>,
    method: S::Method,
    request: Request<Incoming>,
    meter: &mut Meter,
) -> Result<CallResponse, Status> {
    let span = meter.span();
    let work =
        |context, message| spans::within(span, shared.service.unary(method, context, message));
    single_request(shared, method, request, meter, work)
        .await
        .map(|(payload, _)| CallResponse::Unary(payload))
}

async fn server_stream<S: Service, W: HttpHandler>(
    shared: &Shared<S, W>,
    method: S::Method,
    request: Request<Incoming>,
    meter: &mut Meter,
) -> Result<CallResponse, Status> {
    let work = |context, message| shared.service.server_stream(method, context, message);
    single_request(shared, method, request, meter, work)
        .await
        .map(|(messages, deadline)| CallResponse::Stream(messages, deadline))
}

/// Receives the single request message and runs `work` within the deadline, which is also returned.
async fn single_request<S: Service, W: HttpHandler, T, F: Future<Output = Result<T, Status>>>(
    shared: &Shared<S, W>,
    method: S::Method,
    request: Request<Incoming>,
    meter: &mut Meter,
    work: impl FnOnce(Context, Bytes) -> F,
) -> Result<(T, Option<Instant>), Status> {
    let (head, body) = request.into_parts();
    let deadline = deadline::from_headers(&head.headers)?;
    // Keep the receiver until the response is ready: dropping it resets the stream if the client
    // has not half-closed yet.
    let mut receiver = Receiver::new(body, shared.decoder(&head.headers)?);
    let context = Context { metadata: head.headers, peer: shared.peer.clone(), gateway: false };
    let work = async {
        let message = receiver
            .single_request()
            .await
            .inspect_err(|status| shared.service.rejected(method, &context, status))?;
        meter.received(message.len());
        work(context, message).await
    };
    deadline::with_deadline(deadline, work).await.map(|response| (response, deadline))
}

fn bidirectional<S: Service, W: HttpHandler>(
    shared: &Shared<S, W>,
    method: S::Method,
    request: Request<Incoming>,
    meter: &mut Meter,
) -> Result<CallResponse, Status> {
    let (head, body) = request.into_parts();
    let deadline = deadline::from_headers(&head.headers)?;
    let receiver = Receiver::new(body, shared.decoder(&head.headers)?);
    let context = Context { metadata: head.headers, peer: shared.peer.clone(), gateway: false };
    let requests = receiver.into_requests(meter.counter());
    let messages = shared.service.bidirectional(method, context, requests)?;
    Ok(CallResponse::Stream(messages, deadline))
}

fn is_grpc(request: &Request<Incoming>) -> bool {
    let Some(kind) = request.headers().get(header::CONTENT_TYPE) else { return false };
    let Some(rest) = kind.as_bytes().strip_prefix(GRPC.as_bytes()) else { return false };
    *request.method() == Method::POST && matches!(rest.first(), None | Some(b'+' | b';'))
}

fn grpc_response(body: ReplyBody) -> Response<ReplyBody> {
    let mut response = Response::new(body);
    response.headers_mut().insert(header::CONTENT_TYPE, GRPC);
    response
}

/// A response whose messages may be compressed.
fn gzip_response(body: ReplyBody) -> Response<ReplyBody> {
    let mut response = grpc_response(body);
    response.headers_mut().insert(GRPC_ENCODING, GZIP);
    response
}

/// A trailers-only response.
fn trailers_only(status: &Status) -> Response<ReplyBody> {
    let mut response = grpc_response(ReplyBody::none());
    status.write_to(response.headers_mut());
    response
}
