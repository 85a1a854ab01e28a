//! Servers with the certificates that PostgreSQL's manual has people make, in each mode of libpq.

use std::path::PathBuf;

use rustls::ServerConfig;
use tokio_rustls::TlsAcceptor;

use super::*;

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(name)
}

/// Connects as a client of `host` to a server that presents the certificate in `shown`.
async fn connects(
    shown: &str,
    root: Option<&str>,
    mode: SslMode,
    host: &str,
) -> Result<Stream<tokio::io::DuplexStream>, String> {
    let identity = client_identity(&fixture(shown), &fixture(shown)).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(identity));
    let ssl = Ssl { mode, root: root.map(fixture), cert: None, key: None };
    let (near, far) = tokio::io::duplex(1 << 16);
    let server = TlsAcceptor::from(Arc::new(config)).accept(far);
    let mut tls = Tls::read(&ssl)?;
    let client = MakeTlsConnect::<tokio::io::DuplexStream>::make_tls_connect(&mut tls, host);
    let client = client.unwrap().connect(near);
    let (client, _) = tokio::join!(client, server);
    client.map_err(|error| error.to_string())
}

#[tokio::test]
async fn certificates_by_the_manual_are_taken_as_libpq_takes_them() {
    const HOST: &str = "dbhost.yourdomain.com";
    for shown in ["manual-server.pem", "manual-self.pem"] {
        let root = if shown == "manual-self.pem" { shown } else { "manual-root.pem" };
        for (root, mode, host, refused) in [
            (None, SslMode::Prefer, "elsewhere", None),
            (None, SslMode::Require, "elsewhere", None),
            (Some(root), SslMode::Require, "elsewhere", None),
            (Some(root), SslMode::VerifyCa, "elsewhere", None),
            (Some(root), SslMode::VerifyFull, HOST, None),
            (Some(root), SslMode::VerifyFull, "DBhost.yourdomain.com", None),
            (Some(root), SslMode::VerifyFull, "elsewhere", Some("valid for dbhost.yourdomain.com")),
            (Some(root), SslMode::VerifyFull, "10.0.0.1", Some("not for 10.0.0.1")),
        ] {
            let error = connects(shown, root, mode, host).await.err();
            match refused {
                None => assert_eq!(error, None, "{shown} {mode:?} {host}"),
                Some(part) => {
                    let error = error.unwrap();
                    assert!(error.contains(part), "{shown} {mode:?} {host}: {error}");
                    assert!(error.ends_with("; see sslrootcert and sslmode"), "{error}");
                }
            }
        }
    }
    for (shown, root) in
        [("manual-server.pem", "manual-self.pem"), ("manual-self.pem", "manual-root.pem")]
    {
        for mode in [SslMode::Require, SslMode::VerifyCa, SslMode::VerifyFull] {
            let error = connects(shown, Some(root), mode, HOST).await.err().unwrap();
            assert!(error.contains("unknown CA"), "{shown} {mode:?}: {error}");
        }
    }
}

/// The channel binding value is `openssl x509 -outform DER | sha256sum` of the certificate.
#[test]
fn a_certificate_has_the_digest_that_the_server_computes() {
    let certificate =
        certificates(&fixture("manual-server.pem"), tls::certificates).unwrap().remove(0);
    let digest = Certificate::parse(&certificate).unwrap().channel_binding().unwrap();
    let digest: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(digest, "aa8888b4a95ce2c96e702c9b9d8b274114a32dbb6ecd42b26cd6758928f53d9b");
}
