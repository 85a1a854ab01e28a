//! Parses public keys and matches them with signature algorithms.

use crate::der::{self, Der, explicit};
use crate::signature;

const RSA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1];
const RSA_PSS: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 10];
const MGF1: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 8];
const ECDSA: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1];
const ED25519: &[u8] = &[0x2b, 0x65, 0x70];
const DSA: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x38, 4, 1];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

/// A signature algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Algorithm {
    RsaPkcs1(Hash),
    RsaPss(Hash),
    Ecdsa(Hash),
    Ed25519,
    /// With MD5 or SHA-1, whose signatures can be forged.
    Broken,
    Unknown,
}

const ALGORITHMS: [(&[u8], Algorithm); 11] = [
    (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 11], Algorithm::RsaPkcs1(Hash::Sha256)),
    (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 12], Algorithm::RsaPkcs1(Hash::Sha384)),
    (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 13], Algorithm::RsaPkcs1(Hash::Sha512)),
    (&[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 2], Algorithm::Ecdsa(Hash::Sha256)),
    (&[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 3], Algorithm::Ecdsa(Hash::Sha384)),
    (&[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 4], Algorithm::Ecdsa(Hash::Sha512)),
    (ED25519, Algorithm::Ed25519),
    (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 4], Algorithm::Broken),
    (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 5], Algorithm::Broken),
    (&[0x2b, 0x0e, 3, 2, 29], Algorithm::Broken),
    (&[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 1], Algorithm::Broken),
];

const HASHES: [(&[u8], Hash, i64); 3] = [
    (&[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 1], Hash::Sha256, 32),
    (&[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 2], Hash::Sha384, 48),
    (&[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 3], Hash::Sha512, 64),
];

impl Algorithm {
    /// From an `AlgorithmIdentifier`; `None` if it is malformed.
    pub(crate) fn parse(identifier: Der<'_>) -> Option<Self> {
        let (oid, parameters) = identified(identifier)?;
        if oid == RSA_PSS {
            return Some(pss(parameters).map_or(Self::Unknown, Self::RsaPss));
        }
        let known = ALGORITHMS.iter().find(|(known, _)| *known == oid);
        let known = known.map_or(Self::Unknown, |(_, algorithm)| *algorithm);
        let is_bare = parameters.is_empty() || known != Self::Ed25519;
        Some(if is_bare { known } else { Self::Unknown })
    }
}

/// Splits an `AlgorithmIdentifier` into its object identifier and parameters.
fn identified(mut identifier: Der<'_>) -> Option<(&[u8], &[u8])> {
    let oid = identifier.oid()?;
    let parameters = if identifier.is_empty() { &[] } else { identifier.element()?.whole };
    Some((oid, parameters))
}

/// Accepts only PSS parameters with one hash throughout, a salt of its length and the default
/// trailer.
fn pss(parameters: &[u8]) -> Option<Hash> {
    let hash = |identifier| identified(identifier).filter(|(_, p)| matches!(p, [] | [5, 0]));
    let mut all = Der(parameters).read(der::SEQUENCE)?;
    let (digest, _) = hash(all.read(explicit(0))?.read(der::SEQUENCE)?)?;
    let (mask, of) = identified(all.read(explicit(1))?.read(der::SEQUENCE)?)?;
    let (masked, _) = hash(Der(of).read(der::SEQUENCE)?)?;
    let salt = all.read(explicit(2))?.number(der::INTEGER)?;
    let trailer = match all.optional(explicit(3))? {
        Some(mut trailer) => trailer.number(der::INTEGER)?,
        None => 1,
    };
    let (_, found, length) = HASHES.iter().find(|(oid, ..)| *oid == digest)?;
    let is_usual = mask == MGF1 && masked == digest && salt == *length && trailer == 1;
    is_usual.then_some(*found)
}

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
pub(crate) enum Kind {
    /// With the length of its modulus in bits.
    Rsa(usize),
    Ecdsa(Curve),
    Ed25519,
    /// A key type that can sign neither handshakes nor certificates.
    Useless,
}

/// Minimum RSA key size, as in Go.
const SHORTEST_RSA: usize = 1024;
/// RSA-PSS with SHA-512 needs room for twice the hash and two bytes.
const SHORTEST_FOR_SHA512: usize = 8 * 130;

impl Kind {
    /// Returns true if this key type can be used with `algorithm`.
    pub(crate) fn signs_by(self, algorithm: Algorithm) -> bool {
        match (self, algorithm) {
            (Self::Rsa(bits), Algorithm::RsaPss(Hash::Sha512)) => bits >= SHORTEST_FOR_SHA512,
            (Self::Rsa(bits), Algorithm::RsaPkcs1(_) | Algorithm::RsaPss(_)) => {
                bits >= SHORTEST_RSA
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
    pub(crate) kind: Kind,
}

impl<'a> Key<'a> {
    pub(crate) fn parse(encoded: &'a [u8]) -> Result<Self, &'static str> {
        const MALFORMED: &str = "malformed public key";
        let mut outer = Der(encoded).read(der::SEQUENCE).ok_or(MALFORMED)?;
        let identifier = outer.read(der::SEQUENCE).ok_or(MALFORMED)?;
        let (oid, parameters) = identified(identifier).ok_or(MALFORMED)?;
        let bits = outer.whole_bits().ok_or(MALFORMED)?;
        let kind = match oid {
            RSA if parameters == [5, 0] => Kind::Rsa(modulus(bits).ok_or(MALFORMED)?),
            ECDSA => {
                let curve = Der(parameters).oid().ok_or(MALFORMED)?;
                let known = CURVES.iter().find(|(known, _)| *known == curve);
                let (_, curve) = known.ok_or("unsupported elliptic curve")?;
                if bits.first() != Some(&4) || !signature::is_key(encoded) {
                    return Err(MALFORMED);
                }
                Kind::Ecdsa(*curve)
            }
            ED25519 if parameters.is_empty() && bits.len() == 32 => Kind::Ed25519,
            DSA => dsa(parameters, bits).ok_or(MALFORMED)?,
            RSA | ED25519 => return Err(MALFORMED),
            _ => Kind::Useless,
        };
        Ok(Self { encoded, kind })
    }

    pub(crate) fn has_signed(
        &self,
        algorithm: Algorithm,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        self.kind.signs_by(algorithm)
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

fn dsa(parameters: &[u8], key: &[u8]) -> Option<Kind> {
    positive(&mut Der(key))?;
    let mut parameters = Der(parameters).read(der::SEQUENCE)?;
    for _ in 0..3 {
        positive(&mut parameters)?;
    }
    Some(Kind::Useless)
}

/// The bytes of an integer above zero, without leading zeros.
fn positive<'a>(input: &mut Der<'a>) -> Option<&'a [u8]> {
    match input.integer(der::INTEGER)? {
        [0] | [0x80..=0xff, ..] => None,
        [0, rest @ ..] | rest => Some(rest),
    }
}
