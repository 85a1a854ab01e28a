//! Signs and verifies through AWS-LC's C API. `aws-lc-rs` lacks RSA keys under 2048 bits, the curve
//! P-224, and some combinations of curve and hash.
#![allow(unsafe_code, reason = "AWS-LC is C; this module alone calls it")]

use std::ptr;

use aws_lc_sys as lc;

use crate::algorithm::{Algorithm, Hash};

/// An owned `EVP_PKEY`: a public key or a key pair.
struct Key(ptr::NonNull<lc::EVP_PKEY>);

/// An owned `EVP_MD_CTX` for one operation.
struct Context(ptr::NonNull<lc::EVP_MD_CTX>);

impl Key {
    /// From a `SubjectPublicKeyInfo` in DER.
    fn parse(encoded: &[u8]) -> Option<Self> {
        let mut input = lc::CBS { data: encoded.as_ptr(), len: encoded.len() };
        // SAFETY: `input` describes `encoded`, which lives through the call. The key that is
        // returned is ours to free, and holds no pointer to either.
        let key = ptr::NonNull::new(unsafe { lc::EVP_parse_public_key(&raw mut input) });
        if key.is_none() {
            clear_errors();
        }

        // The key gets its owner first, so that it is freed if bytes are left over.
        let key = Self(key?);
        (input.len == 0).then_some(key)
    }
}

impl Drop for Key {
    fn drop(&mut self) {
        // SAFETY: the key was returned to us alone, and this is its last use.
        unsafe { lc::EVP_PKEY_free(self.0.as_ptr()) }
    }
}

impl Context {
    fn new() -> Option<Self> {
        // SAFETY: no arguments. The context that is returned is ours to free.
        ptr::NonNull::new(unsafe { lc::EVP_MD_CTX_new() }).map(Self)
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        // SAFETY: the context was returned to us alone, and this is its last use.
        unsafe { lc::EVP_MD_CTX_free(self.0.as_ptr()) }
    }
}

/// Returns true if AWS-LC can parse the key, which checks that an EC point is on its curve.
pub(crate) fn is_key(encoded: &[u8]) -> bool {
    Key::parse(encoded).is_some()
}

/// Verifies a signature. `key` is a `SubjectPublicKeyInfo`.
pub(crate) fn verify(key: &[u8], algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
    let (Some(key), Some(context)) = (Key::parse(key), Context::new()) else { return false };
    let Some(digest) = digest(algorithm) else { return false };
    let mut options = ptr::null_mut();
    // SAFETY: key and context live until the end of this function. `options` belongs to the
    // context; it is set by the first call and used only if that succeeded. The slices are read
    // within their lengths.
    let is_valid = unsafe {
        let context = context.0.as_ptr();
        lc::EVP_DigestVerifyInit(context, &raw mut options, digest, ptr::null_mut(), key.0.as_ptr())
            == 1
            && pad(options, algorithm)
            && lc::EVP_DigestVerify(
                context,
                signature.as_ptr(),
                signature.len(),
                message.as_ptr(),
                message.len(),
            ) == 1
    };
    if !is_valid {
        clear_errors();
    }
    is_valid
}

pub(crate) struct PrivateKey(Key);

// SAFETY: AWS-LC lets several threads sign with one key at the same time, and nothing here changes
// it.
unsafe impl Send for PrivateKey {}
// SAFETY: as above.
unsafe impl Sync for PrivateKey {}

impl PrivateKey {
    /// From PKCS #8, PKCS #1 or SEC 1 in DER.
    pub(crate) fn parse(encoded: &[u8]) -> Option<Self> {
        let mut input = lc::CBS { data: encoded.as_ptr(), len: encoded.len() };
        // SAFETY: `input` describes `encoded`, which lives through the call. The key that is
        // returned is ours to free.
        let mut key = unsafe { lc::EVP_parse_private_key(&raw mut input) };
        for kind in [lc::EVP_PKEY_RSA, lc::EVP_PKEY_EC] {
            if key.is_null() {
                let mut start = encoded.as_ptr();
                let length = encoded.len().try_into().ok()?;
                // SAFETY: `start` and `length` describe `encoded`. The key that is returned is ours
                // to free.
                key = unsafe { lc::d2i_PrivateKey(kind, ptr::null_mut(), &raw mut start, length) };
            }
        }
        clear_errors();
        ptr::NonNull::new(key).map(|key| Self(Key(key)))
    }

