//! The answers to grpc-go's bandwidth probes.

use tokio::time::sleep;

use super::support::*;
use crate::protocol::probes::{BULK_BYTES, PROBE, PROBE_INTERVAL};

fn probe() -> Vec<u8> {
    frame(PING, 0, 0, PROBE)
}

/// A client whose first probe was just answered.
async fn probed() -> (Server, Client) {
    let (server, mut client) = connect(LIMITS).await;
    assert_eq!(client.exchange(&probe()).await.payload(PING, 0), PROBE);
    (server, client)
}

#[tokio::test(start_paused = true)]
async fn a_probe_is_answered_at_the_end_of_the_interval() {
    let (_server, mut client) = probed().await;
    for _ in 0..3 {
        assert_eq!(client.exchange(&probe()).await.payload(PING, 0), b"");
        sleep(PROBE_INTERVAL).await;
        assert_eq!(client.exchange(&[]).await.payload(PING, 0), PROBE);
    }
    sleep(PROBE_INTERVAL).await;
    assert_eq!(client.exchange(&probe()).await.payload(PING, 0), PROBE, "after a quiet interval");
}

#[tokio::test(start_paused = true)]
async fn a_probe_that_comes_with_a_quick_call_is_answered_with_it() {
    let (_server, mut client) = probed().await;
    assert_eq!(client.exchange(&[probe(), open(1, "/")].concat()).await.payload(PING, 0), PROBE);
    assert_eq!(client.exchange(&[probe(), open(3, "/hang")].concat()).await.payload(PING, 0), b"");
}

#[tokio::test(start_paused = true)]
async fn a_large_response_releases_the_answer() {
    let (_server, mut client) = probed().await;
    let most = frame(DATA, 0, 1, &vec![0; BULK_BYTES - 1]);
    client.send(&probe()).await;
    let frames = client.exchange(&[open(1, "/echo"), most].concat()).await;
    assert_eq!((frames.payload(DATA, 1).len(), frames.payload(PING, 0)), (BULK_BYTES - 1, vec![]));
    assert_eq!(client.exchange(&frame(DATA, 0, 1, b"a")).await.payload(PING, 0), PROBE);
    assert_eq!(client.exchange(&probe()).await.payload(PING, 0), b"", "the count starts again");
}

#[tokio::test(start_paused = true)]
async fn another_ping_is_answered_at_once_and_in_order() {
    let (_server, mut client) = probed().await;
    let pings = [probe(), probe(), frame(PING, 0, 0, b"12345678")].concat();
    let answers = client.exchange(&pings).await.payload(PING, 0);
    assert_eq!(answers, [PROBE, PROBE, b"12345678"].concat());
}
