//! The key for new data, and the format of objects that are encrypted in one piece.

use std::sync::Arc;

use bytes::Bytes;

use crate::data_key::{DataKey, Iv};
use crate::error::Error;
use crate::provider::IDENTITY;
use crate::values::{ValueCipher, ValueSealer};

/// The first bytes of an encrypted object.
pub(crate) const OBJECT_MAGIC: &[u8] = b"MRDNENC1";

type Salt = [u8; 32];

/// The data key for new data, or none for clear text.
///
/// Hold it until the data is stored, and no longer. A rotation counts the key as in use while a
/// reference exists, and afterwards only if it finds a stored header with it. Data that is stored
/// after the reference was dropped could have a key that the operator was told to destroy.
#[derive(Default)]
pub struct WriteKey(pub(crate) Option<Arc<DataKey>>);

impl WriteKey {
    /// The name of the provider's key, or [`IDENTITY`].
    #[must_use]
    pub fn name(&self) -> &str {
        self.0.as_ref().map_or(IDENTITY, |key| &key.key_name)
    }

    /// The header and cipher of a new value file.
    #[must_use]
    pub fn seal_values(&self, file: u64) -> ValueSealer {
        let Some(key) = &self.0 else { return ValueSealer { header: Vec::new(), cipher: None } };
        let header = [&key.envelope[..], &rand::random::<Salt>()].concat();
        let cipher = ValueCipher::new(key, &header, file);
        ValueSealer { header, cipher: Some(cipher) }
    }

    /// Encrypts an object, which then opens only with the same `context`. Each call gives other
    /// bytes. Without a data key, returns `clear`.
    #[must_use]
    pub fn seal(&self, context: &[u8], clear: Bytes) -> Bytes {
        let Some(key) = &self.0 else { return clear };
        let salt: Salt = rand::random();
        let mut sealed = [OBJECT_MAGIC, &key.envelope, &salt].concat();
        // The salt makes the AES key unique, so the IV can be constant.
        key.cipher("object", &salt).seal(Iv::default(), context, &clear, &mut sealed);
        sealed.into()
    }
}

/// Decrypts the part of an object after its envelope.
pub(crate) fn open_object(key: &DataKey, context: &[u8], rest: &[u8]) -> Result<Bytes, Error> {
    let (salt, sealed): (&Salt, _) = rest.split_first_chunk().ok_or_else(Error::malformed)?;
    let clear = key.cipher("object", salt).open(Iv::default(), context, sealed);
    clear.map(Bytes::from).ok_or_else(|| Error::not_authentic(&key.key_name))
}
