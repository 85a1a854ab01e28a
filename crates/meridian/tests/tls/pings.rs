//! As in etcd, pings are not limited on a TLS port shared by gRPC and HTTP.

use std::net::SocketAddr;

use rustls::ClientConfig;
use server::serve::Traffic;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::tls::served::{Served, dial, encryption, within};
use crate::tls::support::TestPki;

const PINGS: usize = 10;
const FRAME: usize = 17;

/// Sends pings without a call. Returns all bytes received until the last acknowledgement or the
/// close.
async fn ping(address: SocketAddr, client: &ClientConfig) -> Vec<u8> {
    let mut stream = dial(address, client).await.unwrap();
    let mut request = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0".to_vec();
    for _ in 0..PINGS {
        request.extend_from_slice(b"\0\0\x08\x06\0\0\0\0\0onlyping");
    }
    stream.write_all(&request).await.unwrap();
    let mut received = Vec::new();
    let acks = |received: &[u8]| {
        let frames = received.windows(FRAME);
        frames.filter(|bytes| *bytes == b"\0\0\x08\x06\x01\0\0\0\0onlyping").count()
    };
    while acks(&received) < PINGS {
        match within(stream.read_buf(&mut received)).await {
            Ok(more) if more > 0 => {}
            _ => break,
        }
    }
    received
}

#[tokio::test]
async fn tls_port_limits_pings_only_if_grpc_only() {
    let pki = TestPki::new();
    let endpoints =
        [Traffic::All, Traffic::Grpc].map(|traffic| (traffic, encryption(&pki.plain())));
    let served = Served::on(endpoints.into()).await;
    let client = pki.client(None);
    let has_goaway = |received: &[u8]| String::from_utf8_lossy(received).contains("too_many_pings");
    assert!(!has_goaway(&ping(served.addresses[0], &client).await));
    assert!(has_goaway(&ping(served.addresses[1], &client).await));
    served.end().await;
}
