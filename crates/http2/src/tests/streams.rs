//! Unusual requests, flow control and fairness between streams.

use super::support::*;
use crate::ErrorCode::{NoError, Protocol};

#[tokio::test(start_paused = true)]
async fn padding_priority_continuation_and_trailers_are_accepted_byte_by_byte() {
    let (_server, mut client) = connect(LIMITS).await;
    let block = [&block("/echo")[..], b"\x01\x06#a=[b]"].concat();
    let first = [&[2, 0, 0, 0, 0, 9], &block[..5], &[0, 0]].concat();
    let request = [
        frame(HEADERS, PADDED | HAS_PRIORITY, 1, &first),
        frame(CONTINUATION, END_HEADERS, 1, &block[5..]),
        frame(DATA, PADDED, 1, b"\x01abc\0"),
        frame(HEADERS, END_HEADERS | END_STREAM, 1, b"\0\x01x\x01y"),
    ];
    for byte in request.concat() {
        client.send(&[byte]).await;
    }
    let frames = client.exchange(&[]).await;
    assert_eq!(
        frames.0.iter().map(|frame| frame.kind).collect::<Vec<_>>(),
        [HEADERS, DATA, HEADERS]
    );
    assert!(frames.0[0].payload.ends_with(b"host\x06#a=[b]"));
    assert_eq!(frames.payload(DATA, 1), b"abc");
}

#[tokio::test(start_paused = true)]
async fn a_malformed_request_resets_only_its_stream() {
    let (server, mut client) = connect(LIMITS).await;
    let defects: [&[u8]; 7] = [
        b"\0\x01A\x01b",
        b"\0\x01a\x01\n",
        b"\0\0\0",
        b"\0\x0aconnection\x01x",
        b"\x84",
        b"\x88",
        b"\0\x01a\x01b\x01\x01h",
    ];
    for (id, defect) in (1..).step_by(2).zip(defects) {
        let request = frame(HEADERS, END_HEADERS, id, &[&block("/hang"), defect].concat());
        assert!(client.exchange(&request).await.resets(id, Protocol), "{defect:?}");
    }
    assert_eq!(server.calls(), 0);
}

#[tokio::test(start_paused = true)]
async fn data_after_an_early_response_is_discarded_and_credited() {
    let (_server, mut client) = connect(LIMITS).await;
    assert!(client.exchange(&open(1, "/")).await.resets(1, NoError));
    let frames = client.exchange(&frame(DATA, 0, 1, &[0; MAX_PAYLOAD]).repeat(300)).await;
    assert!(!frames.0.is_empty() && frames.0.iter().all(|frame| frame.kind == WINDOW_UPDATE));
}

#[tokio::test(start_paused = true)]
async fn settings_move_the_window_of_an_open_stream() {
    let (_server, mut client) = connect(LIMITS).await;
    let steps = [
        ([initial_window(10), open(1, "/endless")].concat(), 10),
        ([initial_window(4), credit(1, 6)].concat(), 0),
        (credit(1, 2), 2),
        (initial_window(7), 3),
        (credit(1, 1 << 20), 65_535 - 15),
        (credit(0, 5), 5),
    ];
    for (frames, sent) in steps {
        assert_eq!(client.exchange(&frames).await.payload(DATA, 1).len(), sent);
    }
}

#[tokio::test(start_paused = true)]
async fn streams_share_a_scarce_connection_window() {
    let (_server, mut client) = connect(LIMITS).await;
    client
        .exchange(&[initial_window(MAX_U31), for_streams(3, |id| open(id, "/endless"))].concat())
        .await;
    let mut received = [0; 3];
    for _ in 0..30 {
        let frames = client.exchange(&credit(0, 20_000)).await;
        for (bytes, id) in received.iter_mut().zip([1, 3, 5]) {
            *bytes += frames.payload(DATA, id).len();
        }
    }
    assert!(received.iter().all(|bytes| *bytes >= 180_000), "{received:?}");
}

#[tokio::test(start_paused = true)]
async fn a_small_response_overtakes_large_ones() {
    let (_server, mut client) = connect(LIMITS).await;
    client.send(&[initial_window(MAX_U31), credit(0, 1 << 30)].concat()).await;
    client.send(&for_streams(50, |id| open(id, "/endless"))).await;
    // Each large response gets a turn, which shows that it is one.
    for _ in 0..500 {
        client.next().await.unwrap();
    }

    client.send(&open(101, "/")).await;
    let mut before = 0;
    while let Received { id: ..101, payload, .. } = client.next().await.unwrap() {
        before += payload.len();
        assert!(before < 512 << 10);
    }
}
