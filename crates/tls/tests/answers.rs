//! Compares chain verification with the results of Go's `crypto/x509` in `answers.txt`, which
//! `conformance/compatibility/certificates` writes (`UPDATE=1 go test` in that folder).

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use rustls::pki_types::CertificateDer;
use tls::{Purpose, Roots};

/// A presented chain, the trusted roots, and Go's result for each purpose.
struct Row<'a> {
    name: &'a str,
    presented: Vec<&'a CertificateDer<'static>>,
    trusted: Vec<&'a CertificateDer<'static>>,
    client: bool,
    server: bool,
}

impl<'a> Row<'a> {
    fn parse(line: &'a str, all: &'a [CertificateDer<'static>]) -> Option<Self> {
        let mut words = line.strip_prefix("row ")?.splitn(5, ' ');
        let client = words.next()? == "true";
        let server = words.next()? == "true";
        let mut chain = || {
            let numbers = words.next()?.split(',');
            numbers.map(|number| all.get(number.parse::<usize>().ok()?)).collect::<Option<_>>()
        };
        let presented = chain()?;
        let trusted = chain()?;
        Some(Self { name: words.next()?, presented, trusted, client, server })
    }

    /// Verifies the chain for a client, or for a server at 127.0.0.1.
    fn verify(&self, purpose: Purpose, now: i64) -> Result<(), String> {
        let mut roots = Roots::default();
        for root in &self.trusted {
            // Go skips roots that it cannot parse.
            roots.add((*root).clone()).ok();
        }
        let leaf = roots.verify(&self.presented, purpose, now).map_err(|why| why.to_string())?;
        let is_named = purpose == Purpose::Client || leaf.names().are_valid_for("127.0.0.1");
        is_named.then_some(()).ok_or_else(|| "host name mismatch".to_owned())
    }
}

#[test]
fn chain_verification_matches_go() {
    let text = include_str!("answers.txt");
    let fields = |kind: &'static str| text.lines().filter_map(move |line| line.strip_prefix(kind));
    let now = fields("now ").next().unwrap().parse().unwrap();
    let decoded = fields("certificate ").map(|text| BASE64_STANDARD.decode(text).unwrap());
    let certificates: Vec<_> = decoded.map(CertificateDer::from).collect();
    let rows: Vec<_> = text.lines().filter_map(|line| Row::parse(line, &certificates)).collect();
    assert_eq!(rows.len(), text.lines().filter(|line| line.starts_with("row ")).count());
    let mut wrong = Vec::new();
    for row in &rows {
        for (purpose, expected) in [(Purpose::Client, row.client), (Purpose::Server, row.server)] {
            let found = row.verify(purpose, now);
            if found.is_ok() != expected {
                wrong
                    .push(format!("{}, {purpose:?}: Go says {expected}, here {found:?}", row.name));
            }
        }
    }
    assert!(wrong.is_empty(), "{} of {} rows:\n{}", wrong.len(), rows.len(), wrong.join("\n"));
}
