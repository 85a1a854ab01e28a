//! Fuzz target for certificate chains: concatenated DER certificates.

use std::sync::LazyLock;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use rustls::pki_types::CertificateDer;
use tls::{Purpose, Roots};

use super::assert_message;

/// Chains with Go's verdicts, shared with the tests of `crates/tls`.
const KNOWN: &str = include_str!("../../../crates/tls/tests/answers.txt");

/// The file's certificates, trusted roots and verification time.
static TRUSTED: LazyLock<(Vec<Vec<u8>>, Roots, i64)> = LazyLock::new(|| {
    let now = KNOWN.lines().find_map(|line| line.strip_prefix("now ")?.parse().ok());
    let texts = KNOWN.lines().filter_map(|line| line.strip_prefix("certificate "));
    let all = texts.map(|text| BASE64_STANDARD.decode(text).expect("a certificate"));
    let all: Vec<Vec<u8>> = all.collect();
    let mut roots = Roots::default();
    for number in column(3) {
        // Some certificates are malformed.
        roots.add(CertificateDer::from(all[number[0]].clone())).ok();
    }
    (all, roots, now.expect("a moment"))
});

/// Returns each row's certificate indexes: the presented chain (2) or the roots (3).
fn column(at: usize) -> impl Iterator<Item = Vec<usize>> {
    let rows = KNOWN.lines().filter_map(move |line| line.strip_prefix("row ")?.split(' ').nth(at));
    rows.map(|list| list.split(',').map(|number| number.parse().expect("a number")).collect())
}

/// Verifies a chain for both client and server use.
pub fn chain(data: &[u8]) {
    let (_, roots, now) = &*TRUSTED;
    let shown: Vec<_> = split(data).into_iter().map(CertificateDer::from).collect();
    let shown: Vec<_> = shown.iter().collect();
    for purpose in [Purpose::Client, Purpose::Server] {
        match roots.verify(&shown, purpose, *now) {
            Ok(leaf) => assert_message(&leaf.names()),
            Err(refusal) => assert_message(&refusal),
        }
    }
}

/// Splits the input at the DER lengths.
fn split(mut data: &[u8]) -> Vec<&[u8]> {
    let mut all = Vec::new();
    while let [0x30, 0x82, high, low, ..] = *data {
        let length = 4 + usize::from(u16::from_be_bytes([high, low]));
        let (one, rest) = data.split_at(data.len().min(length));
        all.push(one);
        data = rest;
    }
    if !data.is_empty() {
        all.push(data);
    }
    all
}

pub(super) fn chains() -> Vec<Vec<u8>> {
    let (all, ..) = &*TRUSTED;
    column(2).map(|row| row.into_iter().flat_map(|number| all[number].clone()).collect()).collect()
}
