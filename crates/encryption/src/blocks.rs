//! The encryption of a checkpoint: a header, then blocks that are bound to it and to their order.

use bytes::BytesMut;
use journal::Slot;

use crate::data_key::{Cipher, DataKey, Envelope, Iv};
use crate::error::Error;
use crate::history::Link;

/// The first block of an encrypted checkpoint. All its fields go into the file's AES key.
pub(crate) struct Header<'a> {
    pub(crate) envelope: Envelope<'a>,
    pub(crate) slot: Slot,
    /// The entry at `slot`.
    pub(crate) link: Link,
}

impl<'a> Header<'a> {
    pub(crate) fn encode(key: &DataKey, slot: Slot, link: Link) -> Vec<u8> {
        let salt: [u8; 32] = rand::random();
        [&key.envelope[..], &slot.0.to_le_bytes(), &link, &salt].concat()
    }

    pub(crate) fn parse(header: &'a [u8]) -> Result<Self, Error> {
        let (envelope, rest) = Envelope::split(header)?;
        // The last four words are the salt.
        let ([slot, link, _, _, _, _], []) = rest.as_chunks() else {
            return Err(Error::malformed());
        };
        Ok(Self { envelope, slot: Slot(u64::from_le_bytes(*slot)), link: *link })
    }
}

/// The name of the key that a checkpoint with this header needs.
///
/// # Errors
/// [`Error::Damaged`] if `header` does not begin with an envelope.
pub fn key_of_header(header: &[u8]) -> Result<&str, Error> {
    Ok(Envelope::split(header)?.0.key_name)
}

/// The cipher of one checkpoint file. It numbers the blocks, so they must pass in order. The
/// checkpoint's own trailer shows that none is missing at the end.
pub struct BlockCipher {
    cipher: Cipher,
    key_name: String,
    blocks: u64,
}

impl BlockCipher {
    /// `header` begins with the envelope of `key`.
    pub(crate) fn new(key: &DataKey, header: &[u8]) -> Self {
        let cipher = key.cipher("checkpoint", &header[key.envelope.len()..]);
        Self { cipher, key_name: key.key_name.clone(), blocks: 0 }
    }

    pub(crate) fn seal(&mut self, block: &[u8], out: &mut Vec<u8>) {
        let iv = self.next_iv();
        self.cipher.seal(iv, &[], block, out);
    }

    /// Decrypts the next block in place.
    ///
    /// # Errors
    /// [`Error::Damaged`] if it was changed, or comes from another place or file.
    pub fn open(&mut self, block: &mut BytesMut) -> Result<(), Error> {
        let iv = self.next_iv();
        let length = self.cipher.open_in_place(iv, &[], block);
        block.truncate(length.ok_or_else(|| Error::not_authentic(&self.key_name))?);
        Ok(())
    }

    fn next_iv(&mut self) -> Iv {
        let mut iv = Iv::default();
        iv[..8].copy_from_slice(&self.blocks.to_le_bytes());
        self.blocks += 1;
        iv
    }
}
