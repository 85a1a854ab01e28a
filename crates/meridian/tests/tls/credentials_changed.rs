//! Reloading credentials: changes apply to new connections, and invalid files never replace valid
//! ones.

use std::fs;
use std::os::unix::fs::symlink;
use std::sync::Arc;

use config::Tls;
use security::Credentials;

use crate::tls::support::{
    Ca, Leaf, TestPki, connect_as, handshake, handshake_or_reason, replace, warnings,
};

#[tokio::test]
async fn new_certificate_applies_to_the_next_connection() {
    let pki = TestPki::new();
    let credentials = Credentials::open(&pki.plain()).unwrap();
    let before = connect_as(&credentials, &pki, None).await.unwrap().presented;
    let renewed = pki.ca.sign(&Leaf::server().serial(2));
    replace(&pki.path("server.crt"), &renewed.cert);
    let between = connect_as(&credentials, &pki, None).await.unwrap().presented;
    assert_eq!(between, before, "a certificate without its key is not shown");
    replace(&pki.path("server.key"), &renewed.key);
    let after = connect_as(&credentials, &pki, None).await.unwrap().presented;
    assert_ne!(after, before);
}

#[tokio::test]
async fn symlink_swap_reloads_the_certificate() {
    let pki = TestPki::new();
    for (folder, serial) in [("..one", 1), ("..two", 2)] {
        fs::create_dir(pki.path(folder)).unwrap();
        pki.write_pair(&format!("{folder}/tls"), &pki.ca.sign(&Leaf::server().serial(serial)));
    }
    symlink("..one", pki.path("..data")).unwrap();
    for name in ["tls.crt", "tls.key"] {
        symlink(format!("..data/{name}"), pki.path(name)).unwrap();
    }
    let tls = Tls { cert_file: pki.path("tls.crt"), key_file: pki.path("tls.key"), ..pki.plain() };
    let credentials = Credentials::open(&tls).unwrap();
    let before = connect_as(&credentials, &pki, None).await.unwrap().presented;
    symlink("..two", pki.path("..data_tmp")).unwrap();
    fs::rename(pki.path("..data_tmp"), pki.path("..data")).unwrap();
    let after = connect_as(&credentials, &pki, None).await.unwrap().presented;
    assert_ne!(after, before);
}

#[tokio::test]
async fn invalid_file_keeps_the_previous_credentials() {
    let pki = TestPki::new();
    let credentials = Credentials::open(&pki.mutual()).unwrap();
    let alice = pki.ca.sign(&Leaf::named("alice"));
    let before = connect_as(&credentials, &pki, Some(&alice)).await.unwrap().presented;
    for name in ["server.crt", "server.key", "ca.crt"] {
        let whole = fs::read(pki.path(name)).unwrap();
        for rest in [&b""[..], &whole[..whole.len() / 2], b"garbage"] {
            pki.write(name, rest);
            let presented = connect_as(&credentials, &pki, Some(&alice)).await.unwrap().presented;
            assert_eq!(presented, before, "{name}");
        }
        fs::remove_file(pki.path(name)).unwrap();
        let presented = connect_as(&credentials, &pki, Some(&alice)).await.unwrap().presented;
        assert_eq!(presented, before, "{name}");
        pki.write(name, whole);
    }
    pki.write_pair("server", &pki.ca.sign(&Leaf::server().serial(2)));
    let presented = connect_as(&credentials, &pki, Some(&alice)).await.unwrap().presented;
    assert_ne!(presented, before, "once the files are whole, they are in force");
}

#[test]
fn invalid_file_is_logged_once() {
    let pki = TestPki::new();
    let credentials = Credentials::open(&pki.mutual()).unwrap();
    let logged = warnings(|| {
        pki.write("server.key", "garbage");
        for _ in 0..50 {
            drop(credentials.current());
        }
        fs::remove_file(pki.path("ca.crt")).unwrap();
        for _ in 0..50 {
            drop(credentials.current());
        }
    });
    assert_eq!(logged.len(), 2, "{logged:?}");
    let name = |name| pki.path(name).display().to_string();
    assert!(logged[0].contains(&format!("--key-file {}: is not PEM", name("server.key"))));
    assert!(logged[1].contains(&format!("--trusted-ca-file {}: No such file", name("ca.crt"))));
}

