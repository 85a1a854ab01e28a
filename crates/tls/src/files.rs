//! Extracts certificates and keys from a PEM file. An error message is meant to follow the file
//! name, and suggests a command where one can fix the problem.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::sign::SigningKey;

use crate::certificate::Certificate;
use crate::der::{self, Der};
use crate::pem::{Block, MalformedBlock, Pem};
use crate::signing::signing_key;

/// PEM labels of certificates: standard, legacy, and OpenSSL's with appended trust settings.
const CERTIFICATE: &str = "CERTIFICATE";
const OLD_CERTIFICATE: &str = "X509 CERTIFICATE";
const TRUSTED_CERTIFICATE: &str = "TRUSTED CERTIFICATE";
const PRIVATE_KEY: &str = "PRIVATE KEY";

/// Block types often mistaken for a certificate or key, with their error messages.
const WRONG_LABELS: [(&str, &str); 4] = [
    ("PKCS7", "holds PKCS #7: convert it with 'openssl pkcs7 -print_certs -in FILE -out NEW'"),
    ("CERTIFICATE REQUEST", REQUEST),
    ("NEW CERTIFICATE REQUEST", REQUEST),
    ("PUBLIC KEY", "holds a public key, and the private one is needed"),
];
const REQUEST: &str = "holds a request for a certificate: use the signed certificate";

/// The reason for which a file has no usable certificate or key. Its text follows the file's name.
#[derive(Debug, thiserror::Error)]
pub enum PemError {
    /// A certificate is wanted, and the file has a key.
    #[error("holds a key and no certificate; are the two files swapped?")]
    KeyInsteadOfCertificate,
    /// A key is wanted, and the file has a certificate.
    #[error("holds a certificate and no key; are the two files swapped?")]
    CertificateInsteadOfKey,
    /// The key is protected by a password.
    #[error(
        "its key is encrypted, which is not supported: decrypt it with \
         'openssl pkey -in FILE -out NEW', and protect the file by its mode"
    )]
    EncryptedKey,
    /// The key is in the format of OpenSSH.
    #[error(
        "its key is in the format of OpenSSH: make one with 'openssl genpkey', or convert \
         a copy with 'ssh-keygen -p -m PEM -f COPY'"
    )]
    OpenSshKey,
    /// The key is damaged, or of a type or size that is not supported.
    #[error(
        "its key cannot be used: it is damaged, or neither RSA of 1024 bits or more, ECDSA \
         on P-224, P-256, P-384 or P-521, nor Ed25519"
    )]
    UnusableKey,
    /// The file has a format that is often mistaken for the right one. The text has the remedy.
    #[error("{0}")]
    KnownMistake(&'static str),
    /// A block cannot be decoded.
    #[error("is damaged: {0}")]
    Damaged(MalformedBlock),
    /// The file has only other blocks.
    #[error("holds {label} and no {wanted}")]
    OtherBlock {
        /// The label of the first one.
        label: String,
        /// What is wanted.
        wanted: &'static str,
    },
    /// The file has nothing but white space.
    #[error("is empty")]
    Empty,
    /// The file has no block.
    #[error("is not PEM: it holds no {wanted}")]
    NotPem {
        /// What is wanted.
        wanted: &'static str,
    },
}

/// The certificates of a file.
#[derive(Debug, Default)]
pub struct Certificates {
    /// In the order of the file.
    pub all: Vec<CertificateDer<'static>>,
    /// A log message for each ignored block.
    pub ignored: Vec<String>,
}

/// Reads a certificate chain, leaf first.
///
/// # Errors
/// The file has no certificate.
pub fn certificates(text: &[u8]) -> Result<Certificates, PemError> {
    // Keys are often in the same file.
    select(text, |block| if block.label == CERTIFICATE { Choice::Take } else { Choice::Skip })
}

/// Reads CA certificates. As in etcd, any block that parses as a certificate counts, whatever its
/// label.
///
/// # Errors
/// The file has no certificate.
pub fn authorities(text: &[u8]) -> Result<Certificates, PemError> {
    let is_labelled = |block: &Block| [CERTIFICATE, OLD_CERTIFICATE].contains(&&*block.label);
    select(text, |block| {
        if is_labelled(block) || Certificate::parse(&block.contents).is_ok() {
            return Choice::Take;
        }
        let Block { label, line, .. } = block;
        Choice::Report(format!("the block {label} in line {line} is not a certificate"))
    })
}

