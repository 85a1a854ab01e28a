//! The known classes of denial of service. Each test shows the bound that applies.

use super::support::*;
use crate::ErrorCode::{EnhanceYourCalm, FlowControl, RefusedStream};

/// CVE-2019-9512, CVE-2019-9515 and CVE-2019-9514.
#[tokio::test(start_paused = true)]
async fn unread_acknowledgements_and_resets_stop_the_input() {
    let floods = [
        frame(PING, 0, 0, &[0; 8]).repeat(40_000),
        frame(SETTINGS, 0, 0, &[]).repeat(80_000),
        for_streams(60_000, |id| frame(HEADERS, END_HEADERS, id, &[])),
    ];
    for flood in floods {
        let (server, mut client) = connect(LIMITS).await;
        assert!(!client.send(&flood).await);
        assert!(!server.task.is_finished());
    }
}

/// CVE-2023-44487.
#[tokio::test(start_paused = true)]
async fn rapid_resets_close_the_connection() {
    for (count, is_closed) in [(256, false), (257, true)] {
        let (server, mut client) = connect(LIMITS).await;
        let flood = for_streams(count, |id| [open(id, "/endless"), cancel(id)].concat());
        assert_eq!(client.exchange(&flood).await.goes_away(EnhanceYourCalm), is_closed);
        assert_eq!(server.produced(), 0);
    }
}

/// CVE-2025-8671: the client makes the server reset streams to get around their limit.
#[tokio::test(start_paused = true)]
async fn handlers_never_outnumber_the_stream_limit() {
    let resets: [fn(u32) -> Vec<u8>; 3] = [cancel, |id| credit(id, 0), |id| credit(id, MAX_U31)];
    for reset in resets {
        let (server, mut client) = connect(LIMITS).await;
        let frames = client.exchange(&for_streams(101, |id| open(id, "/hang"))).await;
        assert!(frames.resets(201, RefusedStream));
        assert_eq!(server.calls(), 100);
        client.exchange(&[for_streams(100, reset), open(203, "/hang")].concat()).await;
        assert_eq!(server.calls(), 1);
    }
}

/// CVE-2023-45288 and, with empty frames, CVE-2019-9518.
#[tokio::test(start_paused = true)]
async fn endless_header_blocks_close_the_connection() {
    for (length, count) in [(0, 15_000), (MAX_PAYLOAD, 8)] {
        let (_server, mut client) = connect(LIMITS).await;
        client.send(&frame(HEADERS, 0, 1, &block("/"))).await;
        let flood = frame(CONTINUATION, 0, 1, &vec![0x90; length]).repeat(count);
        assert!(client.exchange(&flood).await.goes_away(EnhanceYourCalm));
    }
}

/// CVE-2016-6581 and, with empty values, CVE-2019-9516.
#[tokio::test(start_paused = true)]
async fn expanding_headers_are_refused_and_the_table_stays_usable() {
    for length in [0, 120] {
        let (server, mut client) = connect(LIMITS).await;
        let field = [vec![0x40, 1, b'a', length], vec![b'x'; length.into()]].concat();
        let bomb = [block("/hang"), field, vec![0xbe; 16_000]].concat();
        let frames = client.exchange(&frame(HEADERS, END_HEADERS, 1, &bomb)).await;
        assert!(frames.payload(HEADERS, 1).ends_with(b"431"));
        client
            .exchange(&frame(HEADERS, END_HEADERS, 3, &[block("/hang"), vec![0xbe]].concat()))
            .await;
        assert_eq!(server.calls(), 1);
    }
}

/// CVE-2019-9511.
#[tokio::test(start_paused = true)]
async fn tiny_windows_hold_one_part_per_stream() {
    let (server, mut client) = connect(LIMITS).await;
    client
        .exchange(&[initial_window(0), for_streams(100, |id| open(id, "/endless"))].concat())
        .await;
    for _ in 0..10 {
        let frames = client.exchange(&for_streams(100, |id| credit(id, 1))).await;
        assert_eq!(frames.payload(DATA, 199).len(), 1);
    }
    assert_eq!(server.produced(), 100 * PART);
}

/// CVE-2019-9517.
#[tokio::test(start_paused = true)]
async fn an_unread_socket_stops_bodies_but_not_handlers() {
    let (server, mut client) = connect(LIMITS).await;
    client.send(&[initial_window(MAX_U31), credit(0, 1 << 30)].concat()).await;
    client.send(&for_streams(99, |id| open(id, "/endless"))).await;
    client.send(&open(199, "/sleep")).await;
    assert_eq!(server.calls(), 100);
    tokio::time::sleep(2 * SECOND).await;
    assert_eq!(server.calls(), 99);
    assert!(server.produced() < 512 << 10, "{}", server.produced());
}

/// CVE-2019-9513 and CVE-2019-9518.
#[tokio::test(start_paused = true)]
async fn priorities_and_empty_frames_cause_no_work() {
    let (_server, mut client) = connect(LIMITS).await;
    client.exchange(&open(1, "/echo")).await;
    let flood = for_streams(10_000, |id| {
        [frame(PRIORITY, 0, id, &[0; 5]), frame(DATA, 0, 1, &[]), frame(0xfe, 0, id, &[])].concat()
    });
    assert!(client.exchange(&flood).await.0.is_empty());
    assert_eq!(client.exchange(&frame(DATA, 0, 1, b"a")).await.payload(DATA, 1), b"a");
}

#[tokio::test(start_paused = true)]
async fn an_unread_request_is_bounded_by_its_window() {
    let (_server, mut client) = connect(LIMITS).await;
    let fill = [open(1, "/hang"), frame(DATA, 0, 1, &[0; MAX_PAYLOAD]).repeat(64)].concat();
    assert!(client.exchange(&fill).await.0.iter().all(|frame| frame.id == 0));
    assert!(client.exchange(&frame(DATA, 0, 1, b"a")).await.resets(1, FlowControl));
}

#[tokio::test(start_paused = true)]
async fn headers_are_limited_to_64_kib() {
    // Each of these fields counts 128 bytes, and the method, scheme and path about as much
    // together.
    let field = [vec![0x40, 1, b'a', 95], vec![b'x'; 95]].concat();
    for (count, is_accepted) in [(510, true), (512, false)] {
        let (server, mut client) = connect(LIMITS).await;
        let headers = [block("/hang"), field.clone(), vec![0xbe; count - 1]].concat();
        let frames = client.exchange(&frame(HEADERS, END_HEADERS, 1, &headers)).await;
        assert_eq!(frames.payload(HEADERS, 1).ends_with(b"431"), !is_accepted);
        assert_eq!(server.calls(), usize::from(is_accepted));
    }
}
