//! Builds the HTTP response of a call: one JSON message, or one line per message of a stream.

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use grpc::{
    Boundaries, Chunks, Code, DEADLINE_EXCEEDED, Messages, PREFIX, Payload, ReplyBody, Status,
};
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use observe::metrics::Meter;
use tokio::time::{Instant, timeout_at};

use super::encode;
use super::pieces::Transcoder;
use super::schema::SCHEMA;

const JSON: HeaderValue = HeaderValue::from_static("application/json");
/// The only gRPC response header that grpc-gateway forwards.
const GRPC_CONTENT_TYPE: HeaderName = HeaderName::from_static("grpc-metadata-content-type");
const GRPC: HeaderValue = HeaderValue::from_static("application/grpc");

const MALFORMED: Status =
    Status::fixed(Code::Internal, "internal error: response does not match its descriptor");

/// Builds a unary response. `message` is the schema index of its type.
pub(super) fn unary(message: usize, payload: Payload, mut meter: Meter) -> Response<ReplyBody> {
    let framed = match payload {
        Payload::Whole(framed) => framed,
        Payload::Pieces(pieces) => {
            let text = JsonText::new(message, pieces.stream, Form::Object, None, meter);
            return response(
                StatusCode::OK,
                ReplyBody::chunked(Box::pin(text.into_chunks())),
                true,
            );
        }
    };
    match json(message, framed.get(PREFIX..).unwrap_or_default()) {
        Ok(json) => {
            meter.sent(framed.len());
            meter.ended(&Status::OK);
            response(StatusCode::OK, ReplyBody::plain(json.into()), true)
        }
        Err(status) => {
            meter.ended(&status);
            error(&status)
        }
    }
}

fn json(message: usize, wire: &[u8]) -> Result<String, Status> {
    // Base64 adds a third, and field names add some more.
    let mut json = String::with_capacity(wire.len() + wire.len() / 2 + 64);
    encode::encode(&SCHEMA, message, wire, &mut json).map_err(|_| MALFORMED)?;
    Ok(json)
}

/// Builds the response for a failed call.
pub(super) fn error(status: &Status) -> Response<ReplyBody> {
    let mut response =
        response(http_code(status.code), ReplyBody::plain(status_json(status).into()), false);
    if status.code == Code::Unauthenticated
        && let Ok(message) = HeaderValue::from_str(&status.message)
    {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, message);
    }
    response
}

/// Formats an error status like grpc-gateway.
fn status_json(status: &Status) -> String {
    let mut json = serde_json::json!({"code": status.code as u8});
    if !status.message.is_empty() {
        json["message"] = status.message.as_ref().into();
    }
    json.to_string()
}

const fn http_code(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        Code::Canceled => CLIENT_CLOSED,
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
            StatusCode::BAD_REQUEST
        }
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// nginx's status for a request that the client closed.
const CLIENT_CLOSED: StatusCode = match StatusCode::from_u16(499) {
    Ok(code) => code,
    Err(_) => StatusCode::BAD_REQUEST,
};

/// Builds a streaming response. It waits for the first message, which determines the HTTP status.
pub(super) async fn streamed(
    message: usize,
    messages: Messages,
    deadline: Option<Instant>,
    meter: Meter,
) -> Response<ReplyBody> {
    let mut lines = JsonText::new(message, messages, Form::Lines, deadline, meter);
    match lines.next().await {
        None => {
            let nothing: Chunks = Box::pin(stream::empty());
            Response::new(ReplyBody::chunked(nothing))
        }
        Some(Ok(line)) => {
            let first = stream::once(std::future::ready(line));
            let chunks = Box::pin(first.chain(lines.into_chunks()));
            response(StatusCode::OK, ReplyBody::chunked(chunks), true)
        }
        Some(Err(status)) => stream_error(&status),
    }
}

