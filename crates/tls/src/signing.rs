//! Signing keys. rustls handles modern ones; this module adds RSA under 2048 bits and the curve
//! P-224, which Go also supports.

use std::fmt;
use std::sync::Arc;

use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::{PrivateKeyDer, SubjectPublicKeyInfoDer};
use rustls::sign::{Signer, SigningKey};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

use crate::algorithm::Algorithm;
use crate::handshake::algorithm;
use crate::key::{Key, KeyType};
use crate::signature::PrivateKey;

/// A key that rustls does not support.
#[derive(Clone)]
struct LegacyKey {
    private: Arc<PrivateKey>,
    public: Arc<[u8]>,
    kind: KeyType,
}

/// A [`LegacyKey`] with the negotiated signature scheme.
#[derive(Debug)]
struct LegacySigner {
    key: LegacyKey,
    scheme: SignatureScheme,
    algorithm: Algorithm,
}

/// Reads a private key in PKCS #8, PKCS #1 or SEC 1; `None` if it is damaged, or of a kind that Go
/// does not sign with.
#[must_use]
pub fn signing_key(der: &[u8]) -> Option<Arc<dyn SigningKey>> {
    let known = PrivateKeyDer::try_from(der).ok();
    if let Some(key) = known.and_then(|der| any_supported_type(&der).ok()) {
        return Some(key);
    }
    let private = Arc::new(PrivateKey::parse(der)?);
    let public: Arc<[u8]> = private.public()?.into();
    let kind = Key::parse(&public).ok()?.kind;
    let key = LegacyKey { private, public, kind };
    key.choose_scheme(&crate::schemes())?;
    Some(Arc::new(key))
}

impl SigningKey for LegacyKey {
    /// Picks the first suitable scheme in the peer's order, as Go does.
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.iter().find_map(|scheme| {
            let algorithm = algorithm(*scheme).filter(|one| self.kind.supports(*one))?;
            let signer = LegacySigner { key: self.clone(), scheme: *scheme, algorithm };
            Some(Box::new(signer) as Box<dyn Signer>)
        })
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(SubjectPublicKeyInfoDer::from(&*self.public))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        match self.kind {
            KeyType::Rsa(_) => SignatureAlgorithm::RSA,
            KeyType::Ecdsa(_) => SignatureAlgorithm::ECDSA,
            KeyType::Ed25519 | KeyType::Unsupported => SignatureAlgorithm::ED25519,
        }
    }
}

impl Signer for LegacySigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature = self.key.private.sign(self.algorithm, message);
        signature.ok_or_else(|| Error::General("cannot sign the handshake".to_owned()))
    }

    fn scheme(&self) -> SignatureScheme {
        self.scheme
    }
}

impl fmt::Debug for LegacyKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "OldKey({:?})", self.kind)
    }
}

/// A public key bound to one signature algorithm.
#[derive(Debug)]
pub struct PublicKey {
    encoded: Vec<u8>,
    algorithm: Algorithm,
}

impl PublicKey {
    /// Parses a `SubjectPublicKeyInfo`; `None` if it is malformed or does not support `scheme`.
    #[must_use]
    pub fn new(encoded: &[u8], scheme: SignatureScheme) -> Option<Self> {
        let algorithm = algorithm(scheme)?;
        let key = Key::parse(encoded).ok()?;
        let fits = key.kind.supports(algorithm);
        fits.then(|| Self { encoded: encoded.to_vec(), algorithm })
    }

    /// Returns true if `signature` is valid for `message`.
    #[must_use]
    pub fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        Key::parse(&self.encoded).is_ok_and(|key| key.verifies(self.algorithm, message, signature))
    }
}
