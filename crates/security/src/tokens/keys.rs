//! JWT keys, read once at start as in etcd. A key is bound to the configured signing method,
//! regardless of a token's header.

use std::path::Path;
use std::sync::Arc;

use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    self as sig, EcdsaKeyPair, EcdsaSigningAlgorithm, EcdsaVerificationAlgorithm, Ed25519KeyPair,
    KeyPair, ParsedPublicKey, VerificationAlgorithm,
};
use config::{JwtOptions, SignMethod};
use rustls::SignatureScheme;
use rustls::pki_types::alg_id::RSA_ENCRYPTION;
use rustls::sign::{SigningKey, public_key_to_spki};
use tls::{Certificate, Pem, PublicKey};

use crate::files::Source;

const NOT_PEM: &str = "invalid key: Key must be a PEM encoded PKCS1 or PKCS8 key";
const MISSING: &str = "auth: missing key data";
const MISMATCH: &str = "auth: public and private keys don't match";
/// The key that signs and verifies all tokens.
pub(super) enum Key {
    /// An HMAC secret.
    Secret(Box<hmac::Key>),
    /// Without the private key, tokens can only be verified.
    Pair(Option<Private>, Public),
}

/// RSA uses rustls's signer: TLS and JWT have the same signature formats.
pub(super) enum Private {
    Rsa(Arc<dyn SigningKey>, SignatureScheme),
    Ec(EcdsaKeyPair),
    Ed(Ed25519KeyPair),
}

pub(super) enum Public {
    Rsa(PublicKey),
    Other(ParsedPublicKey),
}

/// A method's algorithms.
enum Family {
    Hmac(hmac::Algorithm),
    Rsa(SignatureScheme),
    Ec(&'static EcdsaVerificationAlgorithm, &'static EcdsaSigningAlgorithm),
    Ed,
}

fn family(method: SignMethod) -> Family {
    use SignMethod as M;
    match method {
        M::Hs256 => Family::Hmac(hmac::HMAC_SHA256),
        M::Hs384 => Family::Hmac(hmac::HMAC_SHA384),
        M::Hs512 => Family::Hmac(hmac::HMAC_SHA512),
        M::Rs256 => Family::Rsa(SignatureScheme::RSA_PKCS1_SHA256),
        M::Rs384 => Family::Rsa(SignatureScheme::RSA_PKCS1_SHA384),
        M::Rs512 => Family::Rsa(SignatureScheme::RSA_PKCS1_SHA512),
        M::Ps256 => Family::Rsa(SignatureScheme::RSA_PSS_SHA256),
        M::Ps384 => Family::Rsa(SignatureScheme::RSA_PSS_SHA384),
        M::Ps512 => Family::Rsa(SignatureScheme::RSA_PSS_SHA512),
        M::Es256 => {
            Family::Ec(&sig::ECDSA_P256_SHA256_FIXED, &sig::ECDSA_P256_SHA256_FIXED_SIGNING)
        }
        M::Es384 => {
            Family::Ec(&sig::ECDSA_P384_SHA384_FIXED, &sig::ECDSA_P384_SHA384_FIXED_SIGNING)
        }
        M::Es512 => {
            Family::Ec(&sig::ECDSA_P521_SHA512_FIXED, &sig::ECDSA_P521_SHA512_FIXED_SIGNING)
        }
        M::EdDsa => Family::Ed,
    }
}

struct KeyFile {
    source: Source,
    bytes: Vec<u8>,
}

impl KeyFile {
    /// An empty file counts as none.
    fn read(name: &'static str, path: Option<&Path>) -> Result<Option<Self>, String> {
        let Some(path) = path else { return Ok(None) };
        let source = Source::new(name, path);
        let bytes = source
            .read()
            .map_err(|why| format!("auth: invalid auth options (--auth-token {why})"))?;
        Ok((!bytes.is_empty()).then_some(Self { source, bytes }))
    }

    fn der(&self) -> Result<Vec<u8>, String> {
        let bytes = text::decode(self.bytes.clone())
            .map_err(|cause| self.error(NOT_PEM, &cause.to_string()))?;
        let mut blocks = Pem::parse(&bytes).blocks.into_iter();
        // `openssl ecparam -genkey` writes a parameter block before the key.
        let key = blocks.find(|block| block.label != "EC PARAMETERS");
        let key = key.ok_or_else(|| self.error(NOT_PEM, "it holds none"))?;
        if key.is_encrypted || key.label.starts_with("ENCRYPTED ") {
            return Err(self.error(
                NOT_PEM,
                "it is encrypted, which is not supported: decrypt it with \
                 'openssl pkey -in FILE -out NEW', and protect the file by its mode",
            ));
        }
        Ok(key.contents)
    }

    fn error(&self, summary: &str, detail: &str) -> String {
        format!("{summary} (--auth-token {}: {detail})", self.source)
    }
}

impl Key {
    /// Reads the files that the options name.
    pub(super) fn open(options: &JwtOptions) -> Result<Self, String> {
        let public = KeyFile::read("pub-key", options.public_key.as_deref())?;
        let private = KeyFile::read("priv-key", options.private_key.as_deref())?;
        let family = family(options.method);
        if let Family::Hmac(algorithm) = family {
            let secret = private.ok_or_else(|| {
                format!("{MISSING} (--auth-token: HMAC needs priv-key, a file with the secret)")
            })?;
            return Ok(Self::Secret(Box::new(hmac::Key::new(algorithm, &secret.bytes))));
        }
        let private = private.map(|text| family.private(&text)).transpose()?;
        let given = public.map(|text| family.public(&text)).transpose()?;
        let of_private = private.as_ref().map(|key| family.public_of(key)).transpose()?;
        let public = given.or(of_private).ok_or_else(|| {
            format!("{MISSING} (--auth-token: give priv-key, or pub-key to verify only)")
        })?;
        let key = Self::Pair(private, public);
        key.check_match()?;
        Ok(key)
    }

