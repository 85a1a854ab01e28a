//! Rejected handshakes and their explanations.

use std::sync::Arc;

use config::{AllowedClients, Tls, TlsVersions};
use rustls::version::{TLS12, TLS13};
use security::Credentials;
use tokio::io::AsyncWriteExt;
use tokio_rustls::TlsAcceptor;

use crate::tls::support::{Ca, Leaf, TestPki, client, client_of_versions, connect_as, handshake};

#[track_caller]
fn assert_reason(reason: Option<String>, part: &str) {
    let reason = reason.expect("a refusal");
    assert!(reason.contains(part), "{reason}, not {part}");
}

#[tokio::test]
async fn each_invalid_certificate_gets_its_own_reason() {
    let pki = TestPki::new();
    let credentials = Credentials::open(&pki.mutual()).unwrap();
    let file = format!("see --trusted-ca-file {}", pki.path("ca.crt").display());
    let sign = |leaf: Leaf| Some(pki.ca.sign(&leaf));
    let untrusted = Ca::new("other").sign(&Leaf::named("mallory"));
    let same_name = Ca::new("our-ca").sign(&Leaf::named("mallory"));
    for (pair, part) in [
        (None, "the client sent no certificate"),
        (None, &*file),
        (
            Some(untrusted.clone()),
            "(CN=mallory) is refused: its issuer (CN=other) is an unknown CA",
        ),
        (Some(untrusted), &*file),
        (
            sign(Leaf::named("x").expired()),
            "(CN=x) is refused: it expired at 2021-01-01T00:00:00Z; renew it",
        ),
        (sign(Leaf::named("x").years(2080, 2090)), "is valid only from 2080-01-01T00:00:00Z"),
        (sign(Leaf::server()), "not valid for clients: its extended key usage lacks clientAuth"),
        (Some(same_name), "it has the issuer's name, but its key did not sign the certificate"),
    ] {
        assert_reason(connect_as(&credentials, &pki, pair.as_ref()).await.err(), part);
    }
}

#[tokio::test]
async fn client_of_an_expired_ca_is_rejected() {
    let pki = TestPki::new();
    let old = Ca::valid("old-ca", 2020, 2021);
    pki.write("ca.crt", old.pem());
    let pair = old.sign(&Leaf::named("alice"));
    let credentials = Credentials::open(&pki.mutual()).unwrap();
    let part = "its issuer (CN=old-ca) is not valid: it expired at 2021-01-01";
    assert_reason(connect_as(&credentials, &pki, Some(&pair)).await.err(), part);
    pki.write("ca.crt", old.pem() + &pki.ca.pem());
    assert!(connect_as(&credentials, &pki, Some(&pair)).await.is_err());
    let alice = pki.ca.sign(&Leaf::named("alice"));
    connect_as(&credentials, &pki, Some(&alice)).await.unwrap();
}

#[tokio::test]
async fn revoked_leaf_or_intermediate_is_rejected() {
    let pki = TestPki::new();
    let crl = pki.write("crl", pki.ca.revoke(&[0x8f01, 9]));
    let tls = Tls { client_crl_file: Some(crl.clone()), ..pki.mutual() };
    let credentials = Credentials::open(&tls).unwrap();
    let alice = pki.ca.sign(&Leaf::named("alice").serial(0x8f01));
    let reason = connect_as(&credentials, &pki, Some(&alice)).await.err().unwrap();
    let expected = format!(
        "the client's certificate (CN=alice) is refused: it is revoked (serial 8f01); see \
         --client-crl-file {}",
        crl.display()
    );
    assert_eq!(reason, expected);
    let intermediate = pki.ca.sign_ca("middle", 9);
    let mut bob = intermediate.sign(&Leaf::named("bob").serial(3));
    bob.cert += &intermediate.pem();
    assert_reason(
        connect_as(&credentials, &pki, Some(&bob)).await.err(),
        "came with it (CN=middle) is revoked (serial 09)",
    );
    let carol = pki.ca.sign(&Leaf::named("carol").serial(0x8f02));
    connect_as(&credentials, &pki, Some(&carol)).await.unwrap();
}