#[tokio::test]
async fn replacing_the_ca_changes_the_accepted_clients() {
    let pki = TestPki::new();
    let credentials = Credentials::open(&pki.mutual()).unwrap();
    let other = Ca::new("other-ca");
    let alice = pki.ca.sign(&Leaf::named("alice"));
    let olga = other.sign(&Leaf::named("olga"));
    connect_as(&credentials, &pki, Some(&alice)).await.unwrap();
    assert!(connect_as(&credentials, &pki, Some(&olga)).await.is_err());
    replace(&pki.path("ca.crt"), pki.ca.pem() + &other.pem());
    connect_as(&credentials, &pki, Some(&alice)).await.unwrap();
    connect_as(&credentials, &pki, Some(&olga)).await.unwrap();
    replace(&pki.path("ca.crt"), other.pem());
    assert!(connect_as(&credentials, &pki, Some(&alice)).await.is_err());
    connect_as(&credentials, &pki, Some(&olga)).await.unwrap();
}

#[tokio::test]
async fn a_revocation_holds_for_the_next_connection() {
    let pki = TestPki::new();
    let crl = pki.write("crl", pki.ca.revoke(&[100]));
    let tls = Tls { client_crl_file: Some(crl.clone()), ..pki.mutual() };
    let credentials = Credentials::open(&tls).unwrap();
    let clients: Vec<_> =
        (101..104).map(|serial| pki.ca.sign(&Leaf::named("c").serial(serial))).collect();
    // Overwrite in place with the same size, within the file system's timestamp granularity.
    for revoked in [101, 102, 103, 101, 103] {
        fs::write(&crl, pki.ca.revoke(&[revoked])).unwrap();
        for (serial, client) in (101..).zip(&clients) {
            let result = connect_as(&credentials, &pki, Some(client)).await;
            assert_eq!(result.is_err(), serial == revoked, "{serial} of {revoked}");
        }
    }
}

/// Neither a TLS 1.3 ticket nor a TLS 1.2 session bypasses a revocation.
#[tokio::test]
async fn no_session_outlives_a_revocation() {
    let pki = TestPki::new();
    let crl = pki.write("crl", pki.ca.revoke(&[]));
    let alice = pki.ca.sign(&Leaf::named("alice").serial(5));
    for versions in [config::TlsVersions::Only12, config::TlsVersions::Only13] {
        replace(&crl, pki.ca.revoke(&[]));
        let tls = Tls { client_crl_file: Some(crl.clone()), versions, ..pki.mutual() };
        let credentials = Credentials::open(&tls).unwrap();
        let client = Arc::new(pki.client(Some(&alice)));
        handshake(credentials.current(), &client).await.unwrap();
        handshake(credentials.current(), &client).await.unwrap();
        replace(&crl, pki.ca.revoke(&[5]));
        let reason = handshake_or_reason(&credentials, client).await.err().unwrap();
        assert!(reason.contains("(CN=alice) is refused: it is revoked (serial 05)"), "{reason}");
    }
}

#[tokio::test]
async fn invalid_revocation_list_rejects_all_clients() {
    let pki = TestPki::new();
    let crl = pki.path("crl");
    let tls = Tls { client_crl_file: Some(crl.clone()), ..pki.mutual() };
    let credentials = Credentials::open(&tls).expect("as etcd, it starts");
    let alice = pki.ca.sign(&Leaf::named("alice"));
    let list = pki.ca.revoke(&[77]);
    let mut damaged = list.clone();
    damaged.truncate(list.len() - 1);
    let pem = b"-----BEGIN X509 CRL-----\n".to_vec();
    for (bad, why) in [
        (None, "No such file"),
        (Some(damaged), "is not a revocation list in DER"),
        (Some(Vec::new()), "is not a revocation list in DER"),
        (Some(pem), "is PEM, and etcd and this server read DER"),
        (Some([list.clone(), vec![0]].concat()), "has 1 bytes after the revocation list"),
    ] {
        if let Some(bytes) = bad {
            replace(&crl, bytes);
        }
        let reason = connect_as(&credentials, &pki, Some(&alice)).await.err().unwrap();
        let file = format!("--client-crl-file {}: {why}", crl.display());
        assert!(reason.contains(&file), "{reason}");
        replace(&crl, &list);
        connect_as(&credentials, &pki, Some(&alice)).await.unwrap();
        fs::remove_file(&crl).unwrap();
    }
    let reason = connect_as(&credentials, &pki, Some(&alice)).await.err().unwrap();
    assert!(reason.contains("No such file"), "{reason}");
}
