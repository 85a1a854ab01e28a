//! The JSON gateway: etcd's API as JSON POSTs under `/v3/`, compatible with grpc-gateway. It
//! transcodes messages and calls [`grpc::Service`], with no knowledge of individual methods.
//!
//! Begin with [`Gateway::handle`]. It finds the method (`routes.rs`), splits the body into JSON
//! objects (`values.rs`) and turns each into protobuf (`decode.rs`), guided by the descriptors of
//! the messages (`schema.rs`). `encode.rs` and `reply.rs` take the responses the other way.

mod decode;
mod encode;
mod metadata;
mod number;
mod openapi;
mod pieces;
mod protobuf;
mod reply;
mod routes;
mod schema;
mod values;
mod websocket;

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use boxed::boxed;
use bytes::Bytes;
use futures::stream;
use grpc::{
    Code, Context, DEADLINE_EXCEEDED, MethodKind, Peer, ReplyBody, RequestBody, Requests, Service,
    Status, with_deadline,
};
use http::{HeaderMap, Method as Verb, Request, Response, header};
use observe::metrics::Meter;
pub use openapi::document;
use percent_encoding::percent_decode_str;
use schema::SCHEMA;
use services::{Method, Services};
use tokio::time::Instant;
use values::{BodyError, ObjectReader};

/// JSON may be this many times larger than the message limit, for base64, whitespace and escapes.
const JSON_PER_BYTE: usize = 4;

/// Time spent draining the body of a rejected request.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

const NOT_FOUND: Status = Status::fixed(Code::NotFound, "Not Found");
const NOT_ALLOWED: Status = Status::fixed(Code::Unimplemented, "Method Not Allowed");

/// A route's method and the schema indexes of its messages.
#[derive(Clone, Copy)]
struct Target {
    method: Method,
    request: usize,
    reply: usize,
}

static TARGETS: LazyLock<BTreeMap<&'static str, Target>> = LazyLock::new(|| {
    let index = |name| SCHEMA.find(name).unwrap_or(schema::EMPTY);
    let target = |route: &routes::Route| {
        let target = Target {
            method: route.method,
            request: index(route.request),
            reply: index(route.reply),
        };
        (route.path, target)
    };
    routes::ROUTES.iter().map(target).collect()
});

/// The gateway handler of one client connection.
#[derive(Clone)]
pub struct Gateway {
    /// The services that answer the calls.
    pub services: Services,
    /// The client at the other end of the connection.
    pub peer: Peer,
}

/// A routed request whose body is not yet read.
struct Call {
    target: Target,
    context: Context,
    deadline: Option<Instant>,
    values: ObjectReader,
    /// The client may keep sending after the response, as on a WebSocket.
    keeps_sending: bool,
}

impl Gateway {
    /// Answers a request whose path is under `/v3/`.
    #[boxed]
    pub async fn handle(&self, path: &str, request: Request<RequestBody>) -> Response<ReplyBody> {
        if websocket::is_upgrade(request.headers()) {
            return websocket::accept(self, path, request);
        }
        let overridden = method_override(&request);
        let target = match target(path) {
            Ok(target) => target,
            Err(status) => return reply::error(&status),
        };
        if overridden.as_deref().unwrap_or(request.method().as_str()) != Verb::POST {
            return reply::error(&NOT_ALLOWED);
        }
        let (head, body) = request.into_parts();
        let values = ObjectReader::from_body(body, self.max_json_len());
        let values = if overridden.is_some() { values.consumed() } else { values };
        let host = metadata::host(&head.headers, &head.uri);
        match self.call(target, &head.headers, host.as_deref(), values) {
            Ok(call) => self.dispatch(call).await,
            Err(status) => reply::error(&status),
        }
    }

    /// Records in the audit log that a request for `path` was rejected for its certificate.
    pub fn report_certificate(&self, path: &str, message: &'static str) {
        let Ok(target) = target(path) else { return };
        let context = Context { peer: self.peer.clone(), gateway: true, ..Context::default() };
        self.report(target, &context, &Status::fixed(Code::Unauthenticated, message));
    }

