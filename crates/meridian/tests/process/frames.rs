//! Invalid HTTP/2 frames, each kind against its own process. The stream or connection must end,
//! memory must stay bounded, and other clients must still be served.

use std::time::Duration;

use prost::Message;
use tokio::io::AsyncReadExt;
use tokio::time::timeout;
use wire::etcdserverpb as pb;

use super::misbehaving::{
    DATA, END_HEADERS, Fixture, GO_AWAY, HEADERS, MAX_GROWTH, RawConnection, SETTINGS, TIMEOUT,
    frame, head, message,
};

const PING: u8 = 6;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const RANGE: &str = "/etcdserverpb.KV/Range";

fn range(key: &str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.to_owned().into(), ..Default::default() }
}

/// Encodes a complete unary call.
fn call(stream: u32, request: &impl Message) -> Vec<u8> {
    let mut whole = frame(HEADERS, END_HEADERS, stream, &head(RANGE));
    let mut body = message(stream, request);
    body[4] = END_STREAM;
    whole.extend(body);
    whole
}

#[tokio::test]
async fn data_after_end_stream_is_rejected() {
    let fixture = Fixture::new().await;
    for moment in ["during the call", "after the response"] {
        let mut raw = RawConnection::open(fixture.process.address).await;
        assert!(raw.send(&call(1, &range("other"))).await);
        if moment == "after the response" {
            raw.wait_for(|frame| frame.kind == HEADERS && frame.flags & END_STREAM != 0).await;
        }
        for _ in 0..100 {
            raw.send(&message(1, &range("other"))).await;
        }
        assert!(raw.is_refused(1).await.is_some(), "taken {moment}");
    }
    fixture.assert_healthy(MAX_GROWTH).await;
}

#[tokio::test]
async fn wrong_content_length_is_rejected() {
    let fixture = Fixture::new().await;
    let mut body = message(1, &range("other"));
    body[4] = END_STREAM;
    let right = (body.len() - 9).to_string();
    for length in ["1", "9000", "99999999999999999999", "-1", "x", &right] {
        let mut raw = RawConnection::open(fixture.process.address).await;
        let mut block = head(RANGE);
        // content-length, by its index in HPACK's static table.
        block.extend_from_slice(&[0x0f, 0x0d, length.len() as u8]);
        block.extend_from_slice(length.as_bytes());
        raw.send(&frame(HEADERS, END_HEADERS, 1, &block)).await;
        raw.send(&body).await;
        let wait = if length == right { Duration::from_secs(2) } else { TIMEOUT };
        let refused = timeout(wait, raw.is_refused(1)).await.ok().flatten();
        assert_eq!(refused.is_some(), length != right, "a length of {length}, and it is {right}");
    }
    fixture.assert_healthy(MAX_GROWTH).await;
}

#[tokio::test]
async fn oversized_frames_close_the_connection() {
    let fixture = Fixture::new().await;
    for kind in [DATA, HEADERS, SETTINGS, PING, WINDOW_UPDATE, 0x7f] {
        let mut raw = RawConnection::open(fixture.process.address).await;
        let mut large = frame(kind, 0, u32::from(kind == DATA || kind == HEADERS), &[0; 64]);
        large[..3].copy_from_slice(&[0xff, 0xff, 0xff]);
        raw.send(&large).await;
        for _ in 0..32 {
            if !raw.send(&vec![0; 1 << 20]).await {
                break;
            }
        }
        assert_eq!(raw.is_refused(1).await, Some(GO_AWAY), "16 MiB of a frame of kind {kind}");
    }
    fixture.assert_healthy(MAX_GROWTH).await;
}

#[tokio::test]
async fn windows_that_overflow_are_refused() {
    let fixture = Fixture::new().await;
    for stream in [0, 1] {
        let mut raw = RawConnection::open(fixture.process.address).await;
        raw.send(&frame(HEADERS, END_HEADERS, 1, &head(RANGE))).await;
        let max = 0x7fff_ffff_u32.to_be_bytes();
        raw.send(&frame(WINDOW_UPDATE, 0, stream, &max).repeat(2)).await;
        assert!(raw.is_refused(1).await.is_some(), "of stream {stream}");
    }
    fixture.assert_healthy(MAX_GROWTH).await;
}

