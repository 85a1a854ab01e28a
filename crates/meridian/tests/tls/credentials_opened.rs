//! Loading credentials: errors and warnings at start, and `--auto-tls`.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use config::{SelfSigned, Tls};
use security::Credentials;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::tls::support::{Ca, Leaf, TestPki, client, fixture, handshake, warnings};

fn open_error(tls: &Tls) -> String {
    Credentials::open(tls).expect_err("unusable files").to_string()
}

#[test]
fn errors_name_the_flag_file_and_cause() {
    let pki = TestPki::new();
    let good = |name: &str| fs::read_to_string(pki.path(name)).unwrap();
    let cert = good("server.crt");
    let key = good("server.key");
    let block = |label: &str| format!("-----BEGIN {label}-----\nAAAA\n-----END {label}-----\n");
    let half = cert[..cert.len() / 2].to_owned();
    let no_pem = "hello\n".to_owned();
    for (name, flag, contents, why) in [
        ("server.crt", "--cert-file", String::new(), "is empty"),
        ("server.crt", "--cert-file", no_pem.clone(), "is not PEM"),
        ("server.crt", "--cert-file", key.clone(), "holds a key and no certificate; are the two"),
        ("server.crt", "--cert-file", half, "is damaged: "),
        ("server.key", "--key-file", String::new(), "is empty"),
        ("server.key", "--key-file", no_pem.clone(), "is not PEM: it holds no private key"),
        ("server.key", "--key-file", cert.clone(), "holds a certificate and no key; are the two"),
        ("server.key", "--key-file", fixture("encrypted.pem"), "its key is encrypted"),
        ("server.key", "--key-file", fixture("encrypted-sec1.pem"), "its key is encrypted"),
        ("server.key", "--key-file", block("OPENSSH PRIVATE KEY"), "its key is in the format of"),
        ("server.key", "--key-file", block("PRIVATE KEY"), "its key cannot be used: "),
        ("server.key", "--key-file", block("PUBLIC KEY"), "holds a public key"),
        ("server.crt", "--cert-file", block("PKCS7"), "holds PKCS #7: convert it with 'openssl"),
        ("server.crt", "--cert-file", block("CERTIFICATE REQUEST"), "holds a request for a cert"),
        ("ca.crt", "--trusted-ca-file", String::new(), "is empty"),
        ("ca.crt", "--trusted-ca-file", no_pem, "is not PEM"),
        ("ca.crt", "--trusted-ca-file", key.clone(), "holds a key and no certificate"),
    ] {
        let before = fs::read(pki.path(name)).unwrap();
        let path = pki.write(name, contents);
        let logged = open_error(&pki.mutual());
        let start = format!("{flag} {}: {why}", path.display());
        assert!(logged.starts_with(&start), "{logged}, not {start}");
        fs::remove_file(&path).unwrap();
        let logged = open_error(&pki.mutual());
        assert!(
            logged.starts_with(&format!("{flag} {}: No such file", path.display())),
            "{logged}"
        );
        fs::create_dir(&path).unwrap();
        let logged = open_error(&pki.mutual());
        assert!(
            logged.starts_with(&format!("{flag} {}: is a directory", path.display())),
            "{logged}"
        );
        fs::remove_dir(&path).unwrap();
        pki.write(name, before);
    }
    Credentials::open(&pki.mutual()).expect("all files are good again");
}

#[test]
fn key_mismatch_names_both_files() {
    let pki = TestPki::new();
    let other = pki.write("other.key", pki.ca.sign(&Leaf::server()).key);
    let logged = open_error(&Tls { key_file: other.clone(), ..pki.plain() });
    let expected = format!(
        "--key-file {} is not the key of the certificate in --cert-file {}",
        other.display(),
        pki.path("server.crt").display()
    );
    assert_eq!(logged, expected);
    let calling = Some((pki.path("server.crt"), other));
    let logged = open_error(&Tls { calling, ..pki.plain() });
    assert!(logged.contains("of the certificate in --client-cert-file"), "{logged}");
}

#[test]
fn expired_certificates_only_warn_at_start() {
    let pki = TestPki::new();
    pki.write_pair("server", &pki.ca.sign(&Leaf::server().expired()));
    pki.write("ca.crt", pki.ca.pem() + &Ca::valid("old-ca", 2020, 2021).pem());
    let logged = warnings(|| drop(Credentials::open(&pki.mutual()).unwrap()));
    assert_eq!(logged.len(), 2, "{logged:?}");
    assert!(logged[0].contains("the server's certificate has expired"), "{logged:?}");
    assert!(logged[1].contains("CN=old-ca"), "{logged:?}");
}

/// A truncated block and a key among the CAs are both logged.
#[test]
fn ignored_pem_blocks_are_logged() {
    let pki = TestPki::new();
    let key = fs::read_to_string(pki.path("server.key")).unwrap();
    let half = pki.ca.pem()[..100].to_owned() + "\n";
    pki.write("ca.crt", half + &pki.ca.pem() + &key);
    let both = pki.write("both.pem", fixture("rsa1024.pem"));
    let tls = Tls { cert_file: both.clone(), key_file: both, ..pki.mutual() };
    let logged = warnings(|| drop(Credentials::open(&tls).unwrap()));
    assert_eq!(logged.len(), 3, "{logged:?}");
    assert!(logged[0].contains("RSA with 1024 bits"), "{logged:?}");
    assert!(logged[1].contains("the PEM block in line 1 has no end"), "{logged:?}");
    assert!(logged[2].contains("the block PRIVATE KEY in line"), "{logged:?}");
}

