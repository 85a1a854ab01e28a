//! Parses X.509 certificates, and rejects the same ones as Go's parser.

use aws_lc_rs::digest;

use crate::algorithm::{Algorithm, Hash};
use crate::der::{self, Der, context, explicit};
use crate::extensions::Extensions;
use crate::key::{Curve, Key, KeyType};
use crate::name::Name;
use crate::names::AlternativeNames;

/// Unix time in seconds.
pub type Seconds = i64;

/// An X.509 certificate of any version. It borrows the DER that it was read from.
#[derive(Clone, Debug)]
pub struct Certificate<'a> {
    /// The complete DER encoding.
    pub(crate) whole: &'a [u8],
    /// The `TBSCertificate`.
    pub(crate) signed: &'a [u8],
    pub(crate) signature: &'a [u8],
    pub(crate) algorithm: Algorithm,
    /// 1, 2 or 3.
    pub(crate) version: u8,
    serial: &'a [u8],
    pub(crate) issuer: Name<'a>,
    pub(crate) subject: Name<'a>,
    not_before: Seconds,
    not_after: Seconds,
    pub(crate) key: Key<'a>,
    pub(crate) extensions: Extensions<'a>,
}

/// Bytes that are not a certificate. The text names the first fault, such as "invalid version".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MalformedCertificate(&'static str);

impl<'a> Certificate<'a> {
    /// Parses one DER certificate.
    ///
    /// # Errors
    /// The certificate is malformed.
    pub fn parse(der: &'a [u8]) -> Result<Self, MalformedCertificate> {
        Self::parse_fields(der).map_err(MalformedCertificate)
    }

    fn parse_fields(der: &'a [u8]) -> Result<Self, &'static str> {
        let mut input = Der(der);
        let mut outer = input.read(der::SEQUENCE).ok_or("malformed certificate")?;
        if !input.is_empty() {
            return Err("trailing data");
        }

        let signed = outer.whole(der::SEQUENCE).ok_or("malformed certificate")?;
        let mut body = Der(signed).read(der::SEQUENCE).ok_or("malformed certificate")?;
        let version = version(&mut body).ok_or("invalid version")?;
        let serial = body.integer(der::INTEGER).ok_or("malformed serial number")?;
        if serial.first().is_some_and(|first| first & 0x80 != 0) {
            return Err("negative serial number");
        }

        // The algorithm is named twice, and only the inner name is signed.
        let inner = body.read(der::SEQUENCE).ok_or("malformed signature algorithm")?;
        let named = outer.read(der::SEQUENCE).ok_or("malformed signature algorithm")?;
        if inner.0 != named.0 {
            return Err("two different signature algorithms");
        }
        let algorithm = Algorithm::parse(inner).ok_or("malformed signature algorithm")?;

        let issuer = name(&mut body).ok_or("malformed issuer")?;
        let mut validity = body.read(der::SEQUENCE).ok_or("malformed validity")?;
        let not_before = validity.time().ok_or("malformed validity")?;
        let not_after = validity.time().ok_or("malformed validity")?;
        let subject = name(&mut body).ok_or("malformed subject")?;
        let key = Key::parse(body.whole(der::SEQUENCE).ok_or("malformed public key")?)?;
        let extensions =
            if version > 1 { extensions(&mut body, version)? } else { Extensions::default() };

        let signature = outer.aligned_bits().ok_or("malformed signature")?;
        Ok(Self {
            whole: der,
            signed,
            signature,
            algorithm,
            version,
            serial,
            issuer,
            subject,
            not_before,
            not_after,
            key,
            extensions,
        })
    }

    /// The subject's distinguished name.
    #[must_use]
    pub const fn subject(&self) -> Name<'a> {
        self.subject
    }

