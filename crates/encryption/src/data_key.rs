//! Data keys, their stored form, and the AES keys that are derived from them.
//!
//! GCM gives up both secrecy and authenticity if one key is used twice with the same IV. So a data
//! key encrypts nothing itself. Each checkpoint, value file and object gets an AES key of its own
//! from a random salt, and can then number its blocks. Entries are too small to pay for that: they
//! have random IVs, and share a key with a limited range of slots.

use std::sync::Arc;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce};
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hkdf::{HKDF_SHA256, Prk, Salt};
use journal::Slot;
use parking_lot::Mutex;

use crate::error::Error;

/// The length of a GCM authentication tag.
pub(crate) const TAG_LEN: usize = 16;
/// The slots that share one AES key. NIST SP 800-38D allows 2^32 random IVs under one key.
const SLOTS_PER_KEY: u64 = 1 << 16;

/// A GCM initialization vector. It must never be used twice with one key.
pub(crate) type Iv = [u8; NONCE_LEN];

/// Identifies a data key: the first bytes of the SHA-256 of its envelope.
pub(crate) type KeyId = [u8; 16];

/// An AES-256-GCM key for one purpose.
pub(crate) struct Cipher(LessSafeKey);

impl Cipher {
    pub(crate) fn derive(secret: &Prk, purpose: &[&[u8]]) -> Self {
        let key = secret.expand(purpose, &AES_256_GCM).expect("HKDF can produce 32 bytes");
        Self(LessSafeKey::new(key.into()))
    }

    /// Appends the ciphertext and its tag to `out`.
    pub(crate) fn seal(&self, iv: Iv, context: &[u8], clear: &[u8], out: &mut Vec<u8>) {
        let start = out.len();
        out.reserve_exact(clear.len() + TAG_LEN);
        out.extend_from_slice(clear);
        let iv = Nonce::assume_unique_for_key(iv);
        let context = Aad::from(context);
        let tag = self.0.seal_in_place_separate_tag(iv, context, &mut out[start..]);
        out.extend_from_slice(tag.expect("no block reaches GCM's limit of 64 GiB").as_ref());
    }

    /// Decrypts in place. Returns the length of the clear text, or `None` if it is not authentic.
    pub(crate) fn open_in_place(&self, iv: Iv, context: &[u8], data: &mut [u8]) -> Option<usize> {
        let iv = Nonce::assume_unique_for_key(iv);
        self.0.open_in_place(iv, Aad::from(context), data).ok().map(|clear| clear.len())
    }

    /// Returns the clear text, or `None` if `sealed` is not authentic.
    pub(crate) fn open(&self, iv: Iv, context: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        let mut data = sealed.to_vec();
        let length = self.open_in_place(iv, context, &mut data)?;
        data.truncate(length);
        Some(data)
    }
}

/// A data key as it is stored: wrapped by a provider, after the name of the provider's key.
#[derive(Clone, Copy)]
pub(crate) struct Envelope<'a> {
    pub(crate) key_name: &'a str,
    pub(crate) wrapped: &'a [u8],
    /// Both fields with their lengths.
    pub(crate) encoded: &'a [u8],
}

impl<'a> Envelope<'a> {
    /// Splits `bytes` into the envelope at their start and the rest.
    pub(crate) fn split(bytes: &'a [u8]) -> Result<(Self, &'a [u8]), Error> {
        let field = |bytes: &'a [u8]| {
            let (length, rest) = bytes.split_first_chunk()?;
            rest.split_at_checked(u16::from_le_bytes(*length).into())
        };
        let (name, rest) = field(bytes).ok_or_else(Error::malformed)?;
        let (wrapped, rest) = field(rest).ok_or_else(Error::malformed)?;
        let key_name = str::from_utf8(name).map_err(|_| Error::malformed())?;
        Ok((Self { key_name, wrapped, encoded: &bytes[..bytes.len() - rest.len()] }, rest))
    }

    pub(crate) fn encode(key_name: &str, wrapped: &[u8]) -> Result<Vec<u8>, Error> {
        let mut encoded = Vec::new();
        for field in [key_name.as_bytes(), wrapped] {
            let length = u16::try_from(field.len()).map_err(|_| {
                Error::Key("a key's name or a KMS response is longer than 64 KiB".to_owned())
            })?;
            encoded.extend_from_slice(&length.to_le_bytes());
            encoded.extend_from_slice(field);
        }
        Ok(encoded)
    }
}

/// An unwrapped data key. Every derived key depends on the whole envelope, which authenticates the
/// envelope at no cost per entry.
pub(crate) struct DataKey {
    pub(crate) key_name: String,
    pub(crate) envelope: Vec<u8>,
    pub(crate) id: KeyId,
    /// What an entry stores in place of a large envelope: one with `id` as the wrapped key.
    pub(crate) reference: Vec<u8>,
    secret: Prk,
    /// The cipher of the range of slots that was used last.
    entry_cipher: Mutex<Option<EntryCipher>>,
}

/// The cipher of the entries in one range of [`SLOTS_PER_KEY`] slots.
struct EntryCipher {
    range: u64,
    cipher: Arc<Cipher>,
}

impl DataKey {
    pub(crate) fn new(envelope: Envelope<'_>, secret: &[u8]) -> Self {
        let hash = digest(&SHA256, envelope.encoded);
        let salt = Salt::new(HKDF_SHA256, hash.as_ref());
        let id: KeyId = *hash.as_ref().first_chunk().expect("SHA-256 has 32 bytes");
        Self {
            id,
            reference: Envelope::encode(envelope.key_name, &id).expect("the name was encoded"),
            key_name: envelope.key_name.to_owned(),
            envelope: envelope.encoded.to_vec(),
            secret: salt.extract(secret),
            entry_cipher: Mutex::default(),
        }
    }

    /// Derives the AES key for `purpose` and `salt`. The same arguments give the same key.
    pub(crate) fn cipher(&self, purpose: &str, salt: &[u8]) -> Cipher {
        Cipher::derive(&self.secret, &[purpose.as_bytes(), salt])
    }

    pub(crate) fn entry_cipher(&self, slot: Slot) -> Arc<Cipher> {
        let range = slot.0 / SLOTS_PER_KEY;
        let mut cached = self.entry_cipher.lock();
        cached.take_if(|cached| cached.range != range);

        let derive =
            || EntryCipher { range, cipher: Arc::new(self.cipher("entry", &range.to_le_bytes())) };
        Arc::clone(&cached.get_or_insert_with(derive).cipher)
    }
}

/// The first `length` bytes of the SHA-256 of `bytes`, in hexadecimal.
pub(crate) fn fingerprint(bytes: &[u8], length: usize) -> String {
    digest(&SHA256, bytes).as_ref()[..length].iter().map(|byte| format!("{byte:02x}")).collect()
}
