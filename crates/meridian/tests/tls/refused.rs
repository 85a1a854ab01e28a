//! The `meridian` binary with mutual TLS: rejected clients are logged, and others are still served.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use rustls::ClientConfig;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use wire::etcdserverpb as pb;

use crate::process::running::{Process, free_address};
use crate::tls::served::{dial, exchange, grpc, http1, rest, within};
use crate::tls::support::{Ca, Leaf, Pair, TestPki, replace};

/// A server with mutual TLS and a revocation list on its client, http and metrics listeners.
struct MutualTlsServer {
    process: Process,
    calls: SocketAddr,
    pages: SocketAddr,
    metrics: SocketAddr,
    plain: SocketAddr,
}

impl MutualTlsServer {
    fn start(pki: &TestPki) -> Self {
        Self::with_flags(pki, &[])
    }

    fn with_flags(pki: &TestPki, flags: &[&str]) -> Self {
        let [calls, pages, metrics, plain] = std::array::from_fn(|_| free_address());
        let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
        let file = |name: &str| pki.path(name).to_str().expect("text").to_owned();
        command.args(["--data-dir", &file("data"), "--cert-file", &file("server.crt")]);
        command.args(["--key-file", &file("server.key"), "--trusted-ca-file", &file("ca.crt")]);
        command.args(["--client-cert-auth", "--client-crl-file", &file("revoked.crl")]);
        let clients = format!("https://{calls},http://{plain}");
        command.args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients]);
        command.args(["--listen-client-http-urls", &format!("https://{pages}")]);
        command.args(["--listen-metrics-urls", &format!("https://{metrics}")]);
        command.stdin(std::process::Stdio::null()).stdout(std::process::Stdio::null());
        command.args(flags).stderr(std::process::Stdio::piped());
        let process = Process::run(command, calls);
        Self { process, calls, pages, metrics, plain }
    }

    /// Waits for the next rejection in the log that contains these strings.
    async fn next_rejection(self, expected: &'static [&'static str]) -> (Self, String) {
        let next_rejection = tokio::task::spawn_blocking(move || {
            let refusal = ["rejected connection on client endpoint", "remote-addr", "127.0.0.1:"];
            let line = self.process.says(&[&refusal[..], expected].concat());
            (self, line)
        });
        next_rejection.await.expect("a line")
    }
}

async fn put(address: SocketAddr, client: &ClientConfig) -> Result<(), String> {
    let mut client = grpc(address, client).await?;
    let request = pb::PutRequest { key: "a".into(), value: "1".into(), ..Default::default() };
    let put = client.call::<_, pb::PutResponse>("/etcdserverpb.KV/Put", request);
    within(put).await.map(drop).map_err(|status| status.to_string())
}

