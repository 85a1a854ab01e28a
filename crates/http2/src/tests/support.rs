//! A small server, and a client that is driven frame by frame.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf, Bytes};
use http::StatusCode;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

pub(super) use crate::protocol::frame::*;
use crate::{Body, Error, ErrorCode, Head, Headers, Part, RequestBody, Response, Settings, serve};

pub(super) const SECOND: Duration = Duration::from_secs(1);
/// The paused clock advances only when no task can run, so this wait means "until idle".
const IDLE: Duration = Duration::from_millis(1);
pub(super) const LIMITS: Settings = Settings {
    max_concurrent_streams: 100,
    stream_window: None,
    handshake_timeout: Duration::from_secs(60),
    keepalive_interval: None,
    keepalive_timeout: Duration::from_secs(20),
    min_ping_interval: None,
};
pub(super) const PART: usize = 10_000;

enum TestBody {
    Echo(RequestBody),
    Endless(Arc<AtomicUsize>),
    /// Works for two milliseconds in each poll, and counts the polls.
    Working(Arc<AtomicUsize>, Slice),
}

/// How a body reports a slice of work without a result.
#[derive(Clone, Copy)]
enum Slice {
    Empty,
    Pending,
}

impl Body for TestBody {
    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Part> {
        match self {
            Self::Echo(body) => body.poll_data(cx).map(|data| match data.unwrap() {
                Some(data) => Part::Data(data),
                None => Part::Trailers(Headers::Static(&[("a", "1"), ("b", "2")])),
            }),
            Self::Endless(produced) => {
                produced.fetch_add(PART, Relaxed);
                Poll::Ready(Part::Data(Bytes::from_static(&[0; PART])))
            }
            Self::Working(slices, slice) => {
                std::thread::sleep(Duration::from_millis(2));
                slices.fetch_add(1, Relaxed);
                match slice {
                    Slice::Empty => Poll::Ready(Part::Data(Bytes::new())),
                    Slice::Pending => {
                        cx.waker().wake_by_ref();
                        Poll::Pending
                    }
                }
            }
        }
    }

    fn is_endless(&self) -> bool {
        matches!(self, Self::Endless(_))
    }
}

async fn handle(head: Head, body: RequestBody, produced: Arc<AtomicUsize>) -> Response<TestBody> {
    let body = match head.path() {
        "/echo" => Some(TestBody::Echo(body)),
        "/endless" => Some(TestBody::Endless(produced)),
        "/work" => Some(TestBody::Working(produced, Slice::Empty)),
        "/yield" => Some(TestBody::Working(produced, Slice::Pending)),
        "/hang" => pending().await,
        "/widen" => {
            body.widen_window();
            pending().await
        }
        "/sleep" => {
            sleep(SECOND).await;
            None
        }
        _ => None,
    };
    let headers = head.into_request(()).unwrap().into_parts().0.headers.into();
    Response { status: StatusCode::OK, headers, body }
}

pub(super) struct Server {
    pub(super) task: JoinHandle<Result<(), Error>>,
    pub(super) shutdown: Arc<Notify>,
    produced: Arc<AtomicUsize>,
}

impl Server {
    pub(super) fn start(settings: Settings, socket_buffer: usize) -> (Self, DuplexStream) {
        let (client, io) = duplex(socket_buffer);
        let shutdown = Arc::new(Notify::new());
        let produced = Arc::default();
        let counter = Arc::downgrade(&produced);
        let handler = move |head, body| handle(head, body, counter.upgrade().unwrap_or_default());
        let task = tokio::spawn(serve(
            io,
            settings,
            handler,
            |_| true,
            Arc::clone(&shutdown).notified_owned(),
        ));
        (Self { task, shutdown, produced }, client)
    }

    /// The number of handlers and endless bodies that exist.
    pub(super) fn calls(&self) -> usize {
        Arc::strong_count(&self.produced) - 1
    }

