//! The encryption of a value file, whose blocks are read in any order.

use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};

use crate::data_key::{Cipher, DataKey, Iv, TAG_LEN};

/// The cipher of one value file. A block opens only in that file and at its own offset.
pub struct ValueCipher(Cipher);

impl ValueCipher {
    /// The bytes that encryption adds to a block.
    pub const OVERHEAD: usize = TAG_LEN;

    /// `header` is the envelope of `key` and a random salt.
    pub(crate) fn new(key: &DataKey, header: &[u8], file: u64) -> Self {
        Self(key.cipher("values", &[&file.to_le_bytes(), &header[key.envelope.len()..]].concat()))
    }

    /// A cipher whose key exists only in this process, for a temporary file.
    #[must_use]
    pub fn ephemeral() -> Self {
        let secret: [u8; 32] = rand::random();
        Self(Cipher::derive(&Salt::new(HKDF_SHA256, &[]).extract(&secret), &[b"temporary"]))
    }

    /// Appends the encrypted block to `out`. The offset is its IV, so no offset may ever be used
    /// for two different contents.
    pub fn seal(&self, offset: u32, clear: &[u8], out: &mut Vec<u8>) {
        self.0.seal(iv(offset), &[], clear, out);
    }

    /// Decrypts a block in place. Returns false if it is not authentic.
    #[must_use]
    pub fn open(&self, offset: u32, block: &mut [u8]) -> bool {
        self.0.open_in_place(iv(offset), &[], block).is_some()
    }
}

/// What it takes to write a new value file.
pub struct ValueSealer {
    /// The bytes to store at its start; empty for clear text.
    pub header: Vec<u8>,
    /// `None` for clear text.
    pub cipher: Option<ValueCipher>,
}

/// What it takes to read a value file.
pub struct ValueOpener {
    /// The name of the key that it needs.
    pub key: String,
    /// `None` for clear text.
    pub cipher: Option<ValueCipher>,
}

fn iv(offset: u32) -> Iv {
    let mut iv = Iv::default();
    iv[..4].copy_from_slice(&offset.to_le_bytes());
    iv
}
