//! Handshakes that succeed with the initial credentials.

use std::sync::Arc;

use config::{AllowedClients, Tls, TlsVersions};
use rcgen::{
    PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384, PKCS_ECDSA_P521_SHA512, PKCS_ED25519,
    PKCS_RSA_SHA256,
};
use rustls::{CipherSuite, ProtocolVersion};
use security::{ClientCertificate, Credentials};
use tls::ServerVerifier;

use crate::tls::support::{Ca, Leaf, TestPki, client_of_versions, connect_as, fixture, handshake};

#[tokio::test]
async fn trusted_client_is_accepted_and_identified() {
    let pki = TestPki::new();
    let credentials = Credentials::open(&pki.mutual()).unwrap();
    let pair = pki.ca.sign(&Leaf::named("alice"));
    let done = connect_as(&credentials, &pki, Some(&pair)).await.unwrap();
    assert_eq!(done.protocol.as_deref(), Some(&b"h2"[..]));
    let caller = ClientCertificate::from_chain(done.chain.as_deref());
    assert_eq!(&*caller.unwrap().common_name, "alice");
}

#[tokio::test]
async fn any_client_is_accepted_without_client_auth() {
    let pki = TestPki::new();
    let crl = pki.write("crl", pki.ca.revoke(&[1]));
    let idle = AllowedClients::Hostnames(vec!["a".to_owned()]);
    let tls = Tls { client_crl_file: Some(crl), allowed: idle, ..pki.plain() };
    let credentials = Credentials::open(&tls).unwrap();
    let untrusted = Ca::new("other").sign(&Leaf::named("mallory"));
    for pair in [None, Some(&untrusted)] {
        let done = connect_as(&credentials, &pki, pair).await.unwrap();
        assert_eq!(ClientCertificate::from_chain(done.chain.as_deref()), None);
    }
}

#[tokio::test]
async fn all_key_types_work_for_server_and_client() {
    for kind in [
        &PKCS_ECDSA_P256_SHA256,
        &PKCS_ECDSA_P384_SHA384,
        &PKCS_ECDSA_P521_SHA512,
        &PKCS_ED25519,
        &PKCS_RSA_SHA256,
    ] {
        let pki = TestPki::new();
        pki.write_pair("server", &pki.ca.sign(&Leaf::server().kind(kind)));
        let credentials = Credentials::open(&pki.mutual()).unwrap();
        let pair = pki.ca.sign(&Leaf::named("alice").kind(kind));
        connect_as(&credentials, &pki, Some(&pair)).await.unwrap();
    }
}

/// All key formats and types that Go's servers accept. TLS 1.3 has no signature scheme for P-224.
#[tokio::test]
async fn legacy_server_keys_work() {
    let pki = TestPki::new();
    for (name, versions) in [
        ("sec1.pem", rustls::ALL_VERSIONS),
        ("pkcs1.pem", rustls::ALL_VERSIONS),
        ("rsa1024.pem", rustls::ALL_VERSIONS),
        ("p224.pem", &[&rustls::version::TLS12]),
    ] {
        let both = pki.write(name, fixture(name));
        let tls = Tls { cert_file: both.clone(), key_file: both, ..pki.plain() };
        let credentials = Credentials::open(&tls).unwrap();
        for version in versions {
            let mut client = client_of_versions(&pki.ca.pem(), &[version]);
            let any = Arc::new(ServerVerifier::trusting_all());
            client.dangerous().set_certificate_verifier(any);
            let done = handshake(credentials.current(), &Arc::new(client)).await.unwrap();
            assert!(done.presented.is_some(), "{name} {version:?}");
        }
    }
}

#[tokio::test]
async fn intermediates_work_for_server_and_client() {
    let pki = TestPki::new();
    let intermediate = pki.ca.sign_ca("middle", 9);
    let with_intermediate = |leaf: &Leaf| {
        let mut pair = intermediate.sign(leaf);
        pair.cert += &intermediate.pem();
        pair
    };
    pki.write_pair("server", &with_intermediate(&Leaf::server()));
    let credentials = Credentials::open(&pki.mutual()).unwrap();
    let pair = with_intermediate(&Leaf::named("alice"));
    connect_as(&credentials, &pki, Some(&pair)).await.unwrap();
    let alone = intermediate.sign(&Leaf::named("alice"));
    let reason = connect_as(&credentials, &pki, Some(&alone)).await.err().unwrap();
    assert!(
        reason.contains("(CN=middle) is an unknown CA: trust that CA, or send the intermediate"),
        "{reason}"
    );
}

#[tokio::test]
async fn configured_versions_and_suites_are_negotiated() {
    let suite = CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256;
    for (versions, suites, expected) in [
        (TlsVersions::Both, vec![], (ProtocolVersion::TLSv1_3, None)),
        (TlsVersions::Only13, vec![], (ProtocolVersion::TLSv1_3, None)),
        (TlsVersions::Both, vec![suite], (ProtocolVersion::TLSv1_3, None)),
        (TlsVersions::Only12, vec![suite], (ProtocolVersion::TLSv1_2, Some(suite))),
    ] {
        let pki = TestPki::new();
        let tls = Tls { versions, cipher_suites: suites, ..pki.plain() };
        let credentials = Credentials::open(&tls).unwrap();
        let done = connect_as(&credentials, &pki, None).await.unwrap();
        assert_eq!(done.version, Some(expected.0));
        assert!(expected.1.is_none() || done.suite == expected.1);
    }
}

#[tokio::test]
async fn sessions_resume_only_without_client_auth() {
    let pki = TestPki::new();
    let pair = pki.ca.sign(&Leaf::named("alice"));
    for versions in [TlsVersions::Only12, TlsVersions::Only13] {
        for (tls, pair, resumed) in [(pki.plain(), None, true), (pki.mutual(), Some(&pair), false)]
        {
            let credentials = Credentials::open(&Tls { versions, ..tls }).unwrap();
            let client = Arc::new(pki.client(pair));
            for again in [false, resumed] {
                let done = handshake(credentials.current(), &client).await.unwrap();
                assert_eq!(done.resumed, again, "{versions:?}");
            }
        }
    }
}