/// What to do with a block.
enum Choice {
    Take,
    Skip,
    /// Skip it, with this message for the log.
    Report(String),
}

/// Collects the blocks that `choose` takes, of which there must be one.
fn select(text: &[u8], choose: impl Fn(&Block) -> Choice) -> Result<Certificates, PemError> {
    let mut pem = Pem::parse(text);
    let mut found = Certificates::default();
    found.ignored.extend(pem.malformed.iter().map(ToString::to_string));

    for block in &mut pem.blocks {
        if block.label == TRUSTED_CERTIFICATE {
            block.contents = first_element(&block.contents);
        }
        match choose(block) {
            Choice::Take => found.all.push(std::mem::take(&mut block.contents).into()),
            Choice::Report(why) => found.ignored.push(why),
            Choice::Skip => {}
        }
    }
    if found.all.is_empty() { Err(no_certificate(text, &pem)) } else { Ok(found) }
}

/// Strips the trust settings that OpenSSL appends to a certificate.
fn first_element(contents: &[u8]) -> Vec<u8> {
    Der(contents).element().map_or(contents, |element| element.whole).to_vec()
}

fn no_certificate(text: &[u8], pem: &Pem) -> PemError {
    match pem.blocks.first() {
        Some(block) if block.label.ends_with(PRIVATE_KEY) => PemError::KeyInsteadOfCertificate,
        _ => explain_missing(text, pem, "certificate (no '-----BEGIN CERTIFICATE-----')"),
    }
}

/// Reads the first private key. As in Go, the contents determine its type, not the label.
///
/// # Errors
/// The file has no key, or the key is unusable.
pub fn private_key(text: &[u8]) -> Result<Arc<dyn SigningKey>, PemError> {
    let pem = Pem::parse(text);
    let is_key = |block: &&Block| {
        let before = block.label.strip_suffix(PRIVATE_KEY);
        before.is_some_and(|kind| kind.is_empty() || kind.ends_with(' '))
    };
    let Some(key) = pem.blocks.iter().find(is_key) else {
        return Err(match pem.blocks.first() {
            Some(block) if block.label == CERTIFICATE => PemError::CertificateInsteadOfKey,
            _ => explain_missing(text, &pem, "private key (no '-----BEGIN PRIVATE KEY-----')"),
        });
    };
    if let Some(key) = signing_key(&key.contents) {
        return Ok(key);
    }

    if key.is_encrypted || key.label.starts_with("ENCRYPTED ") {
        Err(PemError::EncryptedKey)
    } else if key.label.starts_with("OPENSSH ") {
        Err(PemError::OpenSshKey)
    } else {
        Err(PemError::UnusableKey)
    }
}

/// Explains why a file has no usable block.
fn explain_missing(text: &[u8], pem: &Pem, wanted: &'static str) -> PemError {
    let known = pem.blocks.iter().find_map(|block| {
        WRONG_LABELS.iter().find(|(label, _)| *label == block.label).map(|(_, why)| *why)
    });
    if let Some(why) = known {
        PemError::KnownMistake(why)
    } else if let Some(block) = pem.malformed.first() {
        PemError::Damaged(*block)
    } else if let Some(block) = pem.blocks.first() {
        PemError::OtherBlock { label: block.label.clone(), wanted }
    } else if text.trim_ascii().is_empty() {
        PemError::Empty
    } else if let Some(why) = binary(text) {
        PemError::KnownMistake(why)
    } else {
        PemError::NotPem { wanted }
    }
}

/// Recognizes binary formats and explains how to convert them.
fn binary(bytes: &[u8]) -> Option<&'static str> {
    let mut contents = Der(bytes).read(der::SEQUENCE)?;
    if contents.has(der::SEQUENCE) {
        return Some(
            "is DER, not PEM: convert it with 'openssl x509 -inform DER -in FILE -out NEW'",
        );
    }
    match contents.number(der::INTEGER)? {
        3 => Some(
            "is PKCS #12 (.pfx, .p12): convert it with 'openssl pkcs12 -nodes -in FILE -out NEW'",
        ),
        _ => Some("is DER, not PEM: convert it with 'openssl pkey -inform DER -in FILE -out NEW'"),
    }
}
