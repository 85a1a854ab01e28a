//! The frame around the payload of every object: magic and version, the payload, a checksum.
//!
//! The checksum and the encryption both cover the object's name, so an object under another name is
//! damaged.

use bytes::Bytes;
use encryption::{Encryption, WriteKey};

use crate::error::Error;

/// The last byte is the version.
const MAGIC: &[u8; 8] = b"MRDNARC1";

/// Encrypts a payload, unless the key is the identity, and frames it.
pub(crate) fn wrap(key: &WriteKey, name: &str, payload: &[u8]) -> Bytes {
    let sealed = key.seal(name.as_bytes(), Bytes::copy_from_slice(payload));
    let mut stored = Vec::with_capacity(MAGIC.len() + sealed.len() + size_of::<u32>());
    stored.extend_from_slice(MAGIC);
    stored.extend_from_slice(&sealed);
    stored.extend(checksum(name, &stored));
    stored.into()
}

/// Checks and decrypts an object.
pub(crate) fn unwrap(encryption: &Encryption, name: &str, stored: &Bytes) -> Result<Bytes, Error> {
    let intact =
        stored.split_last_chunk().filter(|(content, sum)| checksum(name, content) == **sum);
    let (content, _) = intact.ok_or_else(|| Error::damaged(name, "its checksum does not match"))?;

    // The checksum is right, so another magic is no damage, and a failure to decrypt is a matter of
    // keys.
    let sealed = content.strip_prefix(MAGIC).ok_or_else(|| Error::newer(name))?;
    let payload = encryption.open(name.as_bytes(), stored.slice_ref(sealed));
    payload.map_err(|error| Error::Refused(format!("cannot read object {name}: {error}")))
}

fn checksum(name: &str, content: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(name.as_bytes()), content).to_le_bytes()
}
