//! Each kind of listener: accepted and rejected protocols, and shutdown.

use std::os::unix::fs::FileTypeExt;

use server::serve::{Encryption, Listener, Socket, Traffic, UnixSocket};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use wire::etcdserverpb as pb;

use crate::support::Client;
use crate::tls::served::{Served, dial, encryption, exchange, grpc, http1, within};
use crate::tls::support::{Leaf, TestPki};

const PUT: &str = "/etcdserverpb.KV/Put";

async fn put(client: &mut Client) -> Result<pb::PutResponse, tonic::Status> {
    let request = pb::PutRequest { key: "a".into(), value: "1".into(), ..Default::default() };
    within(client.call(PUT, request)).await
}

/// The status line of a page.
async fn page(
    stream: impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin,
    path: &str,
) -> String {
    let reply = http1(stream, &format!("GET {path}")).await;
    reply.lines().next().unwrap_or_default().to_owned()
}

#[tokio::test]
async fn grpc_and_http_share_a_tls_port() {
    let pki = TestPki::new();
    let served = Served::tls(&pki.mutual()).await;
    let client = pki.client(Some(&pki.ca.sign(&Leaf::named("alice"))));
    put(&mut grpc(served.address(), &client).await.unwrap()).await.unwrap();
    let stream = dial(served.address(), &client).await.unwrap();
    assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
    let mut old = client.clone();
    for protocols in [vec![b"http/1.1".to_vec()], Vec::new()] {
        old.alpn_protocols = protocols;
        let stream = dial(served.address(), &old).await.unwrap();
        assert_eq!(page(stream, "/health").await, "HTTP/1.1 200 OK");
    }
    served.end().await;
}

#[tokio::test]
async fn tls_and_plaintext_share_a_port() {
    let pki = TestPki::new();
    let Encryption::Tls(credentials) = encryption(&pki.plain()) else { panic!("TLS") };
    let served = Served::on(vec![(Traffic::All, Encryption::Either(credentials))]).await;
    put(&mut grpc(served.address(), &pki.client(None)).await.unwrap()).await.unwrap();
    put(&mut Client::of(served.address()).await).await.unwrap();
    let stream = TcpStream::connect(served.address()).await.unwrap();
    assert_eq!(page(stream, "/health").await, "HTTP/1.1 200 OK");
    served.end().await;
}