    /// Records a request that does not reach its service in the audit log.
    fn report(&self, target: Target, context: &Context, status: &Status) {
        self.services.rejected(target.method, context, status);
    }

    async fn dispatch(&self, call: Call) -> Response<ReplyBody> {
        if self.peer.pending_login().is_some() {
            self.services.recognise(&call.context).await;
        }
        match call.target.method.name().kind {
            MethodKind::Unary => self.unary(call).await,
            MethodKind::ServerStream => self.server_stream(call).await,
            MethodKind::Bidirectional => self.bidirectional(call).await,
        }
    }

    fn call(
        &self,
        target: Target,
        headers: &HeaderMap,
        host: Option<&str>,
        values: ObjectReader,
    ) -> Result<Call, Status> {
        let timeout = metadata::timeout(headers)?;
        let metadata = metadata::metadata(headers, host, &self.peer)?;
        let deadline = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        let context =
            Context { metadata: (&metadata).into(), peer: self.peer.clone(), gateway: true };
        let values = values.within(self.services.request_room());
        Ok(Call { target, context, deadline, values, keeps_sending: false })
    }

    fn max_json_len(&self) -> usize {
        self.max_message().saturating_mul(JSON_PER_BYTE)
    }

    fn max_message(&self) -> usize {
        self.services.limits.max_message()
    }

    /// Reads the request message and checks the deadline.
    async fn read_request(&self, call: &mut Call) -> Result<Bytes, Status> {
        let message = self
            .read_single_message(call)
            .await
            .inspect_err(|status| self.report(call.target, &call.context, status))?;
        if call.deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            return Err(DEADLINE_EXCEEDED);
        }
        if call.target.method.name().kind != MethodKind::Unary
            || self.services.waits_for_others(call.target.method)
        {
            call.values.leave_seat();
        }
        Ok(message)
    }

    /// Applies gRPC's size limit to the one message of a call, and counts it.
    fn admit(
        &self,
        target: Target,
        context: &Context,
        message: &[u8],
        meter: &Meter,
    ) -> Result<(), Status> {
        check_size(self.max_message(), message.len())
            .inspect_err(|status| self.report(target, context, status))?;
        meter.received(message.len());
        Ok(())
    }

    async fn unary(&self, mut call: Call) -> Response<ReplyBody> {
        let message = match self.read_request(&mut call).await {
            Ok(message) => message,
            Err(status) => return reply::error(&status),
        };
        let mut meter = self.services.meter(call.target.method);
        let work = async {
            self.admit(call.target, &call.context, &message, &meter)?;
            self.services.unary(call.target.method, call.context, message).await
        };
        match with_deadline(call.deadline, work).await {
            Ok(payload) => reply::unary(call.target.reply, payload, meter),
            Err(status) => {
                meter.ended(&status);
                reply::error(&status)
            }
        }
    }

    async fn server_stream(&self, mut call: Call) -> Response<ReplyBody> {
        let message = match self.read_request(&mut call).await {
            Ok(message) => message,
            Err(status) => return reply::error(&status),
        };
        let mut meter = self.services.meter(call.target.method);
        let work = async {
            self.admit(call.target, &call.context, &message, &meter)?;
            self.services.server_stream(call.target.method, call.context, message).await
        };
        match with_deadline(call.deadline, work).await {
            Ok(messages) => {
                reply::streamed(call.target.reply, messages, call.deadline, meter).await
            }
            Err(status) => {
                meter.ended(&status);
                reply::stream_error(&status)
            }
        }
    }

    async fn bidirectional(&self, call: Call) -> Response<ReplyBody> {
        let Call { target, context, deadline, values, .. } = call;
        let mut meter = self.services.meter(target.method);
        let requests = RequestStream {
            values,
            target,
            max_message: self.max_message(),
            meter: meter.counter(),
        };
        match self.services.bidirectional(target.method, context, requests.into_requests()) {
            Ok(messages) => reply::streamed(target.reply, messages, deadline, meter).await,
            Err(status) => {
                meter.ended(&status);
                reply::stream_error(&status)
            }
        }
    }

    /// Reads the only message of a request. An empty body is an empty message.
    async fn read_single_message(&self, call: &mut Call) -> Result<Bytes, Status> {
        let message = match call.values.next().await {
            Ok(Some(value)) => decode(call.target, &value),
            Ok(None) => Ok(Bytes::new()),
            Err(error) => Err(body_status(error, self.max_message())),
        };
        if call.keeps_sending {
            return message;
        }
        if message.is_ok() {
            call.values.discard().await;
        } else {
            // Otherwise a client that is still sending would see a reset instead of the error.
            drop(tokio::time::timeout(DRAIN_TIMEOUT, call.values.discard()).await);
        }
        message
    }
}

