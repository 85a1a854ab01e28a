//! The fuzz target for an HTTP/2 connection: frames, HPACK, flow control and scheduling.

use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Buf;
use http2::{Body, Head, Headers, Part, RequestBody, Response, Settings};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex, split};

const HANDSHAKE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const SETTINGS: Settings = Settings {
    max_concurrent_streams: 4,
    stream_window: None,
    handshake_timeout: Duration::from_secs(3600),
    keepalive_interval: None,
    keepalive_timeout: Duration::ZERO,
    min_ping_interval: Some(Duration::from_secs(3600)),
};

struct Echo(RequestBody);

impl Body for Echo {
    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Part> {
        self.0.poll_data(cx).map(|data| data.ok().flatten().map_or(Part::End, Part::Data))
    }
}

/// The length of the path selects the handler's behaviour.
async fn handle(head: Head, body: RequestBody) -> Response<Echo> {
    let choice = head.path().len() % 4;
    let body = (choice % 2 == 1).then_some(Echo(body));
    if choice >= 2 {
        std::future::pending::<()>().await;
    }
    let echoed = head.into_request(()).map(|request| request.headers().clone().into());
    Response {
        status: Default::default(),
        headers: echoed.unwrap_or(Headers::Static(&[("a", "b")])),
        body,
    }
}

/// The first byte sets the size of reads and writes, and starts a shutdown if it is odd. The rest
/// follows the handshake. The server must end, and must have sent only whole frames.
pub fn connection(data: &[u8]) {
    let Some((&first, frames)) = data.split_first() else { return };
    let (client, server) = duplex(usize::from(first).pow(2) + 8);
    let (mut reader, mut writer) = split(client);
    let shutdown =
        std::future::poll_fn(|_| if first % 2 == 1 { Poll::Ready(()) } else { Poll::Pending });
    let send = async {
        writer.write_all(&[HANDSHAKE, frames].concat()).await?;
        writer.shutdown().await
    };
    let mut output = Vec::new();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().expect("a runtime");
    let ended = runtime.block_on(async {
        let serve = http2::serve(server, SETTINGS, handle, |_| true, shutdown);
        let all = async { tokio::join!(send, serve, reader.read_to_end(&mut output)) };
        tokio::time::timeout(Duration::from_secs(60), all).await
    });
    assert!(ended.is_ok(), "the connection is stuck");
    let mut rest = &output[..];
    while !rest.is_empty() {
        let length = rest.get_uint(3) as usize;
        assert!(length <= 1 << 14 && rest.len() >= 6 + length, "a broken frame");
        rest.advance(6 + length);
    }
}

pub(super) fn connections() -> Vec<Vec<u8>> {
    let frame = |kind: u8, flags: u8, stream: u8, payload: &[u8]| {
        [&[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, stream], payload].concat()
    };
    let frames = [
        frame(4, 0, 0, b"\0\x04\0\0\0\x02\0\x01\0\0\0\0"),
        frame(1, 4, 1, b"\x83\x86\x84\x41\x8c\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff"),
        frame(0, 8, 1, b"\x01abcdef\0"),
        frame(1, 0x20, 3, b"\0\0\0\0\x01\x3f\x45\x83\x86"),
        frame(9, 4, 3, b"\x85\xbe\x5c\x012"),
        frame(0, 1, 3, b"ab"),
        frame(8, 0, 1, b"\0\0\0\x09"),
        frame(3, 0, 3, b"\0\0\0\x08"),
        frame(6, 0, 0, b"12345678"),
        frame(6, 1, 0, b"shutdown"),
        frame(1, 4, 5, b"\x82\x86\x04\x04/abc"),
        frame(1, 5, 1, b"\0\x01a\x01b"),
    ];
    [0, 4, 7, 200].map(|first| [vec![first], frames.concat()].concat()).into()
}
