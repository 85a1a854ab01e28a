//! Client TLS flags: results, errors and warnings.

use std::path::Path;

use rustls::CipherSuite;

use super::{about, config, refusal, refused, run, served};
use crate::{AllowedClients, Notice, SelfSigned, Side, Tls, TlsVersions};

const SECURE: [&str; 3] = [
    "--data-dir=/d",
    "--listen-client-urls=https://127.0.0.1:1",
    "--advertise-client-urls=https://127.0.0.1:1",
];
const FILES: [&str; 2] = ["--cert-file=/c", "--key-file=/k"];

#[track_caller]
fn secure(more: &[&str]) -> (Tls, Vec<Notice>) {
    let (config, notices) = served(run(&[&SECURE[..], &FILES, more].concat(), &[], None));
    (config.tls.expect("TLS"), notices)
}

#[track_caller]
fn file(security: &str) -> Result<Tls, String> {
    let text = format!(
        "listen-client-urls: https://127.0.0.1:1\nclient-transport-security:\n  cert-file: /c\n  \
         key-file: /k\n{security}"
    );
    match run(&["--config-file=/c.yml"], &[], Some(("/c.yml", &text))) {
        crate::Parsed::Serve(config, _) => Ok(config.tls.expect("TLS")),
        crate::Parsed::Refuse { message, .. } => Err(message),
        other => panic!("{other:?}"),
    }
}

#[test]
fn parses_all_tls_flags() {
    let (tls, notices) = secure(&[
        "--trusted-ca-file=/ca",
        "--client-cert-auth",
        "--client-crl-file=/crl",
        "--client-cert-allowed-hostname=a.b,10.0.0.1",
        "--client-cert-file=/gc",
        "--client-key-file=/gk",
        "--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_CHACHA20_POLY1\
         305",
        "--tls-max-version=TLS1.2",
    ]);
    let expected = Tls {
        side: Side::Clients,
        cert_file: "/c".into(),
        key_file: "/k".into(),
        self_signed: None,
        calling: Some(("/gc".into(), "/gk".into())),
        trusted_ca_file: Some("/ca".into()),
        client_cert_auth: true,
        client_crl_file: Some("/crl".into()),
        allowed: AllowedClients::Hostnames(vec!["a.b".to_owned(), "10.0.0.1".to_owned()]),
        cipher_suites: vec![
            CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
            CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
        ],
        versions: TlsVersions::Only12,
    };
    assert_eq!(tls, expected);
    let ignored: Vec<_> = notices.iter().map(|notice| notice.about.as_str()).collect();
    assert_eq!(ignored, ["client-cert-file", "client-key-file"]);
}

#[test]
fn a_ca_alone_demands_certificates() {
    assert!(!secure(&[]).0.demands_certificate());
    assert!(secure(&["--trusted-ca-file=/ca"]).0.demands_certificate());
    assert!(secure(&["--client-cert-auth"]).0.demands_certificate());
}

#[test]
fn parses_min_and_max_version() {
    for (args, expected) in [
        (&[][..], TlsVersions::Both),
        (&["--tls-min-version=", "--tls-max-version=TLS1.3"], TlsVersions::Both),
        (&["--tls-min-version=TLS1.3"], TlsVersions::Only13),
        (&["--tls-max-version=TLS1.2"], TlsVersions::Only12),
    ] {
        assert_eq!(secure(args).0.versions, expected);
    }
}

#[test]
fn any_https_listener_enables_tls() {
    for url in [
        "--listen-client-http-urls=https://127.0.0.1:1",
        "--listen-metrics-urls=https://127.0.0.1:1",
        "--listen-metrics-urls=unixs://x",
    ] {
        assert!(config(&[url, "--cert-file=/c", "--key-file=/k"]).tls.is_some(), "{url}");
    }
    assert_eq!(config(&FILES).tls, None);
}

#[test]
fn invalid_tls_flags_give_the_etcd_errors() {
    for (args, message) in [
        (
            &[][..],
            "TLS key/cert (--cert-file, --key-file) must be provided for client url \
             https://127.0.0.1:1 with HTTPS scheme",
        ),
        (
            &["--cert-file=/c"],
            "KeyFile and CertFile must both be present[key: , cert: /c]: set both",
        ),
        (
            &["--cert-file=/c", "--key-file=/k", "--client-key-file=/x"],
            "ClientKeyFile and ClientCertFile must both be present or both absent: key: /x, cert: \
             ]",
        ),
        (&["--cipher-suites=TLS_X"], "unexpected TLS cipher suite \"TLS_X\""),
        (&["--cipher-suites="], "unexpected TLS cipher suite \"\""),
        (
            &["--auto-tls", "--self-signed-cert-validity=0"],
            "selfSignedCertValidity is invalid,it should be greater than 0",
        ),
        (
            &["--auto-tls", "--self-signed-cert-validity=293"],
            "--self-signed-cert-validity=293 is too long",
        ),
    ] {
        let (code, actual) = refused(&[&SECURE[..], args].concat());
        assert_eq!(code, 1, "{actual}");
        assert!(actual.starts_with(message), "{actual}");
    }
    let (_, actual) = refused(&["--listen-metrics-urls=https://127.0.0.1:1"]);
    let message = "client TLS key/cert (--cert-file, --key-file) must be provided for metrics";
    assert!(actual.starts_with(message), "{actual}");
}

