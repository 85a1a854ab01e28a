//! A raw HTTP/2 client, for frames that client libraries do not send.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::support::Server;

pub(super) const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
pub(super) const PING: u8 = 6;
pub(super) const GOAWAY: u8 = 7;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// The variable headers of a request.
#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) path: &'a str,
    pub(super) authority: &'a str,
    pub(super) encoding: &'a str,
}

pub(super) const RANGE: Call<'_> =
    Call { path: "/etcdserverpb.KV/Range", authority: "localhost", encoding: "identity" };

pub(super) struct RawClient(TcpStream);

impl RawClient {
    pub(super) async fn open(server: &Server) -> Self {
        let mut socket = TcpStream::connect(server.address).await.unwrap();
        socket.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
        let mut raw = Self(socket);
        raw.write_frame(SETTINGS, 0, &[]).await.unwrap();
        raw
    }

    pub(super) async fn write_frame(
        &mut self,
        kind: u8,
        flags: u8,
        payload: &[u8],
    ) -> std::io::Result<()> {
        self.write_on(0, kind, flags, payload).await
    }

    async fn write_on(
        &mut self,
        stream: u8,
        kind: u8,
        flags: u8,
        payload: &[u8],
    ) -> std::io::Result<()> {
        let length = u8::try_from(payload.len()).unwrap();
        let mut frame = vec![0, 0, length, kind, flags, 0, 0, 0, stream];
        frame.extend_from_slice(payload);
        self.0.write_all(&frame).await
    }

    /// Calls a method with a message and its prefix, and waits for the headers of the response.
    pub(super) async fn call(&mut self, stream: u8, call: Call<'_>, message: &[u8]) {
        // HPACK: POST, http, and the rest as literals. The authority enters the table, as with real
        // clients.
        let mut headers = vec![0x83, 0x86];
        let texts: [(&[u8], &str); 5] = [
            (&[0x04], call.path),
            (&[0x41], call.authority),
            (&[0x0f, 0x10], "application/grpc"),
            (b"\0\x02te", "trailers"),
            (b"\0\x0dgrpc-encoding", call.encoding),
        ];
        for (name, value) in texts {
            headers.extend_from_slice(name);
            headers.push(u8::try_from(value.len()).unwrap());
            headers.extend_from_slice(value.as_bytes());
        }
        self.write_on(stream, HEADERS, END_HEADERS, &headers).await.unwrap();
        self.write_on(stream, DATA, END_STREAM, message).await.unwrap();
        self.read_frame_of(HEADERS).await;
    }

    /// The next frame: its kind, flags and payload; none at the end.
    pub(super) async fn read_frame(&mut self) -> Option<(u8, u8, Vec<u8>)> {
        let mut head = [0; 9];
        timeout(Duration::from_secs(60), self.0.read_exact(&mut head)).await.unwrap().ok()?;
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
        let mut payload = vec![0; length];
        self.0.read_exact(&mut payload).await.unwrap();
        Some((head[3], head[4], payload))
    }

    /// Skips to the next frame of this type.
    pub(super) async fn read_frame_of(&mut self, kind: u8) -> (u8, Vec<u8>) {
        loop {
            let (next, flags, payload) = self.read_frame().await.expect("not the end");
            if next == kind {
                return (flags, payload);
            }
        }
    }
}
