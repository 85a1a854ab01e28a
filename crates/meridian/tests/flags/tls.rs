//! TLS flags for clients.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::version::{TLS12, TLS13};
use rustls::{CipherSuite, ClientConfig};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::command;
use crate::process::running::{Process, free_address};
use crate::support::soon;
use crate::tls::served::dial;
use crate::tls::support::{Ca, Leaf, TestPki, client_of_versions};

const CERTIFICATE: [&str; 2] = ["--cert-file=server.crt", "--key-file=server.key"];

/// Starts a server in the folder of `pki`, whose CA also stands for those of the system.
fn start(pki: &TestPki, flags: &[&str]) -> Process {
    let address = free_address();
    let mut command = command(pki.folder.path(), address, flags);
    command.arg(format!("--listen-client-urls=https://{address}"));
    command.env("SSL_CERT_FILE", pki.path("ca.crt"));
    Process::run(command, address)
}

fn start_with_certificate(pki: &TestPki, flags: &[&str]) -> Process {
    start(pki, &[&CERTIFICATE, flags].concat())
}

/// With TLS 1.3 a client learns that it was rejected only when it reads, so this makes a request.
pub(super) async fn is_served(address: SocketAddr, mut client: ClientConfig) -> bool {
    client.alpn_protocols.clear();
    let Ok(mut stream) = dial(address, &client).await else { return false };
    drop(stream.write_all(b"GET /version HTTP/1.1\r\nhost: x\r\n\r\n").await);
    let mut start = [0; 8];
    soon(stream.read_exact(&mut start)).await.is_ok() && start == *b"HTTP/1.1"
}

/// Asserts that `address` has TLS with a certificate of no known CA, and that `file` was made.
pub(super) async fn assert_self_signed(address: SocketAddr, pki: &TestPki, file: &Path) {
    let error = dial(address, &pki.client(None)).await.unwrap_err();
    assert!(error.to_string().contains("invalid peer certificate"), "{error}");
    assert!(file.exists());
}

#[tokio::test]
async fn clients_need_a_certificate_only_if_a_flag_says_so() {
    let pki = TestPki::new();
    let known = pki.ca.sign(&Leaf::named("known"));
    let stranger = Ca::new("other").sign(&Leaf::named("stranger"));
    for (flags, is_open) in
        [(&[][..], true), (&["--trusted-ca-file=ca.crt"], false), (&["--client-cert-auth"], false)]
    {
        let server = start_with_certificate(&pki, flags);
        assert!(is_served(server.address, pki.client(Some(&known))).await, "{flags:?}");
        for pair in [None, Some(&stranger)] {
            assert_eq!(is_served(server.address, pki.client(pair)).await, is_open, "{flags:?}");
        }
    }
}

#[tokio::test]
async fn only_clients_with_an_allowed_host_name_are_served() {
    let pki = TestPki::new();
    let flags = ["--trusted-ca-file=ca.crt", "--client-cert-allowed-hostname=a.example"];
    let server = start_with_certificate(&pki, &flags);
    for (host, is_allowed) in [("a.example", true), ("b.example", false)] {
        let pair = pki.ca.sign(&Leaf::named("client").hosts(&[host]));
        assert_eq!(is_served(server.address, pki.client(Some(&pair))).await, is_allowed, "{host}");
    }
}

#[tokio::test]
async fn only_clients_with_an_allowed_common_name_are_served() {
    let pki = TestPki::new();
    let address = free_address();
    let security =
        "{cert-file: server.crt, key-file: server.key, trusted-ca-file: ca.crt, allowed-cn: [a]}";
    let settings =
        format!("listen-client-urls: https://{address}\nclient-transport-security: {security}");
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.current_dir(&pki.folder).arg("--config-file").arg(pki.write("etcd.yaml", settings));
    command.stderr(Stdio::piped());
    let _server = Process::run(command, address);

    for (name, is_allowed) in [("a", true), ("b", false)] {
        let pair = pki.ca.sign(&Leaf::named(name));
        assert_eq!(is_served(address, pki.client(Some(&pair))).await, is_allowed, "{name}");
    }
}

#[tokio::test]
async fn only_the_configured_versions_and_suites_are_negotiated() {
    let pki = TestPki::new();
    let client = |version| client_of_versions(&pki.ca.pem(), &[version]);

    let server = start_with_certificate(&pki, &["--tls-min-version=TLS1.3"]);
    assert!(is_served(server.address, client(&TLS13)).await);
    assert!(!is_served(server.address, client(&TLS12)).await);
    drop(server);

    let suite = "--cipher-suites=TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256";
    let server = start_with_certificate(&pki, &["--tls-max-version=TLS1.2", suite]);
    assert!(!is_served(server.address, client(&TLS13)).await);
    let stream = dial(server.address, &client(&TLS12)).await.unwrap();
    let negotiated = stream.get_ref().1.negotiated_cipher_suite().unwrap().suite();
    assert_eq!(negotiated, CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256);
}

#[tokio::test]
async fn a_certificate_is_generated_for_the_configured_years() {
    let pki = TestPki::new();
    let server = start(&pki, &["--auto-tls", "--self-signed-cert-validity=200"]);
    let file = pki.path("data/fixtures/client/cert.pem");
    assert_self_signed(server.address, &pki, &file).await;

    // DER's GeneralizedTime of 15 characters, in the 23rd century.
    let certificate = CertificateDer::from_pem_file(file).unwrap();
    assert!(certificate.windows(4).any(|bytes| bytes == b"\x18\x0f22"));
}
