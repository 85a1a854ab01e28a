//! Routes one HTTP/2 request to its gRPC method, or to the HTTP handler if it is not gRPC.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderValue, Method, StatusCode, header};
use http_body::Body;
use http2::{Fields, Head, Headers};
use observe::metrics::Meter;
use observe::spans;
use tokio::time::Instant;
use wire::grpc::{Decoder, Status};

use super::body::RequestBody;
use super::charges::{CallCharge, CallMemory};
use super::compression::{GRPC_ENCODING, compressed_messages, compressed_payload, is_gzip};
use super::deadline::{self, with_deadline};
use super::handler::HttpHandler;
use super::receive::Receiver;
use super::room::RequestRoom;
use super::send::{Page, ResponseBody, Streaming};
use super::settings::Settings;
use super::{Context, Messages, MethodKind, Payload, Peer, Service};

const GRPC: &str = "application/grpc";
const HEADERS: Headers = Headers::Static(&[("content-type", GRPC)]);
const GZIP_HEADERS: Headers = Headers::Static(&[("content-type", GRPC), (GRPC_ENCODING, "gzip")]);

/// It may turn out to be a stream of the JSON gateway, which has buffers for both forms.
const HTTP_REQUEST: CallMemory = CallMemory { bytes: 32 << 10, ..CallMemory::SHORT };

type Response = http2::Response<ResponseBody>;

/// State shared by all requests of one connection.
pub(super) struct Shared<S, W> {
    pub(super) service: S,
    pub(super) http: W,
    pub(super) settings: Settings,
    pub(super) peer: Peer,
    pub(super) room: Option<RequestRoom>,
}

/// Everything but a unary call is boxed, because this future is allocated for every request.
pub(super) async fn handle<S: Service, W: HttpHandler>(
    shared: Arc<Shared<S, W>>,
    head: Head,
    body: http2::RequestBody,
) -> Response {
    if !shared.settings.grpc || !is_grpc(&head) {
        return Box::pin(handle_http(&shared, head, body)).await;
    }

    let (method, kind) = match shared.service.route(head.path()) {
        Ok(route) => route,
        Err(status) => return trailers_only(&status),
    };
    let mut meter = shared.service.meter(method);
    meter.follow(shared.service.start_span(method, &head.fields));
    let Options { deadline, gzip } = match Options::of(&head.fields) {
        Ok(options) => options,
        Err(status) => return failed(meter, &status),
    };
    let memory = shared.service.memory_of(method);
    let mut charge = match CallCharge::begin(shared.service.budget(), memory, head.fields.size()) {
        Ok(charge) => charge,
        Err(status) => return failed(meter, &status),
    };

    // The receiver holds the seat of a large request. For a unary call it stays here, so the memory
    // counts as taken until the method has returned.
    let decoder = Decoder::new(shared.settings.max_message, gzip);
    let mut receiver = Receiver::new(body, decoder, shared.room.clone());
    let context = Context { metadata: head.fields, peer: shared.peer.clone(), gateway: false };
    if context.peer.pending_login().is_some() {
        Box::pin(shared.service.recognise(&context)).await;
    }
    let mut call = Call { service: &shared.service, method, meter: &meter, charge: &mut charge };

    let body = if kind == MethodKind::Unary {
        let result = with_deadline(deadline, pin!(call.unary(context, &mut receiver))).await;
        match result {
            Ok(payload) if gzip => {
                ResponseBody::unary(compressed_payload(payload), deadline, meter, charge)
            }
            Ok(payload) => ResponseBody::unary(payload, deadline, meter, charge),
            Err(status) => return failed(meter, &status),
        }
    } else {
        match with_deadline(deadline, Box::pin(call.stream(kind, context, receiver))).await {
            Ok(messages) => {
                let messages = if gzip { compressed_messages(messages) } else { messages };
                let mut streaming = Streaming::new(messages, deadline, meter, charge);
                streaming.is_endless = shared.service.is_endless(method);
                ResponseBody::Stream(streaming)
            }
            Err(status) => return failed(meter, &status),
        }
    };

    let headers = if gzip { GZIP_HEADERS } else { HEADERS };
    Response { status: StatusCode::OK, headers, body: Some(body) }
}