    /// The issuer's distinguished name.
    #[must_use]
    pub const fn issuer(&self) -> Name<'a> {
        self.issuer
    }

    /// The identifier of its own key; empty if it has none.
    #[must_use]
    pub const fn subject_key_id(&self) -> &'a [u8] {
        self.extensions.subject_key_id
    }

    /// The identifier of its issuer's key; empty if it has none.
    #[must_use]
    pub const fn authority_key_id(&self) -> &'a [u8] {
        self.extensions.authority_key_id
    }

    /// Returns true if `ca` is named as the issuer and has made the signature. This alone is no
    /// reason to trust the certificate: see [`crate::Roots::verify`].
    #[must_use]
    pub fn is_signed_by(&self, ca: &Certificate<'_>) -> bool {
        self.issuer.encoded() == ca.subject.encoded()
            && ca.key.verifies(self.algorithm, self.signed, self.signature)
    }

    /// True if its basic constraints allow it to sign other certificates.
    #[must_use]
    pub fn is_ca(&self) -> bool {
        self.extensions.basic_constraints.is_some_and(|constraints| constraints.is_ca)
    }

    /// The serial number, without leading zeros.
    #[must_use]
    pub fn serial(&self) -> &'a [u8] {
        let zeros = self.serial.iter().take_while(|byte| **byte == 0).count();
        self.serial.get(zeros..).unwrap_or_default()
    }

    /// `notBefore` and `notAfter`, both inclusive.
    #[must_use]
    pub const fn validity(&self) -> (Seconds, Seconds) {
        (self.not_before, self.not_after)
    }

    /// The `SubjectPublicKeyInfo` in DER.
    #[must_use]
    pub const fn public_key(&self) -> &'a [u8] {
        self.key.encoded
    }

    /// Describes a legacy key type that many clients reject; `None` for other keys.
    #[must_use]
    pub fn weakness(&self) -> Option<String> {
        match self.key.kind {
            KeyType::Rsa(bits) if bits < 2048 => Some(format!("RSA with {bits} bits")),
            KeyType::Ecdsa(Curve::P224) => Some("the curve P-224, which TLS 1.3 lacks".to_owned()),
            _ => None,
        }
    }

    /// The subject alternative names.
    #[must_use]
    pub const fn names(&self) -> &AlternativeNames<'a> {
        &self.extensions.names
    }

    /// The `tls-server-end-point` channel binding (RFC 5929); `None` if no hash is defined for the
    /// signature algorithm.
    #[must_use]
    pub fn channel_binding(&self) -> Option<Vec<u8>> {
        let hash = match self.algorithm {
            Algorithm::RsaPkcs1(hash) | Algorithm::RsaPss(hash) | Algorithm::Ecdsa(hash) => hash,
            Algorithm::Insecure => Hash::Sha256,
            Algorithm::Ed25519 | Algorithm::Unknown => return None,
        };
        let hash = match hash {
            Hash::Sha256 => &digest::SHA256,
            Hash::Sha384 => &digest::SHA384,
            Hash::Sha512 => &digest::SHA512,
        };
        Some(digest::digest(hash, self.whole).as_ref().to_vec())
    }

    pub(crate) fn is_self_issued(&self) -> bool {
        self.issuer.encoded() == self.subject.encoded()
    }
}

fn version(body: &mut Der<'_>) -> Option<u8> {
    let Some(mut tagged) = body.optional(explicit(0))? else { return Some(1) };
    // Version 1 is written as 0.
    let number = u8::try_from(tagged.number(der::INTEGER)?).ok()?;
    (number < 3 && tagged.is_empty()).then_some(number + 1)
}

fn name<'a>(body: &mut Der<'a>) -> Option<Name<'a>> {
    Name::parse(body.whole(der::SEQUENCE)?)
}

/// Parses the fields after the public key, which exist from version 2 on.
fn extensions<'a>(body: &mut Der<'a>, version: u8) -> Result<Extensions<'a>, &'static str> {
    for number in [1, 2] {
        body.optional(context(number)).ok_or("malformed unique identifier")?;
    }
    if version < 3 {
        return Ok(Extensions::default());
    }
    match body.optional(explicit(3)).ok_or("malformed extensions")? {
        Some(list) => Extensions::parse(list),
        None => Ok(Extensions::default()),
    }
}
