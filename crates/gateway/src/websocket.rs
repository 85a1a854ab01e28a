//! Gateway streams over WebSockets, as in etcd. Client messages form the request body, and each
//! response line is a message. Browsers cannot set headers here, so the token comes in the
//! subprotocol (`Bearer, TOKEN`) or the cookie `token`.

use std::future::poll_fn;
use std::pin::Pin;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use futures::{SinkExt, StreamExt, stream};
use grpc::{MethodKind, ReplyBody, RequestBody, UpgradeTask};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use http_body::Body as _;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use sha1::{Digest, Sha1};
use tokio::sync::mpsc;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

use super::values::ObjectReader;
use super::{Gateway, NOT_ALLOWED, reply, target};

/// The GUID of the RFC 6455 handshake.
const HANDSHAKE_GUID: &[u8] = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
/// Capacity of the queue of client messages.
const QUEUE_CAPACITY: usize = 4;
/// Bytes buffered before sending applies backpressure to the stream.
const WRITE_BUFFER: usize = 64 << 10;

/// The part of a line that is worth a frame of its own.
const MIN_FRAME: usize = 16 << 10;

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Returns true for a WebSocket upgrade request.
pub(super) fn is_upgrade(headers: &HeaderMap) -> bool {
    has_token(headers, header::CONNECTION.as_str(), "upgrade")
        && has_token(headers, header::UPGRADE.as_str(), "websocket")
}

/// Returns true if the comma-separated header `name` contains `word`.
fn has_token(headers: &HeaderMap, name: &str, word: &str) -> bool {
    let values = headers.get_all(name).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|one| one.trim().eq_ignore_ascii_case(word))
}

/// Completes the handshake. The call runs after the response is sent.
pub(super) fn accept(
    gateway: &Gateway,
    path: &str,
    mut request: Request<RequestBody>,
) -> Response<ReplyBody> {
    if *request.method() != Method::GET {
        return reject(StatusCode::METHOD_NOT_ALLOWED);
    }
    let key = request.headers().get(header::SEC_WEBSOCKET_KEY).cloned();
    let valid = |key: &HeaderValue| STANDARD.decode(key).is_ok_and(|key| key.len() == 16);
    let is_supported = has_token(request.headers(), header::SEC_WEBSOCKET_VERSION.as_str(), "13");
    let key = match key {
        Some(key) if valid(&key) && is_supported => key,
        _ => return reject(StatusCode::BAD_REQUEST),
    };

    let mut response = Response::new(ReplyBody::plain(Bytes::new()));
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    headers.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
    headers.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
    let proof =
        STANDARD.encode(Sha1::new().chain_update(&key).chain_update(HANDSHAKE_GUID).finalize());
    if let Ok(proof) = HeaderValue::try_from(proof) {
        headers.insert(header::SEC_WEBSOCKET_ACCEPT, proof);
    }
    if protocol(request.headers()).is_some_and(|protocol| protocol.starts_with("Bearer")) {
        headers.insert(header::SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static("Bearer"));
    }
    let upgrade = hyper::upgrade::on(&mut request);
    let gateway = gateway.clone();
    let path = path.to_owned();
    let headers = forwarded_headers(request.headers());
    let other = async move {
        match upgrade.await {
            Ok(upgraded) => relay(gateway, &path, headers, upgraded).await,
            Err(error) => tracing::debug!(%error, "websocket upgrade failed"),
        }
    };
    response.extensions_mut().insert(UpgradeTask::new(Box::pin(other)));
    response
}

/// Rejects an invalid handshake, with the same response as etcd.
fn reject(status: StatusCode) -> Response<ReplyBody> {
    let mut page = grpc::page::error(status, status.canonical_reason().unwrap_or_default());
    page.headers_mut().insert(header::SEC_WEBSOCKET_VERSION, HeaderValue::from_static("13"));
    page.map(ReplyBody::plain)
}

fn protocol(headers: &HeaderMap) -> Option<&str> {
    headers.get(header::SEC_WEBSOCKET_PROTOCOL)?.to_str().ok()
}

/// Builds the call's headers: only Origin, Referer and the token are forwarded.
fn forwarded_headers(request: &HeaderMap) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for name in [header::ORIGIN, header::REFERER] {
        if let Some(value) = request.get(&name) {
            headers.insert(name, value.clone());
        }
    }
    let from_protocol = protocol(request).map(|protocol| {
        let token = protocol.split_once("Bearer,").map(|(_, token)| token.trim_matches(' '));
        token.map(|token| format!("Bearer {token}")).unwrap_or_default()
    });
    let token = cookie(request).map(|token| format!("Bearer {token}")).or(from_protocol);
    if let Some(Ok(token)) = token.map(HeaderValue::try_from) {
        headers.insert(header::AUTHORIZATION, token);
    }
    headers
}

/// The cookie called `token`.
fn cookie(headers: &HeaderMap) -> Option<&str> {
    let values = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs = values.flat_map(|value| value.split(';')).filter_map(|one| one.split_once('='));
    pairs.find(|(name, _)| name.trim() == "token").map(|(_, value)| value.trim().trim_matches('"'))
}