/// Builds the response for a stream that failed before its first message.
pub(super) fn stream_error(status: &Status) -> Response<ReplyBody> {
    let line = stream::once(std::future::ready(error_line(status)));
    response(http_code(status.code), ReplyBody::chunked(Box::pin(line)), false)
}

#[derive(Clone, Copy, PartialEq)]
enum Form {
    /// The one message of a unary call.
    Object,
    /// A line for each message of a stream.
    Lines,
}

/// The JSON of a response that is made while it is sent. Dropping it cancels the call.
struct JsonText {
    message: usize,
    messages: Messages,
    form: Form,
    deadline: Option<Instant>,
    meter: Meter,
    boundaries: Boundaries,
    /// Present between the pieces of a message.
    transcoder: Option<Transcoder>,
}

impl JsonText {
    fn new(
        message: usize,
        messages: Messages,
        form: Form,
        deadline: Option<Instant>,
        meter: Meter,
    ) -> Self {
        let boundaries = Boundaries::default();
        Self { message, messages, form, deadline, meter, boundaries, transcoder: None }
    }

    /// The rest of the text. The HTTP status is sent by then, so an error is its last line. Inside
    /// a message that leaves the JSON before it invalid, and no client can take it for complete.
    fn into_chunks(self) -> impl Stream<Item = Bytes> + Send {
        stream::unfold(Some(self), |text| async move {
            let mut text = text?;
            let is_in_message = text.transcoder.is_some();
            if is_in_message {
                // An HTTP/1 connection would otherwise keep its thread for as long as the socket
                // takes data.
                tokio::task::yield_now().await;
            }
            match text.next().await? {
                Ok(chunk) => Some((chunk, Some(text))),
                Err(status) if is_in_message => {
                    Some(([b"\n", &error_line(&status)[..]].concat().into(), None))
                }
                Err(status) => Some((error_line(&status), None)),
            }
        })
    }

    /// Returns the JSON for the next piece. An error ends the text.
    async fn next(&mut self) -> Option<Result<Bytes, Status>> {
        let chunk = match self.receive().await {
            None => {
                self.meter.ended(&Status::OK);
                return None;
            }
            Some(Ok(piece)) => self.transcode(&piece),
            Some(Err(status)) => Err(status),
        };
        if let Err(status) = &chunk {
            self.meter.ended(status);
        }
        Some(chunk)
    }

    async fn receive(&mut self) -> Option<Result<Bytes, Status>> {
        match self.deadline {
            None => self.messages.next().await,
            Some(deadline) => timeout_at(deadline, self.messages.next())
                .await
                .unwrap_or(Some(Err(DEADLINE_EXCEEDED))),
        }
    }

    fn transcode(&mut self, piece: &[u8]) -> Result<Bytes, Status> {
        let place = self.boundaries.place_of(piece);
        let mut text = String::new();
        if place.is_first && self.form == Form::Lines {
            text.push_str("{\"result\":");
        }

        if place.is_whole() {
            text.push_str(&json(self.message, piece.get(PREFIX..).unwrap_or_default())?);
        } else {
            let begin = || Transcoder::new(&SCHEMA, self.message);
            self.transcoder
                .get_or_insert_with(begin)
                .push(piece, &mut text)
                .map_err(|_| MALFORMED)?;
        }
        self.meter.sent_piece(piece.len(), place.is_last);
        if place.is_last {
            self.transcoder = None;
        }

        if self.form == Form::Object {
            return Ok(text.into());
        }
        if place.is_last {
            text.push_str("}\n");
        }
        Ok(encode::escape_html(text).into())
    }
}

fn error_line(status: &Status) -> Bytes {
    encode::escape_html(format!("{{\"error\":{}}}\n", status_json(status))).into()
}

fn response(status: StatusCode, body: ReplyBody, is_success: bool) -> Response<ReplyBody> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, JSON);
    if is_success {
        response.headers_mut().insert(GRPC_CONTENT_TYPE, GRPC);
    }
    response
}
