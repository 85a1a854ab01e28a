//! Hostile clients: thousands of half-open connections, random bytes, and interrupted handshakes.
//! The server must not panic or hang, and must keep serving other clients.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::ClientConfig;
use rustls::ClientConnection;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use wire::etcdserverpb as pb;

use crate::tls::served::{Served, grpc, rest, within};
use crate::tls::support::{Leaf, TestPki};

/// Times one handshake and a put.
async fn timed_put(address: SocketAddr, client: &ClientConfig) -> Duration {
    let started = Instant::now();
    let mut client = grpc(address, client).await.expect("a handshake");
    let request = pb::PutRequest { key: "a".into(), value: "1".into(), ..Default::default() };
    let put = client.call::<_, pb::PutResponse>("/etcdserverpb.KV/Put", request);
    within(put).await.expect("an answer");
    started.elapsed()
}

/// The bytes of a ClientHello.
fn hello(client: &ClientConfig) -> Vec<u8> {
    let name = "localhost".try_into().expect("a name");
    let mut session = ClientConnection::new(Arc::new(client.clone()), name).expect("a session");
    let mut bytes = Vec::new();
    session.write_tls(&mut bytes).expect("memory");
    bytes
}

/// A deterministic generator of numbers below a given bound.
fn random() -> impl FnMut(usize) -> usize {
    let mut state = 7_u64;
    move |below| {
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % below
    }
}

/// Pitfall x: 1,500 unfinished handshakes, more than the limit, block no other client and time out.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn half_open_connections_time_out_without_blocking_others() {
    let pki = TestPki::new();
    let served = Served::tls(&pki.plain()).await;
    let client = pki.client(None);
    let hello = hello(&client);
    let mut half_open = Vec::new();
    let started = Instant::now();
    for n in 0..1500 {
        let mut socket = within(TcpStream::connect(served.address())).await.expect("the queue");
        // Stall at four stages: after no bytes, one byte, half the ClientHello and all of it.
        let sent = [0, 1, hello.len() / 2, hello.len()][n % 4];
        drop(socket.write_all(&hello[..sent]).await);
        half_open.push(socket);
        if n % 250 == 249 {
            let took = timed_put(served.address(), &client).await;
            assert!(took < Duration::from_secs(9), "a client was kept waiting for {took:?}");
        }
    }
    let opened = started.elapsed();
    for socket in &mut half_open {
        rest(socket).await;
    }
    let all = started.elapsed();
    assert!(all < opened + Duration::from_secs(25), "the last was cut off after {all:?}");
    timed_put(served.address(), &client).await;
    served.end().await;
}

#[tokio::test]
async fn truncated_client_hello_closes_the_connection() {
    let pki = TestPki::new();
    let served = Served::tls(&pki.mutual()).await;
    let client = pki.client(Some(&pki.ca.sign(&Leaf::named("alice"))));
    let hello = hello(&client);
    for end in (0..hello.len()).step_by(7) {
        let mut socket = TcpStream::connect(served.address()).await.unwrap();
        socket.write_all(&hello[..end]).await.unwrap();
        socket.shutdown().await.unwrap();
        rest(&mut socket).await;
    }
    // Also disconnect right after the ServerHello.
    for _ in 0..20 {
        let mut socket = TcpStream::connect(served.address()).await.unwrap();
        socket.write_all(&hello).await.unwrap();
        let mut some = [0; 64];
        assert!(within(socket.read(&mut some)).await.unwrap() > 0);
        drop(socket);
    }
    timed_put(served.address(), &client).await;
    served.end().await;
}

#[tokio::test]
async fn random_bytes_are_rejected_on_every_port() {
    let pki = TestPki::new();
    let plain = (server::serve::Traffic::All, server::serve::Encryption::Plaintext);
    let secure = (server::serve::Traffic::All, crate::tls::served::encryption(&pki.plain()));
    let served = Served::on(vec![secure, plain]).await;
    let client = pki.client(None);
    let hello = hello(&client);
    let mut random = random();
    for round in 0..600 {
        let mut bytes: Vec<u8> = (0..1 + random(2000)).map(|_| random(256) as u8).collect();
        match round % 3 {
            // A corrupted ClientHello, random bytes after a record header, and random bytes.
            0 => {
                bytes.clone_from(&hello);
                for _ in 0..1 + random(8) {
                    bytes[random(hello.len())] = random(256) as u8;
                }
            }
            1 => bytes.splice(..0, *b"\x16\x03\x01").for_each(drop),
            _ => {}
        }
        let mut socket = TcpStream::connect(served.addresses[round % 2]).await.unwrap();
        drop(socket.write_all(&bytes).await);
        drop(socket.shutdown().await);
        rest(&mut socket).await;
    }
    timed_put(served.address(), &client).await;
    crate::support::Client::of(served.addresses[1]).await.put("a", "2").await;
    served.end().await;
}

/// A ClientHello that arrives byte by byte is accepted within the handshake timeout.
#[tokio::test]
async fn slow_client_hello_is_accepted() {
    let pki = TestPki::new();
    let served = Served::tls(&pki.plain()).await;
    let hello = hello(&pki.client(None));
    let mut socket = TcpStream::connect(served.address()).await.unwrap();
    socket.set_nodelay(true).unwrap();
    for byte in hello {
        socket.write_all(&[byte]).await.unwrap();
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let mut record = [0; 3];
    within(socket.read_exact(&mut record)).await.unwrap();
    assert_eq!(record, *b"\x16\x03\x03", "a ServerHello");
    served.end().await;
}
