//! The format of an encrypted journal entry.

use bytes::Bytes;
use journal::{Record, Slot};

use crate::data_key::{DataKey, Envelope, Iv, TAG_LEN};
use crate::error::Error;
use crate::history::Links;

/// An entry of format 2, so that earlier versions report a newer version and not damage.
const MAGIC: &[u8] = &[0xe5, 0x02];
/// An entry of format 3, which continues with the slot of its anchor.
const ANCHORED_MAGIC: &[u8] = &[0xe5, 0x03];

/// Where the envelope of an entry is. `anchor.rs` explains the last two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// In the entry, for its own use.
    Plain,
    /// In the entry, also for later ones.
    Anchor,
    /// In the entry at this slot. The entry has the data key's id in place of the wrapped key.
    Reference(Slot),
}

impl Form {
    /// The anchor of an entry at `slot`.
    pub(crate) const fn anchor(self, slot: Slot) -> Option<Slot> {
        match self {
            Self::Plain => None,
            Self::Anchor => Some(slot),
            Self::Reference(anchor) => Some(anchor),
        }
    }
}

/// Encrypts the body of `record`, bound to its slot and nonce.
pub(crate) fn seal(key: &DataKey, record: &Record, links: &Links, form: Form) -> Bytes {
    let anchor = form.anchor(record.slot).map(|Slot(anchor)| anchor.to_le_bytes());
    let (magic, anchor): (_, &[u8]) = match &anchor {
        Some(anchor) => (ANCHORED_MAGIC, anchor),
        None => (MAGIC, &[]),
    };
    let envelope = match form {
        Form::Plain | Form::Anchor => &key.envelope,
        Form::Reference(_) => &key.reference,
    };

    let iv: Iv = rand::random();
    let header = [magic, anchor, envelope, links, &iv];
    let length = header.iter().map(|part| part.len()).sum::<usize>() + record.body.len() + TAG_LEN;
    let mut sealed = Vec::with_capacity(length);
    for part in header {
        sealed.extend_from_slice(part);
    }

    let context = Context::of(record, links, form);
    key.entry_cipher(record.slot).seal(iv, context.bytes(), &record.body, &mut sealed);
    sealed.into()
}

/// An encrypted entry, split into its fields. They are authentic once [`Sealed::open`] succeeds.
pub(crate) struct Sealed<'a> {
    pub(crate) form: Form,
    pub(crate) envelope: Envelope<'a>,
    pub(crate) links: &'a Links,
    record: &'a Record,
    iv: &'a Iv,
    ciphertext: &'a [u8],
}

impl<'a> Sealed<'a> {
    /// Returns `None` for an entry in clear text.
    pub(crate) fn parse(record: &'a Record) -> Result<Option<Self>, Error> {
        let (form, rest) = if let Some(rest) = record.body.strip_prefix(MAGIC) {
            (Form::Plain, rest)
        } else if let Some(rest) = record.body.strip_prefix(ANCHORED_MAGIC) {
            let (anchor, rest) = rest.split_first_chunk().ok_or_else(Error::malformed)?;
            match Slot(u64::from_le_bytes(*anchor)) {
                anchor if anchor == record.slot => (Form::Anchor, rest),
                anchor if anchor > Slot(0) && anchor < record.slot => {
                    (Form::Reference(anchor), rest)
                }
                _ => return Err(Error::malformed()),
            }
        } else {
            return Ok(None);
        };

        let (envelope, rest) = Envelope::split(rest)?;
        let (links, rest) = rest.split_first_chunk().ok_or_else(Error::malformed)?;
        let (iv, ciphertext) = rest.split_first_chunk().ok_or_else(Error::malformed)?;
        Ok(Some(Self { form, envelope, links, record, iv, ciphertext }))
    }

    pub(crate) fn open(&self, key: &DataKey) -> Result<Bytes, Error> {
        // The AES key depends on a whole envelope, but not on the bytes that stand for it here.
        if matches!(self.form, Form::Reference(_)) && self.envelope.encoded != key.reference {
            return Err(Error::not_authentic(&key.key_name));
        }

        let context = Context::of(self.record, self.links, self.form);
        let cipher = key.entry_cipher(self.record.slot);
        let clear = cipher.open(*self.iv, context.bytes(), self.ciphertext);
        clear.map(Bytes::from).ok_or_else(|| Error::not_authentic(&key.key_name))
    }
}

/// The associated data: slot, nonce, links, and the anchor if there is one.
struct Context {
    buffer: [u8; 64],
    length: usize,
}

impl Context {
    fn of(record: &Record, links: &Links, form: Form) -> Self {
        let mut buffer = [0; 64];
        buffer[..8].copy_from_slice(&record.slot.0.to_le_bytes());
        buffer[8..24].copy_from_slice(&record.nonce.0.to_le_bytes());
        buffer[24..56].copy_from_slice(links);

        let Some(Slot(anchor)) = form.anchor(record.slot) else {
            return Self { buffer, length: 56 };
        };
        buffer[56..].copy_from_slice(&anchor.to_le_bytes());
        Self { buffer, length: 64 }
    }

    fn bytes(&self) -> &[u8] {
        &self.buffer[..self.length]
    }
}
