//! The frame around the payload of every object: magic and version, the payload, a checksum.
//!
//! The checksum and the encryption both cover the object's name, so an object under another name is
//! damaged.

use bytes::Bytes;
use compression::Compression;
use encryption::{Encryption, WriteKey};

use crate::error::Error;

/// The last byte is the version.
pub(crate) const FIRST_MAGIC: &[u8; 8] = b"MRDNARC1";
const SECOND_MAGIC: &[u8; 8] = b"MRDNARC2";
/// No payload is longer: it ends with the entry or the block that has filled it.
const MAX_PAYLOAD: usize = 1 << 30;

/// The version of the objects that are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Version {
    /// Every release reads it.
    First,
    /// From level 7 on. Payloads may be compressed, and checkpoints are packed.
    Second(Compression),
}

/// Compresses a payload, encrypts it unless the key is the identity, and frames it.
pub(crate) fn wrap(version: Version, key: &WriteKey, name: &str, payload: &[u8]) -> Bytes {
    let (magic, content) = match version {
        Version::First => (FIRST_MAGIC, payload.to_vec()),
        Version::Second(compression) => (SECOND_MAGIC, compression.encode(payload)),
    };
    let sealed = key.seal(name.as_bytes(), content.into());
    let mut stored = Vec::with_capacity(magic.len() + sealed.len() + size_of::<u32>());
    stored.extend_from_slice(magic);
    stored.extend_from_slice(&sealed);
    stored.extend(checksum(name, &stored));
    stored.into()
}

/// The content of an object that has been checked and decrypted.
pub(crate) enum Opened {
    Plain(Bytes),
    Compressed(Bytes),
}

impl Opened {
    /// The payload of the object `name`.
    pub(crate) fn expand(self, name: impl std::fmt::Display) -> Result<Bytes, Error> {
        match self {
            Self::Plain(payload) => Ok(payload),
            Self::Compressed(content) => {
                compression::decode(&content, MAX_PAYLOAD).map_err(|why| Error::damaged(name, why))
            }
        }
    }
}

/// Checks and decrypts an object.
pub(crate) fn unwrap(encryption: &Encryption, name: &str, stored: &Bytes) -> Result<Opened, Error> {
    let intact =
        stored.split_last_chunk().filter(|(content, sum)| checksum(name, content) == **sum);
    let (content, _) = intact.ok_or_else(|| Error::damaged(name, "its checksum does not match"))?;

    // The checksum is right, so another magic is no damage, and a failure to decrypt is a matter of
    // keys.
    let open = |sealed| {
        let opened = encryption.open(name.as_bytes(), stored.slice_ref(sealed));
        opened.map_err(|error| Error::Refused(format!("cannot read object {name}: {error}")))
    };
    match content.split_first_chunk() {
        Some((FIRST_MAGIC, sealed)) => open(sealed).map(Opened::Plain),
        Some((SECOND_MAGIC, sealed)) => open(sealed).map(Opened::Compressed),
        _ => Err(Error::newer(name)),
    }
}

fn checksum(name: &str, content: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(name.as_bytes()), content).to_le_bytes()
}
