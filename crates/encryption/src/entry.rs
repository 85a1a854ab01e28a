//! The format of an encrypted journal entry.

use bytes::Bytes;
use journal::{Record, Slot};

use crate::data_key::{DataKey, Envelope, Iv, TAG_LEN};
use crate::error::Error;
use crate::history::Links;

/// An entry of format 2, so that earlier versions report a newer version and not damage.
const MAGIC: &[u8] = &[0xe5, 0x02];

/// Encrypts the body of `record`, bound to its slot and nonce.
pub(crate) fn seal(key: &DataKey, record: &Record, links: &Links) -> Bytes {
    let iv: Iv = rand::random();
    let header = [MAGIC, &key.envelope, links, &iv];
    let length = header.iter().map(|part| part.len()).sum::<usize>() + record.body.len() + TAG_LEN;
    let mut sealed = Vec::with_capacity(length);
    for part in header {
        sealed.extend_from_slice(part);
    }
    key.entry_cipher(record.slot).seal(iv, &context(record, links), &record.body, &mut sealed);
    sealed.into()
}

/// An encrypted entry, split into its fields. They are authentic once [`Sealed::open`] succeeds.
pub(crate) struct Sealed<'a> {
    pub(crate) envelope: Envelope<'a>,
    pub(crate) links: &'a Links,
    record: &'a Record,
    iv: &'a Iv,
    ciphertext: &'a [u8],
}

impl<'a> Sealed<'a> {
    /// Returns `None` for an entry in clear text.
    pub(crate) fn parse(record: &'a Record) -> Result<Option<Self>, Error> {
        let Some(rest) = record.body.strip_prefix(MAGIC) else { return Ok(None) };
        let (envelope, rest) = Envelope::split(rest)?;
        let (links, rest) = rest.split_first_chunk().ok_or_else(Error::malformed)?;
        let (iv, ciphertext) = rest.split_first_chunk().ok_or_else(Error::malformed)?;
        Ok(Some(Self { envelope, links, record, iv, ciphertext }))
    }

    pub(crate) fn open(&self, key: &DataKey) -> Result<Bytes, Error> {
        let context = context(self.record, self.links);
        let clear = key.entry_cipher(self.record.slot).open(*self.iv, &context, self.ciphertext);
        clear.map(Bytes::from).ok_or_else(|| Error::not_authentic(&key.key_name))
    }
}

/// The associated data: slot, nonce and links.
fn context(record: &Record, links: &Links) -> [u8; 56] {
    let (mut context, Slot(slot)) = ([0; 56], record.slot);
    context[..8].copy_from_slice(&slot.to_le_bytes());
    context[8..24].copy_from_slice(&record.nonce.0.to_le_bytes());
    context[24..].copy_from_slice(links);
    context
}