/// As etcd with --listen-client-http-urls.
#[tokio::test]
async fn grpc_and_http_on_separate_ports() {
    let pki = TestPki::new();
    let client = pki.client(None);
    let tls = || encryption(&pki.plain());
    let served = Served::on(vec![
        (Traffic::Grpc, Encryption::Plaintext),
        (Traffic::Http, Encryption::Plaintext),
        (Traffic::Grpc, tls()),
        (Traffic::Http, tls()),
    ])
    .await;
    let [calls, pages, tls_grpc, tls_http] = served.addresses[..] else { panic!("four") };
    put(&mut Client::of(calls).await).await.unwrap();
    put(&mut grpc(tls_grpc, &client).await.unwrap()).await.unwrap();
    let stream = TcpStream::connect(pages).await.unwrap();
    assert_eq!(page(stream, "/version").await, "HTTP/1.1 200 OK");
    let mut old = client.clone();
    old.alpn_protocols.clear();
    let stream = dial(tls_http, &old).await.unwrap();
    assert_eq!(page(stream, "/version").await, "HTTP/1.1 200 OK");
    assert_eq!(exchange(calls, b"GET /version HTTP/1.1\r\n\r\n").await, b"");
    assert_eq!(exchange(pages, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await, b"");
    let refused = put(&mut grpc(tls_http, &client).await.unwrap()).await.unwrap_err();
    assert!(refused.message().contains("404 Not Found"), "a page that is not there: {refused}");
    served.end().await;
}

#[tokio::test]
async fn metrics_listener_serves_only_metrics_and_health() {
    let pki = TestPki::new();
    let served = Served::on(vec![
        (Traffic::Metrics, Encryption::Plaintext),
        (Traffic::Metrics, encryption(&pki.plain())),
    ])
    .await;
    let mut client = pki.client(None);
    client.alpn_protocols.clear();
    for (path, status) in [
        ("/metrics", "HTTP/1.1 200 OK"),
        ("/health", "HTTP/1.1 200 OK"),
        ("/readyz", "HTTP/1.1 200 OK"),
        ("/livez/serializable_read", "HTTP/1.1 200 OK"),
        ("/version", "HTTP/1.1 404 Not Found"),
        ("/v3/kv/range", "HTTP/1.1 404 Not Found"),
    ] {
        let plain = TcpStream::connect(served.addresses[0]).await.unwrap();
        assert_eq!(page(plain, path).await, status, "{path}");
        let secure = dial(served.addresses[1], &client).await.unwrap();
        assert_eq!(page(secure, path).await, status, "{path}");
    }
    let plain = TcpStream::connect(served.addresses[0]).await.unwrap();
    let reply = http1(plain, "GET /health").await;
    assert!(!reply.contains("access-control"), "{reply}");
    served.end().await;
}

#[tokio::test]
async fn wrong_protocol_is_rejected() {
    let pki = TestPki::new();
    let served = Served::on(vec![
        (Traffic::All, encryption(&pki.plain())),
        (Traffic::All, Encryption::Plaintext),
    ])
    .await;
    let [secure, plain] = served.addresses[..] else { panic!("two") };
    let expected =
        "HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n";
    for request in ["GET /health HTTP/1.1\r\n\r\n", "POST /v3/kv/put HTTP/1.1\r\n\r\n{}"] {
        assert_eq!(exchange(secure, request.as_bytes()).await, expected.as_bytes());
    }
    assert_eq!(exchange(secure, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await, b"");
    assert_eq!(exchange(plain, b"\x16\x03\x01\x02\x00\x01\x00").await, b"");
    dial(plain, &pki.client(None)).await.unwrap_err();
    put(&mut grpc(secure, &pki.client(None)).await.unwrap()).await.unwrap();
    put(&mut Client::of(plain).await).await.unwrap();
    served.end().await;
}

#[tokio::test]
async fn unix_sockets_of_both_kinds_leave_no_file_behind() {
    let pki = TestPki::new();
    let plain = pki.path("plain.sock");
    let secure = pki.path("secret.sock");
    let bind = |path| Socket::Unix(UnixSocket::bind(path).unwrap());
    let one = bind(&plain);
    let other = bind(&secure);
    let listeners = vec![
        Listener { socket: one, traffic: Traffic::All, encryption: Encryption::Plaintext },
        Listener { socket: other, traffic: Traffic::All, encryption: encryption(&pki.plain()) },
    ];
    let served = Served::with(listeners, Vec::new()).await;
    assert!(std::fs::metadata(&plain).unwrap().file_type().is_socket());
    let stream = UnixStream::connect(&plain).await.unwrap();
    assert_eq!(page(stream, "/health").await, "HTTP/1.1 200 OK");
    let mut client = pki.client(None);
    client.alpn_protocols.clear();
    let connector = tokio_rustls::TlsConnector::from(std::sync::Arc::new(client));
    let stream = UnixStream::connect(&secure).await.unwrap();
    let stream = within(connector.connect("localhost".try_into().unwrap(), stream)).await.unwrap();
    assert_eq!(page(stream, "/health").await, "HTTP/1.1 200 OK");
    // Another process has replaced the socket file, which must not be removed.
    std::fs::remove_file(&secure).unwrap();
    std::fs::write(&secure, b"another's").unwrap();
    served.end().await;
    assert!(!plain.exists());
    assert_eq!(std::fs::read(&secure).unwrap(), b"another's");
}

/// rustls fails the read if a connection closes without `close_notify`.
#[tokio::test]
async fn shutdown_sends_close_notify() {
    let pki = TestPki::new();
    let served = Served::tls(&pki.plain()).await;
    let mut idle = dial(served.address(), &pki.client(None)).await.unwrap();
    idle.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await.unwrap();
    let mut silent = dial(served.address(), &pki.client(None)).await.unwrap();
    let mut watching = dial(served.address(), &pki.client(None)).await.unwrap();
    // An open stream: headers, but no message yet.
    watching.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await.unwrap();
    watching.write_all(&open_stream()).await.unwrap();
    // The server has finished the earlier handshakes when it answers on a later connection.
    let address = served.address();
    put(&mut grpc(address, &pki.client(None)).await.unwrap()).await.unwrap();
    served.end().await;
    for stream in [&mut idle, &mut silent, &mut watching] {
        let mut rest = Vec::new();
        within(stream.read_to_end(&mut rest)).await.expect("close_notify");
    }
    TcpStream::connect(address).await.expect_err("the listener is closed");
}

/// HEADERS of a call to Watch, with literals that need no table.
fn open_stream() -> Vec<u8> {
    let mut block = vec![0x83, 0x86];
    for (name, value) in [
        (":path", "/etcdserverpb.Watch/Watch"),
        (":authority", "localhost"),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
    ] {
        block.push(0);
        for text in [name, value] {
            block.push(u8::try_from(text.len()).unwrap());
            block.extend_from_slice(text.as_bytes());
        }
    }
    let mut frame = vec![0, 0, u8::try_from(block.len()).unwrap(), 1, 4, 0, 0, 0, 1];
    frame.extend_from_slice(&block);
    frame
}

#[tokio::test]
async fn a_new_certificate_leaves_old_connections_alone() {
    let pki = TestPki::new();
    let served = Served::tls(&pki.plain()).await;
    let client = pki.client(None);
    let presented = |stream: &tokio_rustls::client::TlsStream<TcpStream>| {
        stream.get_ref().1.peer_certificates().unwrap()[0].clone()
    };
    let mut old = grpc(served.address(), &client).await.unwrap();
    put(&mut old).await.unwrap();
    let before = presented(&dial(served.address(), &client).await.unwrap());
    pki.write_pair("server", &pki.ca.sign(&Leaf::server().serial(2)));
    let after = presented(&dial(served.address(), &client).await.unwrap());
    assert_ne!(before, after);
    put(&mut old).await.expect("the old connection lives on");
    served.end().await;
}
