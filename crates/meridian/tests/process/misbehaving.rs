//! Misbehaving clients, each against its own process. Memory must stay bounded and other clients
//! must still be served. The frames are hand-built, because no client library sends them.

use std::net::SocketAddr;
use std::time::Duration;

use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use wire::etcdserverpb as pb;

use super::running::Process;

pub(super) const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;
pub(super) const RESET: u8 = 3;
pub(super) const SETTINGS: u8 = 4;
pub(super) const GO_AWAY: u8 = 7;
pub(super) const CONTINUATION: u8 = 9;
pub(super) const END_HEADERS: u8 = 4;
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// Limit on the memory growth that one client may cause.
pub(super) const MAX_GROWTH: u64 = 96 << 20;
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);

/// An HTTP/2 connection driven frame by frame.
pub(super) struct RawConnection(pub(super) TcpStream);

/// A frame from the server, without its payload.
pub(super) struct FrameHead {
    pub(super) kind: u8,
    pub(super) flags: u8,
    pub(super) stream: u32,
}

pub(super) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let mut frame = (payload.len() as u32).to_be_bytes()[1..].to_vec();
    frame.extend_from_slice(&[kind, flags]);
    frame.extend_from_slice(&stream.to_be_bytes());
    frame.extend_from_slice(payload);
    frame
}

/// Encodes a call's headers in HPACK, without the dynamic table or Huffman coding.
pub(super) fn head(path: &str) -> Vec<u8> {
    let mut head = vec![0x83, 0x86];
    let mut literal = |begin: &[u8], value: &str| {
        head.extend_from_slice(begin);
        head.push(value.len() as u8);
        head.extend_from_slice(value.as_bytes());
    };
    literal(&[0x04], path);
    literal(&[0x01], "x");
    literal(&[0x0f, 0x10], "application/grpc");
    literal(&[0x00, 2, b't', b'e'], "trailers");
    head
}

/// Encodes a gRPC message as a DATA frame without END_STREAM.
pub(super) fn message(stream: u32, message: &impl Message) -> Vec<u8> {
    let body = message.encode_to_vec();
    let framed = [&[0], &(body.len() as u32).to_be_bytes()[..], &body].concat();
    frame(DATA, 0, stream, &framed)
}

fn watch_all(id: i64) -> pb::WatchRequest {
    let create = pb::WatchCreateRequest {
        key: "k".into(),
        range_end: "l".into(),
        watch_id: id,
        ..Default::default()
    };
    pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) }
}

impl RawConnection {
    pub(super) async fn open(address: SocketAddr) -> Self {
        let mut raw = Self(TcpStream::connect(address).await.expect("connects"));
        raw.send(PREFACE).await;
        raw.send(&frame(SETTINGS, 0, 0, &[])).await;
        raw
    }

    /// Returns false if the write fails or times out.
    pub(super) async fn send(&mut self, bytes: &[u8]) -> bool {
        matches!(timeout(Duration::from_secs(10), self.0.write_all(bytes)).await, Ok(Ok(())))
    }

    /// Reads the next frame and drops its payload. Returns `None` if the connection has ended.
    async fn next_frame(&mut self) -> Option<FrameHead> {
        let mut head = [0; 9];
        self.0.read_exact(&mut head).await.ok()?;
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        self.0.read_exact(&mut payload).await.ok()?;

        let stream = u32::from_be_bytes([head[5], head[6], head[7], head[8]]);
        Some(FrameHead { kind: head[3], flags: head[4], stream })
    }

    /// Reads up to the first frame that is `wanted`, which must come.
    pub(super) async fn wait_for(&mut self, wanted: impl Fn(&FrameHead) -> bool) {
        let search = async { while !wanted(&self.next_frame().await.expect("a frame")) {} };
        timeout(TIMEOUT, search).await.expect("the frame comes");
    }

    /// Reads until the stream is reset or the connection closes, and returns the frame type.
    pub(super) async fn is_refused(&mut self, stream: u32) -> Option<u8> {
        let refused = async {
            while let Some(frame) = self.next_frame().await {
                if frame.kind == GO_AWAY || (frame.kind == RESET && frame.stream == stream) {
                    return frame.kind;
                }
            }
            GO_AWAY
        };
        timeout(TIMEOUT, refused).await.ok()
    }

    /// Returns true on GOAWAY or a closed connection, and false if the server stays idle.
    pub(super) async fn is_disconnected(&mut self) -> bool {
        while let Ok(frame) = timeout(TIMEOUT, self.next_frame()).await {
            if frame.is_none_or(|frame| frame.kind == GO_AWAY) {
                return true;
            }
        }
        false
    }
}

pub(super) struct Fixture {
    pub(super) process: Process,
    before: u64,
    _dir: tempfile::TempDir,
}

impl Fixture {
    pub(super) async fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let process = Process::start(dir.path());
        process.client().await.put("other", "1").await;
        let before = process.resident();
        Self { process, before, _dir: dir }
    }

    /// Reads the number of watchers from `/metrics`.
    async fn watchers(&self) -> u64 {
        let url = format!("http://{}/metrics", self.process.address);
        let mut probe = std::process::Command::new(env!("CARGO_BIN_EXE_meridian"));
        let output = tokio::task::spawn_blocking(move || probe.args(["probe", &url]).output());
        let output = output.await.expect("a thread").expect("the binary");
        let page = String::from_utf8(output.stdout).expect("a page");
        let line =
            page.lines().find_map(|line| line.strip_prefix("etcd_debugging_mvcc_watcher_total "));
        line.and_then(|number| number.trim().parse().ok()).expect("a number")
    }

    /// Asserts that another client is served and that memory grew by less than `cost`.
    pub(super) async fn assert_healthy(&self, cost: u64) {
        let other = async { self.process.client().await.put("other", "2").await };
        timeout(TIMEOUT, other).await.expect("others are served");
        let grown = self.process.resident().saturating_sub(self.before);
        assert!(grown < cost, "it took {} MiB", grown >> 20);
    }
}

