//! The start and the end of a connection.

use tokio::time::sleep;

use super::support::*;
use crate::ErrorCode::RefusedStream;
use crate::{Error, Settings};

#[tokio::test(start_paused = true)]
async fn only_an_incomplete_handshake_times_out() {
    let (established, _client) = connect(LIMITS).await;
    let (server, io) = Server::start(LIMITS, 1024);
    let mut client = Client(io);
    client.send(PREFACE).await;
    sleep(61 * SECOND).await;
    assert!(server.task.is_finished() && !established.task.is_finished());
    assert!(matches!(server.task.await.unwrap(), Err(Error::Timeout)));
}

#[tokio::test(start_paused = true)]
async fn a_silent_client_is_pinged_and_then_disconnected() {
    let (server, mut client) =
        connect(Settings { keepalive_interval: Some(5 * SECOND), ..LIMITS }).await;
    for _ in 0..10 {
        sleep(4 * SECOND).await;
        assert!(client.next().await.is_none());
        sleep(2 * SECOND).await;
        let ping = client.next().await.unwrap();
        client.send(&frame(ping.kind, ACK, 0, &ping.payload)).await;
    }
    sleep(24 * SECOND).await;
    assert!(!server.task.is_finished());
    sleep(2 * SECOND).await;
    assert!(server.task.is_finished());
}

#[tokio::test(start_paused = true)]
async fn shutdown_finishes_requests_that_crossed_the_goaway() {
    let (server, mut client) = connect(LIMITS).await;
    server.shutdown.notify_one();
    let frames = client.exchange(&[]).await;
    assert_eq!(frames.payload(GOAWAY, 0), [0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0]);
    let pong = frame(PING, ACK, 0, &frames.payload(PING, 0));
    let frames = client.exchange(&[open(1, "/echo"), pong, open(3, "/echo")].concat()).await;
    assert_eq!(frames.payload(GOAWAY, 0), [0, 0, 0, 1, 0, 0, 0, 0]);
    assert!(frames.resets(3, RefusedStream));
    assert_eq!(client.exchange(&frame(DATA, END_STREAM, 1, b"a")).await.payload(DATA, 1), b"a");
    sleep(2 * SECOND).await;
    assert!(server.task.is_finished());
    server.task.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_disconnect_drops_all_calls() {
    let (server, mut client) = connect(LIMITS).await;
    client.send(&[open(1, "/hang"), open(3, "/endless")].concat()).await;
    assert_eq!(server.calls(), 2);
    drop(client);
    sleep(SECOND).await;
    assert_eq!(server.calls(), 0);
}

#[tokio::test(start_paused = true)]
async fn shutdown_during_the_handshake_reports_that_no_request_was_taken() {
    let (server, io) = Server::start(LIMITS, 1024);
    server.shutdown.notify_one();
    assert_eq!(Client(io).exchange(PREFACE).await.payload(GOAWAY, 0), [0; 8]);
}

#[tokio::test(start_paused = true)]
async fn shutdown_waits_neither_for_endless_bodies_nor_for_a_silent_client() {
    let (server, mut client) = connect(LIMITS).await;
    client.exchange(&[initial_window(10), open(1, "/endless"), open(3, "/echo")].concat()).await;
    server.shutdown.notify_one();
    sleep(5 * SECOND).await;

    let frames = client.exchange(&frame(DATA, END_STREAM, 3, b"a")).await;
    assert!(frames.resets(1, crate::ErrorCode::NoError));
    assert_eq!(frames.payload(DATA, 3), b"a");

    // The connection stays open while the client still takes the response from the system's buffer.
    for _ in 0..10 {
        sleep(SECOND / 2).await;
        assert!(client.send(&credit(0, 1)).await);
    }
    sleep(2 * SECOND).await;
    assert!(server.task.is_finished());
}
