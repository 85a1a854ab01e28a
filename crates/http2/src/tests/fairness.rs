//! Bodies that compute must not hold up the connection. These tests run on the real clock and count
//! slices of work; a slow machine only makes the counts smaller.

use bytes::Buf;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::task::yield_now;

use super::support::*;

const WORKERS: u32 = 20;

/// Starts a server on which all workers are at work.
async fn busy(path: &str) -> (Server, DuplexStream) {
    let (server, mut io) = Server::start(LIMITS, 64 << 10);
    let requests = for_streams(WORKERS, |id| open(id, path));
    io.write_all(&[PREFACE, &frame(SETTINGS, 0, 0, &[]), &requests].concat()).await.unwrap();
    skip_to(&mut io, HEADERS, 2 * WORKERS - 1).await;
    (server, io)
}

async fn skip_to(io: &mut DuplexStream, kind: u8, id: u32) {
    loop {
        let mut header = [0; HEADER_LENGTH];
        io.read_exact(&mut header).await.unwrap();
        io.read_exact(&mut vec![0; (&header[..]).get_uint(3) as usize]).await.unwrap();
        if header[3] == kind && (&header[5..]).get_u32() == id {
            return;
        }
    }
}

#[tokio::test]
async fn requests_and_pings_do_not_wait_for_every_working_body() {
    for path in ["/work", "/yield"] {
        let (server, mut io) = busy(path).await;
        for (question, kind, id) in
            [(open(101, "/"), HEADERS, 101), (frame(PING, 0, 0, &[7; 8]), PING, 0)]
        {
            let before = server.produced();
            io.write_all(&question).await.unwrap();
            skip_to(&mut io, kind, id).await;

            let slices = server.produced() - before;
            assert!(slices <= 8, "{path}: the answer waited for {slices} slices");
        }
    }
}

#[tokio::test]
async fn a_working_body_is_dropped_when_its_client_cancels_or_leaves() {
    for path in ["/work", "/yield"] {
        let (server, mut io) = busy(path).await;
        let before = server.produced();
        let wait_for_calls = async |calls| {
            while server.calls() > calls {
                assert!(server.produced() - before <= 16, "{path}: the work goes on");
                yield_now().await;
            }
        };

        io.write_all(&for_streams(5, cancel)).await.unwrap();
        wait_for_calls(WORKERS as usize - 5).await;
        drop(io);
        wait_for_calls(0).await;
    }
}