    /// Checks that the public key verifies a signature of the private key.
    fn check_match(&self) -> Result<(), String> {
        let probe = b"meridian";
        match self.sign(probe) {
            Some(signature) if !self.verifies(probe, &signature) => Err(format!(
                "{MISMATCH} (--auth-token: leave out pub-key, or give that of priv-key)"
            )),
            _ => Ok(()),
        }
    }

    /// The signature; `None` if there is no key to sign with.
    pub(super) fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
        let random = SystemRandom::new();
        match self {
            Self::Secret(key) => Some(hmac::sign(key, message).as_ref().to_vec()),
            Self::Pair(None, _) => None,
            Self::Pair(Some(Private::Rsa(key, scheme)), _) => {
                key.choose_scheme(&[*scheme])?.sign(message).ok()
            }
            Self::Pair(Some(Private::Ec(key)), _) => {
                Some(key.sign(&random, message).ok()?.as_ref().to_vec())
            }
            Self::Pair(Some(Private::Ed(key)), _) => Some(key.sign(message).as_ref().to_vec()),
        }
    }

    pub(super) fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        match self {
            Self::Secret(key) => hmac::verify(key, message, signature).is_ok(),
            Self::Pair(_, Public::Rsa(public)) => public.verifies(message, signature),
            Self::Pair(_, Public::Other(public)) => public.verify_sig(message, signature).is_ok(),
        }
    }
}

impl Family {
    const fn name(&self) -> &'static str {
        match self {
            Self::Hmac(_) => "HMAC",
            Self::Rsa(_) => "RSA",
            Self::Ec(..) => "ECDSA",
            Self::Ed => "Ed25519",
        }
    }

    /// Describes the required key, for error messages.
    fn requirement(&self) -> String {
        match self {
            Self::Rsa(_) => "RSA of 1024 bits or more".to_owned(),
            Self::Ec(_, algorithm) => {
                let curve = [
                    ("P-256", &sig::ECDSA_P256_SHA256_FIXED_SIGNING),
                    ("P-384", &sig::ECDSA_P384_SHA384_FIXED_SIGNING),
                    ("P-521", &sig::ECDSA_P521_SHA512_FIXED_SIGNING),
                ];
                let curve = curve.iter().find(|(_, known)| *known == *algorithm);
                format!("a key on the curve {}", curve.map_or("", |(name, _)| name))
            }
            Self::Ed | Self::Hmac(_) => format!("{} in PKCS8 or PKIX", self.name()),
        }
    }

    fn invalid_key(&self, text: &KeyFile, visibility: &str) -> String {
        let summary = format!("key is not a valid {} {visibility} key", self.name());
        text.error(&summary, &format!("sign-method requires {}", self.requirement()))
    }

    fn private(&self, text: &KeyFile) -> Result<Private, String> {
        let der = text.der()?;
        let key = match self {
            Self::Rsa(scheme) => tls::signing_key(&der)
                .filter(|key| key.choose_scheme(&[*scheme]).is_some())
                .map(|key| Private::Rsa(key, *scheme)),
            Self::Ec(_, algorithm) => {
                EcdsaKeyPair::from_private_key_der(algorithm, &der).ok().map(Private::Ec)
            }
            Self::Ed | Self::Hmac(_) => {
                Ed25519KeyPair::from_pkcs8_maybe_unchecked(&der).ok().map(Private::Ed)
            }
        };
        key.ok_or_else(|| self.invalid_key(text, "private"))
    }

    /// As in Go, a certificate is accepted as a public key, except for Ed25519.
    fn public(&self, text: &KeyFile) -> Result<Public, String> {
        let der = text.der()?;
        let certificate = Certificate::parse(&der).ok();
        let der = match &certificate {
            Some(certificate) if !matches!(self, Self::Ed) => certificate.public_key(),
            _ => &der,
        };
        self.parse(der).ok_or_else(|| self.invalid_key(text, "public"))
    }

    fn public_of(&self, private: &Private) -> Result<Public, String> {
        let public = match private {
            Private::Rsa(key, _) => key.public_key().and_then(|public| self.parse(&public)),
            Private::Ec(key) => self.parse(key.public_key().as_ref()),
            Private::Ed(key) => self.parse(key.public_key().as_ref()),
        };
        public.ok_or_else(|| "cannot derive the public key from priv-key".to_owned())
    }

    fn parse(&self, bytes: &[u8]) -> Option<Public> {
        let algorithm: &'static dyn VerificationAlgorithm = match self {
            Self::Rsa(scheme) => {
                let pkcs1 = || PublicKey::new(&public_key_to_spki(&RSA_ENCRYPTION, bytes), *scheme);
                return PublicKey::new(bytes, *scheme).or_else(pkcs1).map(Public::Rsa);
            }
            Self::Ec(algorithm, _) => *algorithm,
            Self::Ed | Self::Hmac(_) => &sig::ED25519,
        };
        ParsedPublicKey::new(algorithm, bytes).ok().map(Public::Other)
    }
}