#[tokio::test]
async fn auto_tls_matches_etcd_and_reuses_its_files() {
    let pki = TestPki::new();
    let folder = pki.path("data/fixtures/client");
    let hosts = vec!["localhost".to_owned(), "127.0.0.1".to_owned()];
    let tls = Tls {
        cert_file: folder.join("cert.pem"),
        key_file: folder.join("key.pem"),
        self_signed: Some(SelfSigned { hosts, years: 2 }),
        ..pki.plain()
    };
    let credentials = Credentials::open(&tls).unwrap();
    let text = fs::read_to_string(&tls.cert_file).unwrap();
    let mode = |path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&folder), mode(&tls.key_file)), (0o700, 0o600));

    let done = handshake(credentials.current(), &client(&pki.ca.pem(), None).into()).await;
    assert!(done.is_err(), "the certificate is self-signed");
    let (_, pem) = x509_parser::pem::parse_x509_pem(text.as_bytes()).unwrap();
    let (_, made) = X509Certificate::from_der(&pem.contents).unwrap();
    assert_eq!(made.subject().to_string(), "O=etcd");
    assert_eq!(made.public_key().parsed().unwrap().key_size(), 528, "P-521");
    let names = made.subject_alternative_name().unwrap().unwrap().value;
    assert_eq!(names.general_names.len(), 2);
    let usage = made.key_usage().unwrap().unwrap().value;
    assert!(usage.digital_signature() && usage.key_encipherment() && usage.crl_sign());
    let usage = made.extended_key_usage().unwrap().unwrap().value;
    assert!(usage.server_auth && !usage.client_auth);
    assert!(made.is_ca());
    let valid = made.validity();
    let length = valid.not_after.timestamp() - valid.not_before.timestamp();
    assert_eq!(length, 2 * 365 * 24 * 3600);

    Credentials::open(&tls).unwrap();
    assert_eq!(fs::read_to_string(&tls.cert_file).unwrap(), text, "it is found again");
    fs::remove_file(&tls.key_file).unwrap();
    Credentials::open(&tls).unwrap();
    assert_ne!(fs::read_to_string(&tls.cert_file).unwrap(), text, "it is regenerated");
}

/// The settings of `--auto-tls`, whose files hold `leaf`.
fn generated_earlier(pki: &TestPki, leaf: &Leaf) -> Tls {
    pki.write_pair("server", &leaf.self_signed());
    let hosts = vec!["localhost".to_owned()];
    Tls { self_signed: Some(SelfSigned { hosts, years: 1 }), ..pki.plain() }
}

fn days_left(tls: &Tls) -> i64 {
    let text = fs::read(&tls.cert_file).unwrap();
    let (_, pem) = x509_parser::pem::parse_x509_pem(&text).unwrap();
    let (_, certificate) = X509Certificate::from_der(&pem.contents).unwrap();
    certificate.validity().time_to_expiration().map_or(-1, time::Duration::whole_days)
}

#[test]
fn auto_tls_keeps_a_certificate_until_its_end_and_then_renews_it_with_its_key() {
    let pki = TestPki::new();
    let tls = generated_earlier(&pki, &Leaf::server().hours_left(12));
    Credentials::open(&tls).unwrap();
    assert_eq!(days_left(&tls), 0, "a client may trust a copy of it");

    let tls = generated_earlier(&pki, &Leaf::server().expired());
    let key = fs::read(&tls.key_file).unwrap();
    let logged = warnings(|| drop(Credentials::open(&tls).unwrap()));
    assert!(logged.is_empty(), "{logged:?}");
    assert!(days_left(&tls) > 360);
    assert_eq!(fs::read(&tls.key_file).unwrap(), key);
}

#[tokio::test]
async fn auto_tls_renews_a_certificate_that_ends_while_it_is_in_use() {
    let pki = TestPki::new();
    let tls = generated_earlier(&pki, &Leaf::server());
    let credentials = Credentials::open(&tls).unwrap();

    generated_earlier(&pki, &Leaf::server().expired());
    drop(credentials.current());
    let served = credentials.current();
    assert!(days_left(&tls) > 360);

    let renewed = fs::read_to_string(&tls.cert_file).unwrap();
    let mut pinning = tls::Roots::default();
    pinning.add(tls::certificates(renewed.as_bytes()).unwrap().all.remove(0)).unwrap();
    let verifier = tls::ServerVerifier::new(pinning.into(), tls::Names::Alternative);
    let mut config = client(&pki.ca.pem(), None);
    config.dangerous().set_certificate_verifier(std::sync::Arc::new(verifier));
    assert!(handshake(served, &config.into()).await.is_ok());
}

#[test]
fn auto_tls_starts_with_the_old_certificate_if_it_cannot_renew_it() {
    let pki = TestPki::new();
    let tls = generated_earlier(&pki, &Leaf::server().expired());
    fs::create_dir(pki.path("server.unfinished")).unwrap();

    let logged = warnings(|| drop(Credentials::open(&tls).unwrap()));
    assert!(logged[0].contains("cannot renew the generated certificate"), "{logged:?}");
    assert!(logged[1].contains("the server's certificate has expired"), "{logged:?}");
}