/// What the headers of a call say about how to serve it.
struct Options {
    deadline: Option<Instant>,
    /// The request may be compressed, and the response will be.
    gzip: bool,
}

impl Options {
    fn of(metadata: &Fields) -> Result<Self, Status> {
        Ok(Self { deadline: deadline::from_headers(metadata)?, gzip: is_gzip(metadata)? })
    }
}

/// A routed gRPC call.
struct Call<'a, S: Service> {
    service: &'a S,
    method: S::Method,
    meter: &'a Meter,
    charge: &'a mut CallCharge,
}

impl<S: Service> Call<'_, S> {
    async fn unary(
        &mut self,
        context: Context,
        receiver: &mut Receiver,
    ) -> Result<Payload, Status> {
        let message = self.single_request(&context, receiver).await?;

        // A call that waits for a lock must not keep its seat: it can wait without end, and the
        // lock's holder may need that seat before it lets go.
        if self.service.waits_for_others(self.method) {
            receiver.leave_seat();
        }
        let work = pin!(self.service.unary(self.method, context, message));
        spans::within(self.meter.span(), work).await
    }

    async fn stream(
        &mut self,
        kind: MethodKind,
        context: Context,
        mut receiver: Receiver,
    ) -> Result<Messages, Status> {
        if kind == MethodKind::Bidirectional {
            let requests = receiver.into_requests(self.meter.counter());
            return self.service.bidirectional(self.method, context, requests);
        }
        let message = self.single_request(&context, &mut receiver).await?;
        self.service.server_stream(self.method, context, message).await
    }

    async fn single_request(
        &mut self,
        context: &Context,
        receiver: &mut Receiver,
    ) -> Result<Bytes, Status> {
        let message = receiver.single_request().await;
        message
            .and_then(|message| self.charge.add_request(message.len()).map(|()| message))
            .inspect(|message| self.meter.received(message.len()))
            .inspect_err(|status| self.service.rejected(self.method, context, status))
    }
}

/// How long a whole response waits for the end of its request.
const REQUEST_END_WAIT: std::time::Duration = std::time::Duration::from_secs(1);

async fn handle_http<S: Service, W: HttpHandler>(
    shared: &Shared<S, W>,
    head: Head,
    body: http2::RequestBody,
) -> Response {
    let refusal = |status| Response { status, headers: Headers::Static(&[]), body: None };
    let size = head.fields.size() + head.path().len();
    let Ok(charge) = CallCharge::begin(shared.service.budget(), HTTP_REQUEST, size) else {
        return refusal(StatusCode::TOO_MANY_REQUESTS);
    };
    let wants_body = head.method != Method::HEAD;
    let arrival = body.arrival();
    let Some(request) = head.into_request(RequestBody::Http2(body)) else {
        return refusal(StatusCode::BAD_REQUEST);
    };

    let (mut head, body) = shared.http.handle(request).await.into_parts();
    if let Some(length) = body.size_hint().exact() {
        // A response that ends before its request is followed by a reset of the stream. That is by
        // the standard, but curl before 8.0 then throws the response away.
        drop(tokio::time::timeout(REQUEST_END_WAIT, arrival).await);
        if length > 0 {
            head.headers.entry(header::CONTENT_LENGTH).or_insert(length.into());
        }
    }
    let body = (wants_body && !body.is_end_stream())
        .then(|| ResponseBody::Http(Box::new(Page { body, _charge: charge })));
    Response { status: head.status, headers: head.headers.into(), body }
}

fn is_grpc(head: &Head) -> bool {
    let Some(kind) = head.fields.get("content-type") else { return false };
    let Some(rest) = kind.as_bytes().strip_prefix(GRPC.as_bytes()) else { return false };
    head.method == Method::POST && matches!(rest.first(), None | Some(b'+' | b';'))
}

fn failed(mut meter: Meter, status: &Status) -> Response {
    meter.ended(status);
    trailers_only(status)
}

fn trailers_only(status: &Status) -> Response {
    let mut headers = http::HeaderMap::new();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(GRPC));
    status.write_to(&mut headers);
    Response { status: StatusCode::OK, headers: headers.into(), body: None }
}
