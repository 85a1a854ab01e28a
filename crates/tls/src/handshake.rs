//! Verifies the handshake signature, which proves that the peer holds its certificate's private
//! key.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, DigitallySignedStruct, Error, PeerMisbehaved, SignatureScheme};

use crate::algorithm::{Algorithm, Hash};
use crate::certificate::Certificate;
use crate::key::{Curve, KeyType};

/// The supported schemes, in Go's order, because a peer may pick the first that fits its key.
const SCHEMES: [(SignatureScheme, Algorithm); 10] = [
    (SignatureScheme::RSA_PSS_SHA256, Algorithm::RsaPss(Hash::Sha256)),
    (SignatureScheme::ECDSA_NISTP256_SHA256, Algorithm::Ecdsa(Hash::Sha256)),
    (SignatureScheme::ED25519, Algorithm::Ed25519),
    (SignatureScheme::RSA_PSS_SHA384, Algorithm::RsaPss(Hash::Sha384)),
    (SignatureScheme::RSA_PSS_SHA512, Algorithm::RsaPss(Hash::Sha512)),
    (SignatureScheme::RSA_PKCS1_SHA256, Algorithm::RsaPkcs1(Hash::Sha256)),
    (SignatureScheme::RSA_PKCS1_SHA384, Algorithm::RsaPkcs1(Hash::Sha384)),
    (SignatureScheme::RSA_PKCS1_SHA512, Algorithm::RsaPkcs1(Hash::Sha512)),
    (SignatureScheme::ECDSA_NISTP384_SHA384, Algorithm::Ecdsa(Hash::Sha384)),
    (SignatureScheme::ECDSA_NISTP521_SHA512, Algorithm::Ecdsa(Hash::Sha512)),
];

/// Returns `None` for an unsupported scheme.
pub(crate) fn algorithm(scheme: SignatureScheme) -> Option<Algorithm> {
    SCHEMES.iter().find(|(known, _)| *known == scheme).map(|(_, algorithm)| *algorithm)
}

/// Implements the methods common to rustls's client and server verifier traits.
#[macro_export]
macro_rules! check_handshake_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &rustls::pki_types::CertificateDer<'_>,
            signed: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
            $crate::verify_tls12(message, certificate, signed)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &rustls::pki_types::CertificateDer<'_>,
            signed: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
            $crate::verify_tls13(message, certificate, signed)
        }

        fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
            $crate::schemes()
        }
    };
}

/// The signature schemes that verifiers advertise.
#[must_use]
pub fn schemes() -> Vec<SignatureScheme> {
    SCHEMES.iter().map(|(scheme, _)| *scheme).collect()
}

/// Verifies a TLS 1.2 signature, which may combine any hash with any curve.
///
/// # Errors
/// The signature is invalid for the certificate's key.
pub fn verify_tls12(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    verify(message, certificate, signed, |_, _| true)
}

/// Verifies a TLS 1.3 signature: the scheme fixes the curve, and RSA must use PSS.
///
/// # Errors
/// The signature is invalid for the certificate's key.
pub fn verify_tls13(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    verify(message, certificate, signed, |algorithm, kind| match algorithm {
        Algorithm::Ecdsa(Hash::Sha256) => kind == KeyType::Ecdsa(Curve::P256),
        Algorithm::Ecdsa(Hash::Sha384) => kind == KeyType::Ecdsa(Curve::P384),
        Algorithm::Ecdsa(Hash::Sha512) => kind == KeyType::Ecdsa(Curve::P521),
        Algorithm::RsaPss(_) | Algorithm::Ed25519 => true,
        _ => false,
    })
}

fn verify(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    allowed: fn(Algorithm, KeyType) -> bool,
) -> Result<HandshakeSignatureValid, Error> {
    let certificate =
        Certificate::parse(certificate).map_err(|_| Error::from(CertificateError::BadEncoding))?;
    let known = algorithm(signed.scheme);
    let Some(algorithm) = known.filter(|one| allowed(*one, certificate.key.kind)) else {
        return Err(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme.into());
    };
    if certificate.key.verifies(algorithm, message, signed.signature()) {
        return Ok(HandshakeSignatureValid::assertion());
    }
    Err(CertificateError::BadSignature.into())
}