/// The request side of a bidirectional stream.
struct RequestStream {
    values: ObjectReader,
    target: Target,
    max_message: usize,
    meter: Meter,
}

impl RequestStream {
    /// As in grpc-gateway, invalid JSON ends the request stream without an error.
    fn into_requests(self) -> Requests {
        Box::pin(stream::unfold(Some(self), |requests| async move {
            let mut requests = requests?;
            match requests.next().await? {
                Ok(message) => Some((Ok(message), Some(requests))),
                Err(status) if status.code == Code::InvalidArgument => {
                    tracing::debug!(error = %status, "invalid message on a gateway stream");
                    None
                }
                Err(status) => Some((Err(status), None)),
            }
        }))
    }

    async fn next(&mut self) -> Option<Result<Bytes, Status>> {
        let value = match self.values.next().await {
            Ok(value) => value?,
            Err(error) => return Some(Err(body_status(error, self.max_message))),
        };
        self.values.leave_seat();
        let message = decode(self.target, &value).and_then(|message| {
            check_size(self.max_message, message.len())?;
            self.meter.received(message.len());
            Ok(message)
        });
        Some(message)
    }
}

fn decode(target: Target, value: &[u8]) -> Result<Bytes, Status> {
    let message = decode::decode(&SCHEMA, target.request, value);
    message.map(Bytes::from).map_err(invalid_json)
}

fn invalid_json(cause: impl std::fmt::Display) -> Status {
    Status::new(Code::InvalidArgument, format!("invalid JSON request: {cause}"))
}

/// Applies gRPC's message size limit, with gRPC's error.
fn check_size(max: usize, length: usize) -> Result<(), Status> {
    if length <= max {
        return Ok(());
    }
    let text = format!("grpc: received message larger than max ({length} vs. {max})");
    Err(Status::too_large(text))
}

fn body_status(error: BodyError, max_message: usize) -> Status {
    match error {
        BodyError::Invalid(cause) => invalid_json(cause),
        BodyError::TooLong => {
            let max = max_message.saturating_mul(JSON_PER_BYTE);
            Status::too_large(format!("JSON request is larger than {max} bytes"))
        }
        BodyError::Disconnected => Status::fixed(Code::Canceled, "context canceled"),
        BodyError::NoRoom(status) => status,
    }
}

fn target(path: &str) -> Result<Target, Status> {
    TARGETS.get(&*percent_decode_str(path).decode_utf8_lossy()).copied().ok_or(NOT_FOUND)
}

/// Returns the `X-HTTP-Method-Override` of a form POST. grpc-gateway consumes the body of such a
/// request.
fn method_override(request: &Request<RequestBody>) -> Option<String> {
    const FORM: &str = "application/x-www-form-urlencoded";
    let headers = request.headers();
    let is_form = headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind == FORM);
    let verb = headers.get("x-http-method-override")?.to_str().ok()?;
    let read = is_form && *request.method() == Verb::POST && !verb.is_empty();
    read.then(|| verb.to_uppercase())
}

#[cfg(test)]
mod tests;
