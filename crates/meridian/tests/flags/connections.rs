//! Flags for HTTP/2 connections, seen in their frames.

use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::Started;
use crate::support::soon;

const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const END_HEADERS: u8 = 4;

/// A client that sends only what the test tells it to, and so answers no ping.
struct Connection(TcpStream);

impl Connection {
    async fn open(server: &Started) -> Self {
        let mut connection = Self(TcpStream::connect(server.process.address).await.unwrap());
        connection.0.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
        connection.send(SETTINGS, 0, 0, &[]).await;
        connection
    }

    /// A failure shows as the end of the connection in [`Connection::next`].
    async fn send(&mut self, kind: u8, flags: u8, stream: u8, payload: &[u8]) {
        let head = [0, 0, u8::try_from(payload.len()).unwrap(), kind, flags, 0, 0, 0, stream];
        drop(self.0.write_all(&[&head, payload].concat()).await);
    }

    async fn open_watch(&mut self) {
        // HPACK: POST and http from the static table; path, authority and content type as literals.
        let headers =
            b"\x83\x86\x04\x19/etcdserverpb.Watch/Watch\x01\x01x\x0f\x10\x10application/grpc";
        self.send(HEADERS, END_HEADERS, 1, headers).await;
    }

    /// The payload of the next frame of this kind; `None` if the connection ends first.
    async fn next(&mut self, kind: u8) -> Option<Vec<u8>> {
        loop {
            let mut head = [0; 9];
            soon(self.0.read_exact(&mut head)).await.ok()?;
            let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
            self.0.read_exact(&mut payload).await.ok()?;
            if head[3] == kind {
                return Some(payload);
            }
        }
    }
}

#[tokio::test]
async fn the_limit_of_streams_is_announced() {
    let server = Started::with(&["--max-concurrent-streams=7"]);
    let settings = Connection::open(&server).await.next(SETTINGS).await.unwrap();
    assert!(settings.chunks(6).any(|setting| setting == [0, 3, 0, 0, 0, 7]), "{settings:?}");
}

#[tokio::test]
async fn an_idle_client_is_pinged_and_dropped_without_an_answer() {
    let server = Started::with(&["--grpc-keepalive-interval=1s", "--grpc-keepalive-timeout=100ms"]);
    let mut connection = Connection::open(&server).await;
    connection.next(PING).await.expect("a ping");

    let pinged = Instant::now();
    assert_eq!(connection.next(HEADERS).await, None);
    assert!(pinged.elapsed() < Duration::from_secs(19), "the default of 20 s was used");
}

#[tokio::test]
async fn a_client_may_ping_as_often_as_the_minimum_time_allows() {
    for (flag, is_allowed) in
        [("--grpc-keepalive-min-time=1ms", true), ("--grpc-keepalive-min-time=1h", false)]
    {
        let server = Started::with(&[flag]);
        let mut connection = Connection::open(&server).await;
        connection.open_watch().await;

        let mut answered = 0;
        for _ in 0..10 {
            tokio::time::sleep(Duration::from_millis(10)).await;
            connection.send(PING, 0, 0, &[0; 8]).await;
            answered += usize::from(connection.next(PING).await.is_some());
        }
        assert_eq!(answered == 10, is_allowed, "{flag}: {answered} pings were answered");
    }
}