/// One byte refers to an HPACK table entry, so 16 KiB expand to 60 MiB of headers.
#[tokio::test]
async fn hpack_bomb_is_rejected() {
    let fixture = Fixture::new().await;
    for _ in 0..20 {
        let mut raw = RawConnection::open(fixture.process.address).await;
        let mut block = head(RANGE);
        // 3,900 bytes, put into the table.
        block.extend_from_slice(&[0x40, 1, b'a', 0x7f, 0xbd, 0x1d]);
        block.resize(block.len() + 3900, b'a');
        block.resize(16_300, 0xbe);
        raw.send(&frame(HEADERS, END_HEADERS | END_STREAM, 1, &block)).await;
        let mut byte = [0; 9];
        let received = timeout(TIMEOUT, raw.0.read(&mut byte)).await;
        assert!(received.is_ok(), "no answer");
    }
    fixture.assert_healthy(MAX_GROWTH).await;
}

#[tokio::test]
async fn ping_flood_closes_the_connection() {
    let fixture = Fixture::new().await;
    let mut raw = RawConnection::open(fixture.process.address).await;
    let burst = frame(PING, 0, 0, &[7; 8]).repeat(10_000);
    let mut taken = 0;
    while taken < 200 && raw.send(&burst).await {
        taken += 1;
    }
    assert!(raw.is_disconnected().await, "the connection survived 2,000,000 pings");
    fixture.assert_healthy(MAX_GROWTH).await;
}

/// 200 responses of 1 MiB for a client whose flow control window is zero.
#[tokio::test]
async fn blocked_responses_are_freed_with_their_connection() {
    const CALLS: u32 = 200;
    let fixture = Fixture::new().await;
    fixture.process.client().await.put("large", &"v".repeat(1 << 20)).await;
    let mut raw = RawConnection::open(fixture.process.address).await;
    // SETTINGS_INITIAL_WINDOW_SIZE = 0.
    raw.send(&frame(SETTINGS, 0, 0, &[0, 4, 0, 0, 0, 0])).await;
    for n in 0..CALLS {
        assert!(raw.send(&call(2 * n + 1, &range("large"))).await);
    }
    // Headers are not subject to flow control, so they show that a response has begun.
    for _ in 0..CALLS {
        raw.wait_for(|frame| frame.kind == HEADERS).await;
    }
    fixture.assert_healthy(MAX_GROWTH + (u64::from(CALLS) << 20)).await;
    drop(raw);
    // The unsent responses are freed. The allocator returns the pages over about ten seconds.
    for _ in 0..1200 {
        tokio::time::sleep(Duration::from_millis(100)).await;
        if fixture.process.resident() < MAX_GROWTH {
            return;
        }
    }
    panic!("{} MiB are left", fixture.process.resident() >> 20);
}

/// curl before 8.0 throws a response away if the reset of its stream follows at once.
#[tokio::test]
async fn a_page_over_http2_waits_for_the_end_of_its_request() {
    use http_body_util::{BodyExt, StreamBody};

    use crate::tls::served::{Served, dial};
    use crate::tls::support::TestPki;

    let pki = TestPki::new();
    let served = Served::tls(&pki.plain()).await;
    let stream =
        hyper_util::rt::TokioIo::new(dial(served.address(), &pki.client(None)).await.unwrap());
    let executor = hyper_util::rt::TokioExecutor::new();
    let (mut sender, connection) =
        hyper::client::conn::http2::handshake(executor, stream).await.unwrap();
    tokio::spawn(connection);

    // However slow the machine is, the wait for a request that never ends is not shorter.
    let endless =
        futures::stream::pending::<Result<hyper::body::Frame<bytes::Bytes>, std::io::Error>>();
    let request =
        http::Request::post("https://localhost/v3alpha/kv/range").body(StreamBody::new(endless));
    let began = std::time::Instant::now();
    let response = sender.send_request(request.unwrap()).await.unwrap();
    assert!(began.elapsed() >= Duration::from_secs(1));
    assert_eq!(response.into_body().collect().await.unwrap().to_bytes(), "404 page not found\n");
}
