//! A member that is still starting answers its probes, and makes all other clients wait.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::process::Command;

use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::encryption::FLAG;
use super::kms::{listen, store_with_kms};
use super::running::{Process, free_address, meridian};
use crate::support::soon;
use crate::tls::served::{dial, grpc, http1, rest};
use crate::tls::support::{Leaf, TestPki};

async fn get(address: SocketAddr, path: &str) -> String {
    http1(TcpStream::connect(address).await.unwrap(), &format!("GET {path}")).await
}

fn assert_response(response: &str, status: u16, words: &str) {
    assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{response}");
    assert!(response.contains(words), "no {words:?} in {response}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn probes_are_answered_while_the_database_is_away() {
    let dir = tempfile::tempdir().unwrap();
    let silent_database = TcpListener::bind("127.0.0.1:0").unwrap();
    let clients = free_address();
    let metrics = free_address();
    let mut command = meridian(dir.path(), clients);
    command.arg(format!("--journal=postgres://me@{}/db", silent_database.local_addr().unwrap()));
    command.arg(format!("--listen-metrics-urls=http://{metrics}"));
    command.arg(format!("--listen-peer-urls=http://{}", free_address()));
    let process = Process::spawn(command, clients);
    process.says(&["opening the journal"]);

    for address in [clients, metrics] {
        assert_response(&get(address, "/livez").await, 200, "ok");
        for path in ["/readyz", "/readyz?verbose", "/readyz/linearizable_read", "/health"] {
            assert_response(&get(address, path).await, 503, "waiting for the journal's database");
        }
        let page = get(address, "/metrics").await;
        assert_response(&page, 200, "\netcd_server_has_leader 0\n");
        assert_response(&page, 200, "\nmeridian_verdict 2\n");
        assert_response(&page, 200, "{check=\"starting\",severity=\"critical\"} 1\n");
    }

    process.signal("TERM");
    process.ended().said(0, &["SIGTERM"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn clients_that_connect_during_the_start_are_served_after_it() {
    let store = store_with_kms();
    let pki = TestPki::new();
    let secure = free_address();
    let plain = free_address();
    let process = store.spawn(&[
        FLAG,
        &format!("--listen-client-urls=https://{secure},http://{plain}"),
        &format!("--cert-file={}", pki.path("server.crt").display()),
        &format!("--key-file={}", pki.path("server.key").display()),
        &format!("--trusted-ca-file={}", pki.path("ca.crt").display()),
    ]);
    process.says(&["waiting for the KMS plugin"]);

    let tls = pki.client(Some(&pki.ca.sign(&Leaf::named("client"))));
    let mut client = grpc(secure, &tls).await.unwrap();
    let put = tokio::spawn(async move { client.put("key", "value").await });
    let mut version = TcpStream::connect(plain).await.unwrap();
    version.write_all(b"GET /version HTTP/1.0\r\n\r\n").await.unwrap();

    // These probes connect later than the clients above, which have therefore been accepted too.
    let mut like_curl = tls.clone();
    like_curl.alpn_protocols.push(b"http/1.1".to_vec());
    let stream = dial(secure, &like_curl).await.unwrap();
    assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
    assert_response(&http1(stream, "GET /readyz").await, 503, "KMS plugin");
    assert_response(&get(plain, "/livez").await, 200, "ok");
    assert!(!put.is_finished());

    listen(&store);
    soon(put).await.unwrap();
    assert!(String::from_utf8(rest(&mut version).await).unwrap().contains("etcdserver"));
    assert_response(&get(plain, "/readyz").await, 200, "ok");
}

/// A checkpoint that is a FIFO without a writer blocks the start as a large one does.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn loading_a_checkpoint_delays_neither_probes_nor_sigterm() {
    let dir = tempfile::tempdir().unwrap();
    let pipe =
        dir.path().join("member/meridian/checkpoints").join("00000000000000000001.checkpoint");
    let first = Process::start(dir.path());
    first.signal("KILL");
    first.ended();
    fs::create_dir_all(dir.path().join("member/meridian/checkpoints")).unwrap();
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let address = free_address();
    let process = Process::spawn(meridian(dir.path(), address), address);
    process.says(&["opened the journal"]);

    soon(async { while !get(address, "/readyz").await.contains("loading the checkpoint") {} })
        .await;
    assert_response(&get(address, "/livez").await, 200, "ok");
    process.signal("TERM");
    process.ended().said(0, &["SIGTERM during the recovery"]);
}
