//! The end of a certificate that a database or an object store shows is announced.

use std::fs;
use std::net::SocketAddr;

use security::Credentials;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::doctor::findings;
use crate::flags::bucket::Bucket;
use crate::hosts::diagnosis::{clears, finds};
use crate::hosts::support::{Host, REGION};
use crate::tls::support::{Leaf, TestPki};

/// Ends TLS, and passes the bytes on to a bucket. Without one, it greets as PostgreSQL does, and
/// closes the connection after the handshake.
struct Front {
    pki: TestPki,
    address: SocketAddr,
}

impl Front {
    async fn start(days_left: i64, bucket: Option<SocketAddr>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let front = Self { pki: TestPki::new(), address: listener.local_addr().unwrap() };
        front.issue(days_left);

        let files = front.pki.plain();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                // The files may be half replaced.
                let Ok(credentials) = Credentials::open(&files) else { continue };
                let mut config = rustls::ServerConfig::clone(&credentials.current());
                config.alpn_protocols.clear();
                tokio::spawn(async move {
                    if bucket.is_none() {
                        assert_eq!(stream.read_u64().await?, (8 << 32) + 80_877_103);
                        stream.write_u8(b'S').await?;
                    }
                    let acceptor = TlsAcceptor::from(std::sync::Arc::new(config));
                    let mut secure = acceptor.accept(stream).await?;
                    if let Some(bucket) = bucket {
                        let mut plain = tokio::net::TcpStream::connect(bucket).await?;
                        tokio::io::copy_bidirectional(&mut secure, &mut plain).await?;
                    }
                    std::io::Result::Ok(())
                });
            }
        });
        front
    }

    fn issue(&self, days_left: i64) {
        let leaf = Leaf::server().hours_left(days_left * 24);
        self.pki.write_pair("server", &self.pki.ca.sign(&leaf));
    }

    fn bucket(&self, prefix: &str) -> String {
        let ca_file = self.pki.path("ca.crt");
        format!(
            "s3://bucket/{prefix}?auth=none&region=test&endpoint=https://{}&ca_file={}",
            self.address,
            ca_file.display()
        )
    }
}

fn certificates(front: &Front, flag: &str) -> Vec<String> {
    let data_dir = format!("--data-dir={}", front.pki.path("data").display());
    let mut found = findings(&["--local", &data_dir, flag]);
    found.retain(|finding| finding.contains(" certificate: "));
    found
}

#[tokio::test(flavor = "multi_thread")]
async fn every_host_of_a_database_is_asked_if_its_certificate_is_checked() {
    let fresh = Front::start(300, None).await;
    let ending = Front::start(20, None).await;
    let expired = Front::start(-1, None).await;
    let hosts = [&fresh, &ending, &expired].map(|front| front.address.to_string()).join(",");
    let journal = format!("--journal=postgres://meridian@{hosts}/meridian?sslmode=require");
    let checking = format!("{journal}&sslrootcert={}", fresh.pki.path("ca.crt").display());

    let expected = [
        format!("critical certificate: database at {}", expired.address),
        format!("warning certificate: database at {}", ending.address),
    ];
    assert_eq!(certificates(&fresh, &checking), expected);
    assert_eq!(certificates(&fresh, &journal), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_whose_certificate_would_be_refused_is_reported() {
    let primary = Front::start(300, None).await;
    let standby = Front::start(300, None).await;
    let journal = |trusted: &Front| {
        format!(
            "--journal=postgres://meridian@{},{}/meridian?sslmode=verify-full&sslrootcert={}",
            primary.address,
            standby.address,
            trusted.pki.path("ca.crt").display()
        )
    };
    let expected = [format!("warning certificate: database at {}", standby.address)];
    assert_eq!(certificates(&primary, &journal(&primary)), expected);

    standby.pki.write_pair("server", &primary.pki.ca.sign(&Leaf::server().hosts(&["other"])));
    assert_eq!(certificates(&primary, &journal(&primary)), expected);
    assert_eq!(certificates(&primary, &journal(&standby)), [""; 0]);

    standby.pki.write_pair("server", &primary.pki.ca.sign(&Leaf::server()));
    assert_eq!(certificates(&primary, &journal(&primary)), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_without_tls_is_reported_if_the_address_requires_it() {
    let primary = Front::start(300, None).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let standby = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            if stream.read_u64().await.is_ok() {
                drop(stream.write_u8(b'N').await);
            }
        }
    });

    let journal = |mode| {
        format!(
            "--journal=postgres://meridian@{},{standby}/meridian?sslmode={mode}&sslrootcert={}",
            primary.address,
            primary.pki.path("ca.crt").display()
        )
    };
    let expected = [format!("warning certificate: database at {standby}")];
    assert_eq!(certificates(&primary, &journal("verify-full")), expected);
    assert_eq!(certificates(&primary, &journal("prefer")), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_announces_the_certificates_of_its_archive_and_of_a_named_backend() {
    let default = Bucket::start().await;
    let other = Bucket::start().await;
    let archive = Front::start(300, Some(other.address())).await;
    let east = Front::start(300, Some(other.address())).await;
    let file = east.pki.path("backends.yaml");
    fs::write(&file, format!("east: {{journal: '{}'}}", east.bucket("east"))).unwrap();
    let backends = format!("--backends={}", file.display());
    let archive_flag = format!("--archive={}", archive.bucket("backup"));
    let host = Host::start_on(&default, &[REGION, &backends, &archive_flag]);

    for front in [&archive, &east] {
        front.issue(20);
        let finding = finds(&host, "certificate").await;
        let subject = finding["subject"].as_str().unwrap();
        assert!(subject.contains(&format!("object store at {}", front.address)), "{finding}");
        assert_eq!(finding["severity"], "warning");

        front.issue(300);
        clears(&host, "certificate").await;
    }
}