/// Runs the call and relays its messages until either side closes.
async fn relay(gateway: Gateway, path: &str, headers: HeaderMap, upgraded: Upgraded) {
    let max_len = gateway.max_json_len();
    let config = WebSocketConfig::default()
        .max_message_size(Some(max_len))
        .max_frame_size(Some(max_len))
        .max_write_buffer_size(usize::MAX)
        .write_buffer_size(WRITE_BUFFER);
    let socket: Socket =
        WebSocketStream::from_raw_socket(TokioIo::new(upgraded), Role::Server, Some(config)).await;
    let (mut to_client, mut from_client) = socket.split();
    let (sender, requests) = mpsc::channel(QUEUE_CAPACITY);
    let body = stream::unfold(requests, |mut requests| async move {
        requests.recv().await.map(|part| (Ok(part), requests))
    });
    let values = ObjectReader::new(Box::pin(body), max_len);
    let receiving = async move {
        while let Some(Ok(message)) = from_client.next().await {
            match message {
                Message::Text(_) | Message::Binary(_) => {
                    let part = [&message.into_data()[..], b"\n"].concat();
                    // Messages are discarded once the call stops reading.
                    drop(sender.send(Bytes::from(part)).await);
                }
                Message::Close(_) => return,
                _ => {}
            }
        }
    };
    let sending = async move {
        let body = answer(&gateway, path, &headers, values).await.into_body();
        send_lines(body, &mut to_client).await;
        drop(to_client.close().await);
    };
    tokio::select! {
        () = receiving => {}
        () = sending => {}
    }
}

async fn answer(
    gateway: &Gateway,
    path: &str,
    headers: &HeaderMap,
    values: ObjectReader,
) -> Response<ReplyBody> {
    let call = target(path).and_then(|target| {
        // In etcd a unary call hangs, waiting for the end of the body.
        if target.method.name().kind == MethodKind::Unary {
            return Err(NOT_ALLOWED);
        }
        gateway.call(target, headers, None, values)
    });
    match call {
        Ok(call) => gateway.dispatch(super::Call { keeps_sending: true, ..call }).await,
        Err(status) => reply::error(&status),
    }
}

/// Sends each line of the response as a message. A long one is sent in frames as it comes, so that
/// it is never whole in memory.
async fn send_lines(mut body: ReplyBody, to_client: &mut (impl futures::Sink<Message> + Unpin)) {
    let mut rest = BytesMut::new();
    let mut next_frame = Data::Text;
    loop {
        let part = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await;
        let at_end = part.is_none();
        if let Some(Ok(Ok(part))) = part.map(|part| part.map(http_body::Frame::into_data)) {
            rest.extend_from_slice(&part);
        }
        while let Some(line) = line(&mut rest, at_end) {
            let kind = std::mem::replace(&mut next_frame, Data::Text);
            let is_blank = line.is_empty() && kind == Data::Text;
            let frame = Frame::message(line, OpCode::Data(kind), true);
            if !is_blank && to_client.send(Message::Frame(frame)).await.is_err() {
                return;
            }
        }
        if rest.len() >= MIN_FRAME {
            let kind = std::mem::replace(&mut next_frame, Data::Continue);
            let frame = Frame::message(std::mem::take(&mut rest), OpCode::Data(kind), false);
            if to_client.send(Message::Frame(frame)).await.is_err() {
                return;
            }
        }
        if at_end {
            return;
        }
    }
}

/// Returns the next line. At the end of the body it need not have a newline.
fn line(rest: &mut BytesMut, at_end: bool) -> Option<BytesMut> {
    match rest.iter().position(|byte| *byte == b'\n') {
        Some(end) => {
            let mut line = rest.split_to(end + 1);
            line.truncate(end);
            Some(line)
        }
        None => (at_end && !rest.is_empty()).then(|| rest.split()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let pair = |(name, value): &(&'static str, &'static str)| {
            (http::HeaderName::from_static(name), HeaderValue::from_static(value))
        };
        pairs.iter().map(pair).collect()
    }

    #[test]
    fn the_token_comes_as_protocol_or_cookie() {
        let token = |pairs: &[_]| {
            let passed = forwarded_headers(&headers(pairs));
            passed.get("authorization").map(|token| token.to_str().unwrap().to_owned())
        };
        let protocol = ("sec-websocket-protocol", "Bearer, a.1");
        assert_eq!(token(&[protocol]).as_deref(), Some("Bearer a.1"));
        assert_eq!(
            token(&[("sec-websocket-protocol", "Bearer,a.1")]).as_deref(),
            Some("Bearer a.1")
        );
        assert_eq!(token(&[("sec-websocket-protocol", "chat")]).as_deref(), Some(""));
        let cookie = ("cookie", "x=y; token=b.2");
        assert_eq!(token(&[protocol, cookie]).as_deref(), Some("Bearer b.2"));
        assert_eq!(token(&[("authorization", "c.3")]), None, "a browser cannot set it");
    }

    #[test]
    fn splits_lines_across_chunks() {
        let mut rest = BytesMut::from("a\n\nb");
        let next = |rest: &mut BytesMut, at_end| line(rest, at_end).map(|line| line.to_vec());
        assert_eq!(next(&mut rest, false), Some(b"a".to_vec()));
        assert_eq!(next(&mut rest, false), Some(Vec::new()));
        assert_eq!(next(&mut rest, false), None);
        assert_eq!(next(&mut rest, true), Some(b"b".to_vec()));
        assert_eq!(next(&mut rest, true), None);
    }
}
