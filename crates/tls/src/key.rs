//! Parses public keys and matches them with signature algorithms.

use crate::algorithm::{Algorithm, ED25519, Hash, split_identifier};
use crate::der::{self, Der};
use crate::signature;

const RSA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1];
const ECDSA: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1];
const DSA: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x38, 4, 1];

/// A curve of ECDSA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Curve {
    P224,
    P256,
    P384,
    P521,
}

const CURVES: [(&[u8], Curve); 4] = [
    (&[0x2b, 0x81, 4, 0, 33], Curve::P224),
    (&[0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7], Curve::P256),
    (&[0x2b, 0x81, 4, 0, 34], Curve::P384),
    (&[0x2b, 0x81, 4, 0, 35], Curve::P521),
];

/// The type of a public key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyType {
    /// With the length of its modulus in bits.
    Rsa(usize),
    Ecdsa(Curve),
    Ed25519,
    /// A key type that can sign neither handshakes nor certificates.
    Unsupported,
}

/// Minimum RSA key size, as in Go.
const MIN_RSA_BITS: usize = 1024;
/// RSA-PSS with SHA-512 needs room for twice the hash and two bytes.
const MIN_PSS_SHA512_BITS: usize = 8 * 130;

impl KeyType {
    /// Returns true if this key type can be used with `algorithm`.
    pub(crate) fn supports(self, algorithm: Algorithm) -> bool {
        match (self, algorithm) {
            (Self::Rsa(bits), Algorithm::RsaPss(Hash::Sha512)) => bits >= MIN_PSS_SHA512_BITS,
            (Self::Rsa(bits), Algorithm::RsaPkcs1(_) | Algorithm::RsaPss(_)) => {
                bits >= MIN_RSA_BITS
            }
            (Self::Ecdsa(_), Algorithm::Ecdsa(_)) | (Self::Ed25519, Algorithm::Ed25519) => true,
            _ => false,
        }
    }
}

/// A public key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Key<'a> {
    /// The complete `SubjectPublicKeyInfo`.
    pub(crate) encoded: &'a [u8],
    pub(crate) kind: KeyType,
}

impl<'a> Key<'a> {
    pub(crate) fn parse(encoded: &'a [u8]) -> Result<Self, &'static str> {
        const MALFORMED: &str = "malformed public key";
        let mut outer = Der(encoded).read(der::SEQUENCE).ok_or(MALFORMED)?;
        let identifier = outer.read(der::SEQUENCE).ok_or(MALFORMED)?;
        let (oid, parameters) = split_identifier(identifier).ok_or(MALFORMED)?;
        let bits = outer.aligned_bits().ok_or(MALFORMED)?;
        let kind = match oid {
            RSA if parameters == [5, 0] => KeyType::Rsa(modulus(bits).ok_or(MALFORMED)?),
            ECDSA => {
                let curve = Der(parameters).oid().ok_or(MALFORMED)?;
                let known = CURVES.iter().find(|(known, _)| *known == curve);
                let (_, curve) = known.ok_or("unsupported elliptic curve")?;
                if bits.first() != Some(&4) || !signature::is_key(encoded) {
                    return Err(MALFORMED);
                }
                KeyType::Ecdsa(*curve)
            }
            ED25519 if parameters.is_empty() && bits.len() == 32 => KeyType::Ed25519,
            DSA => dsa(parameters, bits).ok_or(MALFORMED)?,
            RSA | ED25519 => return Err(MALFORMED),
            _ => KeyType::Unsupported,
        };
        Ok(Self { encoded, kind })
    }

    pub(crate) fn verifies(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        self.kind.supports(algorithm)
            && signature::verify(self.encoded, algorithm, message, signature)
    }
}

/// The size of an RSA key in bits.
fn modulus(key: &[u8]) -> Option<usize> {
    let mut key = Der(key).read(der::SEQUENCE)?;
    let modulus = positive(&mut key)?;
    let exponent = key.number(der::INTEGER)?;
    let zeros = modulus.first()?.leading_zeros() as usize;
    (exponent > 0).then_some(modulus.len() * 8 - zeros)
}

fn dsa(parameters: &[u8], key: &[u8]) -> Option<KeyType> {
    positive(&mut Der(key))?;
    let mut parameters = Der(parameters).read(der::SEQUENCE)?;
    for _ in 0..3 {
        positive(&mut parameters)?;
    }
    Some(KeyType::Unsupported)
}

/// The bytes of an integer above zero, without leading zeros.
fn positive<'a>(input: &mut Der<'a>) -> Option<&'a [u8]> {
    match input.integer(der::INTEGER)? {
        [0] | [0x80..=0xff, ..] => None,
        [0, rest @ ..] | rest => Some(rest),
    }
}