/// Hardening guides list them after the supported ones.
#[test]
fn unsupported_suites_are_skipped() {
    let of = |list: &str, more: &[&str]| {
        let list = format!("--cipher-suites={list}");
        run(&[&SECURE[..], &FILES, &[&list], more].concat(), &[], None)
    };
    let old = "TLS_RSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA";
    let suites = |list: &str| {
        let (config, notices) = served(of(list, &[]));
        let warnings = notices.into_iter().filter(|notice| notice.about == "cipher-suites");
        let texts: Vec<String> = warnings.map(|notice| notice.text).collect();
        assert_eq!(texts.len(), 1);
        assert!(texts[0].starts_with("ignoring TLS_RSA_WITH_AES_256_GCM_SHA384, TLS_ECDHE"));
        (config.tls.unwrap().cipher_suites, texts[0].contains("Only TLS 1.3 remains"))
    };
    let good = CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256;
    assert_eq!(
        suites(&format!("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,{old}")),
        (vec![good], false)
    );
    assert_eq!(suites(old), (vec![CipherSuite::TLS13_AES_128_GCM_SHA256], true));
    let (code, actual) = refusal(of(old, &["--tls-max-version=TLS1.2"]));
    assert_eq!(code, 1);
    assert!(
        actual.contains("add one of these to the list: TLS_ECDHE_ECDSA_WITH_AES_128_GCM"),
        "{actual}"
    );
    let (_, actual) = refusal(of("TLS_AES_128_GCM_SHA256", &["--tls-max-version=TLS1.2"]));
    assert!(actual.contains("suites of TLS 1.3 alone"), "{actual}");
    // As in etcd, without a TLS listener only the names are checked.
    assert_eq!(config(&[&format!("--cipher-suites={old}")]).tls, None);
}

#[test]
fn warns_about_plaintext_urls_with_certificates() {
    let both = [
        "--data-dir=/d",
        "--listen-client-urls=http://127.0.0.1:1,https://127.0.0.1:2",
        "--advertise-client-urls=http://127.0.0.1:1",
        "--client-cert-auth",
        "--trusted-ca-file=/ca",
    ];
    let (config, notices) = served(run(&[&both[..], &FILES].concat(), &[], None));
    assert!(config.tls.is_some());
    assert_eq!(about(&notices), ["http://127.0.0.1:1", "http://127.0.0.1:1"]);
    assert!(notices[0].text.starts_with("scheme is http or unix while key and cert files are"));
    assert!(notices[1].text.contains("while --client-cert-auth is enabled; ignoring client cert"));
    assert!(notices.iter().all(|notice| notice.is_warning));
}

#[test]
fn one_address_can_serve_tls_and_plaintext() {
    let urls = "--listen-client-urls=http://localhost:1,https://127.0.0.1:1,https://localhost:1";
    let (config, _) = served(run(
        &[&[urls, "--advertise-client-urls=http://localhost:1"], &FILES[..]].concat(),
        &[],
        None,
    ));
    let urls: Vec<_> = config.listen_client_urls.iter().map(|one| one.url.as_str()).collect();
    assert_eq!(urls, ["http://localhost:1", "https://127.0.0.1:1"]);
}

#[test]
fn warns_about_ineffective_restrictions() {
    let (_, notices) = secure(&["--client-crl-file=/x", "--client-cert-allowed-hostname=a"]);
    assert_eq!(about(&notices), ["client-crl-file", "client-cert-allowed-hostname"]);
    assert!(notices.iter().all(|notice| notice.text.starts_with("has no effect")));
    let (_, notices) = secure(&["--client-cert-auth"]);
    assert_eq!(about(&notices), ["client-cert-auth"]);
}

#[test]
fn auto_tls_uses_the_etcd_paths() {
    let listen = [
        "--listen-client-urls=https://10.0.0.5:1,https://127.0.0.1:1,unixs://s:1",
        "--advertise-client-urls=https://10.0.0.5:1",
        "--listen-client-http-urls=https://[::1]:3,https://10.0.0.5:3",
        "--auto-tls",
        "--data-dir=/d",
        "--self-signed-cert-validity=3",
    ];
    let tls = config(&listen).tls.expect("TLS");
    assert_eq!(tls.cert_file, Path::new("/d/fixtures/client/cert.pem"));
    assert_eq!(tls.key_file, Path::new("/d/fixtures/client/key.pem"));
    let hosts = ["10.0.0.5", "127.0.0.1", "::1"].map(str::to_owned).to_vec();
    assert_eq!(tls.self_signed, Some(SelfSigned { hosts, years: 3 }));
    let (tls, notices) = secure(&["--auto-tls"]);
    assert_eq!((tls.cert_file.as_path(), tls.self_signed), (Path::new("/c"), None));
    assert_eq!(notices[0].text, "ignoring client auto TLS since certs given");
    assert_eq!(file("  auto-tls: true\nself-signed-cert-validity: 0").map(|_| ()), Ok(()));
}

#[test]
fn allowed_cn_and_allowed_hostname_are_exclusive() {
    let names = AllowedClients::CommonNames(vec!["a".to_owned(), "b".to_owned()]);
    assert_eq!(file("  allowed-cn: [a, b]").unwrap().allowed, names);
    let hosts = AllowedClients::Hostnames(vec!["a".to_owned()]);
    assert_eq!(file("  allowed-hostname: [a]").unwrap().allowed, hosts);
    assert_eq!(file("  allowed-cn:\n  allowed-hostname:").unwrap().allowed, AllowedClients::Any);
    let actual = file("  allowed-cn: [a, b]\n  allowed-hostname: [c]").unwrap_err();
    assert_eq!(
        actual,
        "AllowedCNs and AllowedHostnames are mutually exclusive (cns=[\"a\" \"b\"], \
         hostnames=[\"c\"])"
    );
    // The key has no flag.
    let (code, _) = refused(&["--client-transport-security.allowed-cn=a"]);
    assert_eq!(code, 2);
}