#[tokio::test]
async fn only_allowed_names_are_accepted() {
    let pki = TestPki::new();
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
    let allowed = AllowedClients::CommonNames(names(&["alice", "bob"]));
    let credentials = Credentials::open(&Tls { allowed, ..pki.mutual() }).unwrap();
    let rejection = async |credentials: &Credentials, leaf: Leaf| {
        connect_as(credentials, &pki, Some(&pki.ca.sign(&leaf))).await.err()
    };
    assert_eq!(rejection(&credentials, Leaf::named("bob")).await, None);
    // A DNS name does not count as a common name.
    let mallory = Leaf::named("mallory").hosts(&["alice"]);
    assert_reason(rejection(&credentials, mallory).await, "its common name \"mallory\" is not in");

    let allowed = AllowedClients::Hostnames(names(&["api.example.com", "10.0.0.7"]));
    let credentials = Credentials::open(&Tls { allowed, ..pki.mutual() }).unwrap();
    for hosts in [&["x", "api.example.com"][..], &["*.example.com"], &["10.0.0.7"]] {
        assert_eq!(rejection(&credentials, Leaf::named("c").hosts(hosts)).await, None, "{hosts:?}");
    }
    let part = "(CN=api.example.com) is refused: it is valid for a.b, 10.0.0.8, and for nothing in \
         --client-";
    let leaf = Leaf::named("api.example.com").hosts(&["a.b", "10.0.0.8"]);
    assert_reason(rejection(&credentials, leaf).await, part);
    assert_reason(rejection(&credentials, Leaf::named("c")).await, "is valid for no names");
    let allowed = AllowedClients::Hostnames(names(&[""]));
    let credentials = Credentials::open(&Tls { allowed, ..pki.mutual() }).unwrap();
    assert_reason(rejection(&credentials, Leaf::named("c")).await, "is valid for no names");
}

#[tokio::test]
async fn plaintext_and_early_close_have_distinct_reasons() {
    let pki = TestPki::new();
    let credentials = Credentials::open(&pki.plain()).unwrap();
    for (bytes, part) in [
        (&b"GET /health HTTP/1.1\r\nHost: a\r\n\r\n"[..], "plaintext on a TLS port"),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "plaintext on a TLS port"),
        (b"", "closed the connection before the handshake was done"),
        (b"\x16\x03\x01\x02\x00\x01", "closed the connection before the handshake was done"),
    ] {
        assert_reason(Some(reason_for(&credentials, bytes).await), part);
    }
}

/// The explanation for a client that sends these bytes and closes.
async fn reason_for(credentials: &Credentials, bytes: &[u8]) -> String {
    let (near, mut far) = tokio::io::duplex(1 << 10);
    far.write_all(bytes).await.unwrap();
    far.shutdown().await.unwrap();
    let accepted = TlsAcceptor::from(credentials.current()).accept(near).await;
    credentials.reason(&accepted.err().unwrap())
}

#[tokio::test]
async fn client_alerts_are_explained() {
    let pki = TestPki::new();
    let credentials = Credentials::open(&pki.plain()).unwrap();
    let file = format!("--cert-file {}", pki.path("server.crt").display());
    let other = Arc::new(client(&Ca::new("other").pem(), None));
    let error = handshake(credentials.current(), &other).await.err().unwrap();
    let reason = credentials.reason(&error);
    assert!(reason.contains("does not trust this server's certificate"), "{reason}");
    assert!(reason.contains(&file), "{reason}");
    for (leaf, part) in [
        (Leaf::server().expired(), "server's certificate has expired"),
        (Leaf::server().hosts(&["elsewhere"]), "not for the name or address it dialed"),
    ] {
        pki.write_pair("server", &pki.ca.sign(&leaf));
        let reason = connect_as(&credentials, &pki, None).await.err().unwrap();
        assert!(reason.contains(part) && reason.contains(&file), "{reason}");
    }
}

#[tokio::test]
async fn version_and_suite_mismatches_are_explained() {
    let pki = TestPki::new();
    let part = "no enabled TLS version; see --tls-min-version";
    for (versions, client) in [(TlsVersions::Only13, &TLS12), (TlsVersions::Only12, &TLS13)] {
        let credentials = Credentials::open(&Tls { versions, ..pki.plain() }).unwrap();
        let client = Arc::new(client_of_versions(&pki.ca.pem(), &[client]));
        let error = handshake(credentials.current(), &client).await.err().unwrap();
        assert_reason(Some(credentials.reason(&error)), part);
    }
    // A TLS 1.1 ClientHello: one cipher suite, no extensions.
    let hello = [&[0x16, 3, 1, 0, 45, 1, 0, 0, 41, 3, 2][..], &[7; 32], &[0, 0, 2, 0, 47, 1, 0]];
    let credentials = Credentials::open(&pki.plain()).unwrap();
    assert_reason(Some(reason_for(&credentials, &hello.concat()).await), part);
    let rsa = rustls::CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256;
    let tls = Tls { cipher_suites: vec![rsa], versions: TlsVersions::Only12, ..pki.plain() };
    let credentials = Credentials::open(&tls).unwrap();
    let reason = connect_as(&credentials, &pki, None).await.err().unwrap();
    assert_reason(Some(reason), "no enabled cipher suite, or none that fits the server's key");
}
