//! Certificates as tutorials and CAs make them for etcd, and those that neither etcd nor this
//! server takes. `conformance/compatibility/certificates` compares some hundred more with a real
//! etcd.

use std::sync::Arc;

use config::Tls;
use rcgen::ExtendedKeyUsagePurpose;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use security::Credentials;
use tls::{Names, Roots, ServerVerifier};

use crate::tls::support::{Ca, Leaf, Pair, TestPki, connect_as, fixture, handshake_or_reason};

/// One certificate is the server's, the client's and the CA of both: `openssl req -x509`.
#[tokio::test]
async fn one_self_signed_certificate_is_enough() {
    let pki = TestPki::new();
    for leaf in [Leaf::server().ca(), Leaf::server()] {
        let pair = leaf.usage(ExtendedKeyUsagePurpose::Any).self_signed();
        pki.write_pair("server", &pair);
        pki.write("ca.crt", &pair.cert);
        let credentials = Credentials::open(&pki.mutual()).unwrap();
        let mut roots = Roots::default();
        roots.add(CertificateDer::from_pem_slice(pair.cert.as_bytes()).unwrap()).unwrap();
        let verifier = ServerVerifier::new(Arc::new(roots), Names::Alternative);
        let mut client = pki.client(Some(&pair));
        client.dangerous().set_certificate_verifier(Arc::new(verifier));
        handshake_or_reason(&credentials, Arc::new(client)).await.unwrap();
    }
}

/// `openssl x509 -req` without extensions makes a certificate of version 1.
#[tokio::test]
async fn version_1_certificate_is_accepted() {
    let pki = TestPki::new();
    pki.write("ca.crt", fixture("old-ca.pem"));
    let credentials = Credentials::open(&pki.mutual()).unwrap();
    let both = fixture("v1.pem");
    let pair = Pair { cert: both.clone(), key: both };
    connect_as(&credentials, &pki, Some(&pair)).await.unwrap();
}

#[tokio::test]
async fn a_client_needs_a_certificate_for_clients_and_a_chain_to_the_ca() {
    let pki = TestPki::new();
    let credentials = Credentials::open(&pki.mutual()).unwrap();
    let below = |intermediate: &Ca, leaf: &Leaf| {
        let mut pair = intermediate.sign(leaf);
        pair.cert += &intermediate.pem();
        pair
    };
    let alice = Leaf::named("alice");
    // The issuer is signed by the CA but is not a CA itself.
    let not_a_ca = pki.ca.sign_leaf(&Leaf::named("bob"));
    let intermediate = pki.ca.sign_ca("middle", 9);
    let same_name = pki.ca.sign_ca("middle", 10);
    let mut both = intermediate.sign(&alice);
    both.cert += &(same_name.pem() + &intermediate.pem());
    for (what, pair, refused) in [
        ("any usage", pki.ca.sign(&alice.clone().usage(ExtendedKeyUsagePurpose::Any)), None),
        ("a CA as client", pki.ca.sign(&alice.clone().ca()), None),
        ("an intermediate CA", below(&intermediate, &alice), None),
        ("two CAs of one name", both, None),
        ("for servers", pki.ca.sign(&Leaf::server()), Some("lacks clientAuth")),
        ("below a client", below(&not_a_ca, &alice), Some("not the certificate of a CA")),
        ("self-signed", alice.self_signed(), Some("(CN=alice) is an unknown CA")),
    ] {
        let reason = connect_as(&credentials, &pki, Some(&pair)).await.err();
        match (&reason, refused) {
            (Some(reason), Some(part)) => assert!(reason.contains(part), "{what}: {reason}"),
            _ => assert_eq!(reason.as_deref(), refused, "{what}"),
        }
    }
}

/// A client certificate listed in the CA file is trusted regardless of its issuer.
#[tokio::test]
async fn a_certificate_that_is_trusted_itself_needs_no_ca() {
    let pki = TestPki::new();
    let untrusted = Ca::new("other").sign(&Leaf::named("mallory"));
    pki.write("ca.crt", pki.ca.pem() + &untrusted.cert);
    let credentials = Credentials::open(&Tls { ..pki.mutual() }).unwrap();
    connect_as(&credentials, &pki, Some(&untrusted)).await.unwrap();
    let another = Ca::new("other").sign(&Leaf::named("mallory"));
    connect_as(&credentials, &pki, Some(&another)).await.err().unwrap();
}

/// Editors write a byte order mark, PowerShell's `>` UTF-16, Windows other line ends; `cat` joins
/// such files.
#[tokio::test]
async fn files_are_read_whole_however_they_were_saved() {
    let marked = |text: &str| format!("\u{feff}{text}").into_bytes();
    let wide = |text: &str| {
        let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>()
    };
    let pki = TestPki::new();
    let other = Ca::new("other");
    let text = |name: &str| std::fs::read_to_string(pki.path(name)).unwrap();
    let cert = text("server.crt");
    let key = text("server.key");
    let both = other.pem() + &pki.ca.pem();
    let joined = [marked(&other.pem()), marked(&pki.ca.pem())].concat();
    for (cert, key, cas) in [
        (marked(&cert), marked(&key), marked(&both)),
        (wide(&cert), wide(&key), wide(&both)),
        (cert.into_bytes(), key.into_bytes(), joined),
    ] {
        for (name, contents) in [("server.crt", cert), ("server.key", key), ("ca.crt", cas)] {
            pki.write(name, contents);
        }
        let credentials = Credentials::open(&pki.mutual()).unwrap();
        for ca in [&other, &pki.ca] {
            let alice = ca.sign(&Leaf::named("alice"));
            connect_as(&credentials, &pki, Some(&alice)).await.unwrap();
        }
    }
}
