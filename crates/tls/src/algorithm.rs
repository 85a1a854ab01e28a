//! Signature algorithms and their X.509 identifiers.

use crate::der::{self, Der, explicit};

const RSA_PSS: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 10];
const MGF1: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 8];
pub(crate) const ED25519: &[u8] = &[0x2b, 0x65, 0x70];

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
    Insecure,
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
    (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 4], Algorithm::Insecure),
    (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 5], Algorithm::Insecure),
    (&[0x2b, 0x0e, 3, 2, 29], Algorithm::Insecure),
    (&[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 1], Algorithm::Insecure),
];

const HASHES: [(&[u8], Hash, i64); 3] = [
    (&[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 1], Hash::Sha256, 32),
    (&[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 2], Hash::Sha384, 48),
    (&[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 3], Hash::Sha512, 64),
];

impl Algorithm {
    /// From an `AlgorithmIdentifier`; `None` if it is malformed.
    pub(crate) fn parse(identifier: Der<'_>) -> Option<Self> {
        let (oid, parameters) = split_identifier(identifier)?;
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
pub(crate) fn split_identifier(mut identifier: Der<'_>) -> Option<(&[u8], &[u8])> {
    let oid = identifier.oid()?;
    let parameters = if identifier.is_empty() { &[] } else { identifier.element()?.whole };
    Some((oid, parameters))
}

/// Accepts only PSS parameters with one hash throughout, a salt of its length and the default
/// trailer.
fn pss(parameters: &[u8]) -> Option<Hash> {
    let hash = |identifier| split_identifier(identifier).filter(|(_, p)| matches!(p, [] | [5, 0]));
    let mut all = Der(parameters).read(der::SEQUENCE)?;
    let (digest, _) = hash(all.read(explicit(0))?.read(der::SEQUENCE)?)?;
    let (mask, of) = split_identifier(all.read(explicit(1))?.read(der::SEQUENCE)?)?;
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