    /// The public key as a `SubjectPublicKeyInfo` in DER.
    pub(crate) fn public(&self) -> Option<Vec<u8>> {
        let key = self.0.0.as_ptr();
        // SAFETY: the key is valid. With a null output, the call only returns the length.
        let length = unsafe { lc::i2d_PUBKEY(key, ptr::null_mut()) };
        let mut encoded = vec![0; usize::try_from(length).ok()?];
        let mut start = encoded.as_mut_ptr();
        // SAFETY: `start` has room for the length that the same call has just given.
        let written = unsafe { lc::i2d_PUBKEY(key, &raw mut start) };
        (length > 0 && written == length).then_some(encoded)
    }

    pub(crate) fn sign(&self, algorithm: Algorithm, message: &[u8]) -> Option<Vec<u8>> {
        let context = Context::new()?;
        let digest = digest(algorithm)?;
        let key = self.0.0.as_ptr();
        // SAFETY: the key is valid while `self` is borrowed.
        let max = unsafe { lc::EVP_PKEY_size(key) };
        let mut signature = vec![0; usize::try_from(max).ok()?];
        let mut length = signature.len();
        let mut options = ptr::null_mut();
        // SAFETY: key and context live until the end of this function. `options` belongs to the
        // context; it is set by the first call and used only if that succeeded. `length` says how
        // much room `signature` has.
        let is_signed = unsafe {
            let context = context.0.as_ptr();
            lc::EVP_DigestSignInit(context, &raw mut options, digest, ptr::null_mut(), key) == 1
                && pad(options, algorithm)
                && lc::EVP_DigestSign(
                    context,
                    signature.as_mut_ptr(),
                    &raw mut length,
                    message.as_ptr(),
                    message.len(),
                ) == 1
        };
        if !is_signed {
            clear_errors();
            return None;
        }
        signature.truncate(length);
        Some(signature)
    }
}

/// The message digest of an algorithm: null for Ed25519, `None` if unsupported.
fn digest(algorithm: Algorithm) -> Option<*const lc::EVP_MD> {
    let (Algorithm::RsaPkcs1(hash) | Algorithm::RsaPss(hash) | Algorithm::Ecdsa(hash)) = algorithm
    else {
        return (algorithm == Algorithm::Ed25519).then_some(ptr::null());
    };
    // SAFETY: no arguments; these are constants of AWS-LC.
    Some(unsafe {
        match hash {
            Hash::Sha256 => lc::EVP_sha256(),
            Hash::Sha384 => lc::EVP_sha384(),
            Hash::Sha512 => lc::EVP_sha512(),
        }
    })
}

/// Selects PSS padding, with a salt as long as the hash, if the algorithm is RSA-PSS.
///
/// # Safety
/// `options` must belong to a live, initialized context.
unsafe fn pad(options: *mut lc::EVP_PKEY_CTX, algorithm: Algorithm) -> bool {
    // SAFETY: promised by the caller.
    !matches!(algorithm, Algorithm::RsaPss(_))
        || unsafe {
            lc::EVP_PKEY_CTX_set_rsa_padding(options, lc::RSA_PKCS1_PSS_PADDING) == 1
                && lc::EVP_PKEY_CTX_set_rsa_pss_saltlen(options, lc::RSA_PSS_SALTLEN_DIGEST) == 1
        }
}

/// Clears AWS-LC's thread-local error queue, which is never read.
fn clear_errors() {
    // SAFETY: no arguments; it touches this thread's list alone.
    unsafe { lc::ERR_clear_error() }
}