/// Fetches a path over HTTP/1 and TLS.
async fn page(address: SocketAddr, client: &ClientConfig, path: &str) -> Result<String, String> {
    let mut client = client.clone();
    client.alpn_protocols.clear();
    let mut stream = dial(address, &client).await.map_err(|error| error.to_string())?;
    let head = format!("GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
    stream.write_all(head.as_bytes()).await.map_err(|error| error.to_string())?;
    let mut reply = Vec::new();
    let read = tokio::io::AsyncReadExt::read_to_end(&mut stream, &mut reply);
    within(read).await.map_err(|error| error.to_string())?;
    Ok(String::from_utf8_lossy(&reply).into_owned())
}

fn issue(pki: &TestPki, leaf: Leaf) -> Pair {
    pki.ca.sign(&leaf)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_clients_are_logged_with_the_reason() {
    let pki = TestPki::new();
    pki.write("revoked.crl", pki.ca.revoke(&[66]));
    let mut server = MutualTlsServer::start(&pki);
    let alice = pki.client(Some(&issue(&pki, Leaf::named("alice").serial(7))));
    put(server.calls, &alice).await.unwrap();
    let rejected: [(Option<Pair>, &[&str]); 4] = [
        (None, &["no certificate", "ca.crt"]),
        (Some(Ca::new("other").sign(&Leaf::named("mallory"))), &["unknown CA", "ca.crt"]),
        (Some(issue(&pki, Leaf::named("old").expired())), &["expired"]),
        (Some(issue(&pki, Leaf::named("bob").serial(66))), &["revoked", "revoked.crl"]),
    ];
    for (pair, expected) in rejected {
        put(server.calls, &pki.client(pair.as_ref())).await.unwrap_err();
        let line;
        (server, line) = server.next_rejection(expected).await;
        assert!(line.contains("\"server-name\":\"localhost\""), "{line}");
        assert!(line.contains("\"level\":\"warn\""), "{line}");
        put(server.calls, &alice).await.expect("the others are served");
    }
    exchange(server.calls, b"GET /health HTTP/1.1\r\n\r\n").await;
    (server, _) = server.next_rejection(&["plaintext on a TLS port", "https://"]).await;
    dial(server.plain, &alice).await.unwrap_err();
    (server, _) = server.next_rejection(&["TLS on a plaintext port", "http://"]).await;
    put(server.calls, &alice).await.expect("the others are served");
}

/// Pitfall w: the revocation list applies to every listener, and changes apply at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revoked_certificate_is_refused_on_every_listener() {
    let pki = TestPki::new();
    pki.write("revoked.crl", pki.ca.revoke(&[66]));
    let server = MutualTlsServer::start(&pki);
    let client = |serial| pki.client(Some(&issue(&pki, Leaf::named("bob").serial(serial))));
    let good = client(7);
    let revoked = client(66);
    let endpoints = [(server.pages, "/health"), (server.metrics, "/metrics")];
    for (address, path) in endpoints {
        assert!(page(address, &good, path).await.unwrap().starts_with("HTTP/1.1 200 OK"));
        page(address, &revoked, path).await.unwrap_err();
    }
    put(server.calls, &good).await.unwrap();
    put(server.calls, &revoked).await.unwrap_err();
    replace(Path::new(&pki.path("revoked.crl")), pki.ca.revoke(&[66, 7]));
    put(server.calls, &good).await.unwrap_err();
    for (address, path) in endpoints {
        page(address, &good, path).await.unwrap_err();
    }
    put(server.calls, &client(8)).await.unwrap();
}

/// Neither an unfinished handshake nor an idle connection delays the exit on SIGTERM.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sigterm_exits_with_connections_at_every_stage() {
    let pki = TestPki::new();
    pki.write("revoked.crl", pki.ca.revoke(&[66]));
    let server = MutualTlsServer::start(&pki);
    let alice = pki.client(Some(&issue(&pki, Leaf::named("alice").serial(7))));
    let mut half = TcpStream::connect(server.calls).await.unwrap();
    half.write_all(b"\x16\x03\x01").await.unwrap();
    let idle = grpc(server.calls, &alice).await.unwrap();
    put(server.calls, &alice).await.unwrap();
    server.process.signal("TERM");
    let ended = tokio::task::spawn_blocking(move || server.process.ended()).await.unwrap();
    ended.said(0, &["\"stopped\"", "SIGTERM"]);
    assert_eq!(rest(&mut half).await, b"");
    drop(idle);
}

/// Kubernetes uses client certificates without enabling etcd's authentication.
#[tokio::test]
async fn audit_log_selects_and_names_client_certificates() {
    let pki = TestPki::new();
    pki.write("revoked.crl", pki.ca.revoke(&[]));
    let log = pki.path("audit.log");
    let policy = format!("output: {log:?}\nrules: [{{level: metadata, users: alice}}]");
    let policy = pki.write("policy.yaml", policy);
    let server = MutualTlsServer::with_flags(&pki, &["--audit-policy", policy.to_str().unwrap()]);
    for name in ["alice", "bob"] {
        let mut client = pki.client(Some(&issue(&pki, Leaf::named(name).serial(0x1234))));
        put(server.calls, &client).await.unwrap();
        client.alpn_protocols.clear();
        http1(dial(server.pages, &client).await.unwrap(), "POST /v3/maintenance/status").await;
    }
    let text = std::fs::read_to_string(log).unwrap();
    assert_eq!(text.lines().count(), 2, "{text}");
    for line in text.lines() {
        let record: serde_json::Value = serde_json::from_str(line).unwrap();
        assert_eq!(record["certificate"]["subject"], "CN=alice");
        assert_eq!(record["certificate"]["serial"], "1234");
    }
}