    /// The bytes taken from endless bodies, or the slices of working ones.
    pub(super) fn produced(&self) -> usize {
        self.produced.load(Relaxed)
    }
}

pub(super) fn frame(kind: u8, flags: u8, id: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &id.to_be_bytes(), payload]
        .concat()
}

pub(super) fn block(path: &str) -> Vec<u8> {
    [&[0x83, 0x86, 0x04, path.len() as u8], path.as_bytes()].concat()
}

/// Starts a request whose body is still to come.
pub(super) fn open(id: u32, path: &str) -> Vec<u8> {
    frame(HEADERS, END_HEADERS, id, &block(path))
}

pub(super) fn cancel(id: u32) -> Vec<u8> {
    frame(RST_STREAM, 0, id, &[0, 0, 0, 8])
}

pub(super) fn credit(id: u32, bytes: u32) -> Vec<u8> {
    frame(WINDOW_UPDATE, 0, id, &bytes.to_be_bytes())
}

pub(super) fn initial_window(bytes: u32) -> Vec<u8> {
    frame(SETTINGS, 0, 0, &[&[0, 4], &bytes.to_be_bytes()[..]].concat())
}

/// Concatenates frames for the first `count` streams.
pub(super) fn for_streams(count: u32, frames: impl FnMut(u32) -> Vec<u8>) -> Vec<u8> {
    (0..count).map(|n| 2 * n + 1).flat_map(frames).collect()
}

#[derive(Debug)]
pub(super) struct Received {
    pub(super) kind: u8,
    pub(super) id: u32,
    pub(super) payload: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct Frames(pub(super) Vec<Received>);

impl Frames {
    /// The concatenated payloads of one kind of frame.
    pub(super) fn payload(&self, kind: u8, id: u32) -> Vec<u8> {
        let frames = self.0.iter().filter(|frame| (frame.kind, frame.id) == (kind, id));
        frames.map(|frame| &frame.payload[..]).collect::<Vec<_>>().concat()
    }

    pub(super) fn resets(&self, id: u32, code: ErrorCode) -> bool {
        self.payload(RST_STREAM, id) == (code as u32).to_be_bytes()
    }

    pub(super) fn goes_away(&self, code: ErrorCode) -> bool {
        self.payload(GOAWAY, 0).get(7) == Some(&(code as u8))
    }
}

pub(super) struct Client(pub(super) DuplexStream);

pub(super) async fn connect(settings: Settings) -> (Server, Client) {
    let (server, io) = Server::start(settings, 64 << 10);
    let mut client = Client(io);
    client.exchange(&[PREFACE, &frame(SETTINGS, 0, 0, &[])].concat()).await;
    (server, client)
}

impl Client {
    /// Waits until the server is idle. Returns false if it did not take all bytes.
    pub(super) async fn send(&mut self, bytes: &[u8]) -> bool {
        let sent = timeout(IDLE, self.0.write_all(bytes)).await;
        sleep(IDLE).await;
        matches!(sent, Ok(Ok(())))
    }

    pub(super) async fn next(&mut self) -> Option<Received> {
        let mut header = [0; HEADER_LENGTH];
        timeout(IDLE, self.0.read_exact(&mut header)).await.ok()?.ok()?;
        let mut payload = vec![0; (&header[..]).get_uint(3) as usize];
        assert!(payload.len() <= MAX_PAYLOAD);
        self.0.read_exact(&mut payload).await.unwrap();
        Some(Received { kind: header[3], id: (&header[5..]).get_u32(), payload })
    }

    /// Sends bytes and reads until the server is idle.
    pub(super) async fn exchange(&mut self, bytes: &[u8]) -> Frames {
        assert!(self.send(bytes).await, "the server has stopped reading");
        let mut frames = Vec::new();
        while let Some(frame) = self.next().await {
            frames.push(frame);
        }
        Frames(frames)
    }
}