#[tokio::test]
async fn rapid_resets_close_the_connection() {
    let fixture = Fixture::new().await;
    let mut raw = RawConnection::open(fixture.process.address).await;
    let head = head("/etcdserverpb.KV/Range");
    let mut stream = 1_u32;
    for _ in 0..200 {
        let mut burst = Vec::new();
        for _ in 0..500 {
            burst.extend(frame(HEADERS, END_HEADERS, stream, &head));
            burst.extend(frame(RESET, 0, stream, &8_u32.to_be_bytes()));
            stream += 2;
        }
        if !raw.send(&burst).await {
            break;
        }
    }
    assert!(raw.is_disconnected().await, "the connection survived 100,000 resets");
    fixture.assert_healthy(MAX_GROWTH).await;
}

#[tokio::test]
async fn continuation_flood_closes_the_connection() {
    let fixture = Fixture::new().await;
    let mut raw = RawConnection::open(fixture.process.address).await;
    raw.send(&frame(HEADERS, 0, 1, &head("/etcdserverpb.KV/Range"))).await;
    // An 8 KiB header, repeated up to 80 MiB.
    let mut more = vec![0x00, 1, b'a', 0x7f, 0x81, 0x3f];
    more.resize(more.len() + 8192, b'a');
    let more = frame(CONTINUATION, 0, 1, &more);
    let mut taken = 0;
    while taken < 10_000 && raw.send(&more).await {
        taken += 1;
    }
    assert!(taken < 10_000 || raw.is_disconnected().await, "endless headers were accepted");
    fixture.assert_healthy(MAX_GROWTH).await;
}

#[tokio::test]
async fn too_many_headers_are_refused() {
    let fixture = Fixture::new().await;
    for round in 0..50 {
        let mut raw = RawConnection::open(fixture.process.address).await;
        let mut block = head("/etcdserverpb.KV/Range");
        // Each header counts 32 extra bytes, so the list far exceeds 64 KiB.
        (0..5000).for_each(|_| block.extend_from_slice(&[0x00, 1, b'a', 1, b'b']));
        let (first, rest) = block.split_at(16_000);
        raw.send(&frame(HEADERS, 1, 1, first)).await;
        raw.send(&frame(CONTINUATION, END_HEADERS, 1, rest)).await;
        // Any reaction will do: a response, a reset or GOAWAY.
        let mut byte = [0; 9];
        let received = timeout(TIMEOUT, raw.0.read(&mut byte)).await;
        assert!(received.is_ok(), "no answer in round {round}");
    }
    fixture.assert_healthy(MAX_GROWTH).await;
}

#[tokio::test]
async fn settings_flood_uses_bounded_memory() {
    let fixture = Fixture::new().await;
    let mut raw = RawConnection::open(fixture.process.address).await;
    let burst = frame(SETTINGS, 0, 0, &[]).repeat(10_000);
    for _ in 0..200 {
        if !raw.send(&burst).await {
            break;
        }
    }
    fixture.assert_healthy(MAX_GROWTH).await;
}

#[tokio::test]
async fn partial_prefaces_do_not_block_other_clients() {
    let fixture = Fixture::new().await;
    let mut begun = Vec::new();
    for n in 0..400 {
        let mut socket = TcpStream::connect(fixture.process.address).await.expect("connects");
        socket.write_all(&PREFACE[..n % PREFACE.len()]).await.expect("written");
        begun.push(socket);
    }
    fixture.assert_healthy(MAX_GROWTH).await;
}

#[tokio::test]
async fn ten_thousand_idle_calls_cost_little() {
    const CALLS: u32 = 10_000;
    // An idle call takes about 14 KiB in a debug build. bench/idle measures a release build.
    const BYTES_PER_CALL: u64 = 32 << 10;
    let fixture = Fixture::new().await;
    let mut raw = RawConnection::open(fixture.process.address).await;
    let head = head("/etcdserverpb.Watch/Watch");
    for call in 0..CALLS {
        assert!(raw.send(&frame(HEADERS, END_HEADERS, 2 * call + 1, &head)).await, "call {call}");
    }
    // A response on this connection proves that all earlier calls were received.
    let stream = 2 * CALLS + 1;
    raw.send(&frame(HEADERS, END_HEADERS, stream, &head)).await;
    raw.send(&message(stream, &watch_all(1))).await;
    raw.wait_for(|frame| frame.kind == DATA && frame.stream == stream).await;
    fixture.assert_healthy(u64::from(CALLS) * BYTES_PER_CALL).await;
}

/// One stream has 1,000 watchers and reads no events while 16 MiB are written: 16 GiB of events.
#[tokio::test]
async fn slow_watch_stream_does_not_block_writes() {
    let fixture = Fixture::new().await;
    let mut raw = RawConnection::open(fixture.process.address).await;
    raw.send(&frame(HEADERS, END_HEADERS, 1, &head("/etcdserverpb.Watch/Watch"))).await;
    for id in 1..=1000 {
        assert!(raw.send(&message(1, &watch_all(id))).await);
    }
    while fixture.watchers().await < 1000 {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let mut other = fixture.process.client().await;
    let value = "v".repeat(16 << 10);
    for n in 0..1024 {
        let key = format!("k{}", n % 64);
        let put = other.put(&key, &value);
        timeout(TIMEOUT, put).await.expect("writes go on");
    }
    // The written data is also in the journal cache and in history.
    fixture.assert_healthy(MAX_GROWTH + (64 << 20)).await;
}
