//! Parses `--client-crl-file`. As in etcd, the list's signature, issuer and dates are not checked:
//! write access to the file is the only protection.

use std::collections::HashSet;

use x509_parser::prelude::FromDer;
use x509_parser::revocation_list::CertificateRevocationList;

/// The revoked serial numbers, without leading zeros.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RevocationList(HashSet<Vec<u8>>);

impl RevocationList {
    pub(super) fn none() -> Self {
        Self(HashSet::new())
    }

    /// Parses a DER-encoded list.
    pub(super) fn read(bytes: &[u8]) -> Result<Self, String> {
        if bytes.trim_ascii_start().starts_with(b"-----BEGIN") {
            return Err("is PEM, and etcd and this server read DER: convert it with 'openssl crl \
                        -in FILE -outform DER'"
                .to_owned());
        }
        let (rest, list) = CertificateRevocationList::from_der(bytes)
            .map_err(|error| format!("is not a revocation list in DER: {error}"))?;
        if !rest.is_empty() {
            return Err(format!("has {} bytes after the revocation list", rest.len()));
        }
        let serials = list
            .iter_revoked_certificates()
            .map(|one| trim_leading_zeros(one.raw_serial()).to_vec());
        Ok(Self(serials.collect()))
    }

    pub(super) fn has(&self, serial: &[u8]) -> bool {
        self.0.contains(trim_leading_zeros(serial))
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}

/// A serial number without leading zeros.
fn trim_leading_zeros(serial: &[u8]) -> &[u8] {
    let zeros = serial.iter().take_while(|byte| **byte == 0).count();
    serial.get(zeros..).unwrap_or_default()
}
