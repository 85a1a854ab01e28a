//! Extracts certificates and keys from a PEM file. An error message is meant to follow the file
//! name, and suggests a command where one can fix the problem.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::sign::SigningKey;

use crate::certificate::Certificate;
use crate::der::{self, Der};
use crate::pem::{Block, Pem};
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
pub fn certificates(text: &[u8]) -> Result<Certificates, String> {
    // Keys are often in the same file.
    select(text, |block| (block.label == CERTIFICATE).then_some(Ok(())))
}

/// Reads CA certificates. As in etcd, any block that parses as a certificate counts, whatever its
/// label.
///
/// # Errors
/// The file has no certificate.
pub fn authorities(text: &[u8]) -> Result<Certificates, String> {
    let is_labelled = |block: &Block| [CERTIFICATE, OLD_CERTIFICATE].contains(&&*block.label);
    select(text, |block| {
        if is_labelled(block) || Certificate::parse(&block.contents).is_ok() {
            return Some(Ok(()));
        }
        Some(Err(format!("the block {} in line {} is not a certificate", block.label, block.line)))
    })
}

/// Collects the blocks for which `choose` returns `Ok`. An `Err` is kept for the log; `None` is
/// silent.
fn select(
    text: &[u8],
    choose: impl Fn(&Block) -> Option<Result<(), String>>,
) -> Result<Certificates, String> {
    let mut pem = Pem::parse(text);
    let mut found = Certificates::default();
    found.ignored.extend(pem.malformed.iter().map(ToString::to_string));
    for block in &mut pem.blocks {
        if block.label == TRUSTED_CERTIFICATE {
            block.contents = first_element(&block.contents);
        }
        match choose(block) {
            Some(Ok(())) => found.all.push(std::mem::take(&mut block.contents).into()),
            Some(Err(why)) => found.ignored.push(why),
            None => {}
        }
    }
    if found.all.is_empty() { Err(no_certificate(text, &pem)) } else { Ok(found) }
}

/// Strips the trust settings that OpenSSL appends to a certificate.
fn first_element(contents: &[u8]) -> Vec<u8> {
    Der(contents).element().map_or(contents, |element| element.whole).to_vec()
}

fn no_certificate(text: &[u8], pem: &Pem) -> String {
    match pem.blocks.first() {
        Some(block) if block.label.ends_with(PRIVATE_KEY) => {
            "holds a key and no certificate; are the two files swapped?".to_owned()
        }
        _ => explain_missing(text, pem, "certificate (no '-----BEGIN CERTIFICATE-----')"),
    }
}

/// Reads the first private key. As in Go, the contents determine its type, not the label.
///
/// # Errors
/// The file has no key, or the key is unusable.
pub fn private_key(text: &[u8]) -> Result<Arc<dyn SigningKey>, String> {
    let pem = Pem::parse(text);
    let is_key = |block: &&Block| {
        let before = block.label.strip_suffix(PRIVATE_KEY);
        before.is_some_and(|kind| kind.is_empty() || kind.ends_with(' '))
    };
    let Some(key) = pem.blocks.iter().find(is_key) else {
        return Err(match pem.blocks.first() {
            Some(block) if block.label == CERTIFICATE => {
                "holds a certificate and no key; are the two files swapped?".to_owned()
            }
            _ => explain_missing(text, &pem, "private key (no '-----BEGIN PRIVATE KEY-----')"),
        });
    };
    if let Some(key) = signing_key(&key.contents) {
        return Ok(key);
    }
    if key.is_encrypted || key.label.starts_with("ENCRYPTED ") {
        return Err("its key is encrypted, which is not supported: decrypt it with \
             'openssl pkey -in FILE -out NEW', and protect the file by its mode"
            .to_owned());
    }
    if key.label.starts_with("OPENSSH ") {
        return Err("its key is in the format of OpenSSH: make one with 'openssl genpkey', or convert a copy with \
                    'ssh-keygen -p -m PEM -f COPY'"
            .to_owned());
    }
    Err("its key cannot be used: it is damaged, or neither RSA of 1024 bits or more, ECDSA on P-224, P-256, P-384 or \
         P-521, nor Ed25519"
        .to_owned())
}

/// Explains why a file has no usable block.
fn explain_missing(text: &[u8], pem: &Pem, wanted: &str) -> String {
    let known = pem.blocks.iter().find_map(|block| {
        WRONG_LABELS.iter().find(|(label, _)| *label == block.label).map(|(_, why)| *why)
    });
    if let Some(why) = known {
        why.to_owned()
    } else if let Some(error) = pem.malformed.first() {
        format!("is damaged: {error}")
    } else if let Some(block) = pem.blocks.first() {
        format!("holds {} and no {wanted}", block.label)
    } else if text.trim_ascii().is_empty() {
        "is empty".to_owned()
    } else if let Some(why) = binary(text) {
        why.to_owned()
    } else {
        format!("is not PEM: it holds no {wanted}")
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
