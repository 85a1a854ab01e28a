//! The stored formats: journal items, and the manifests of large objects. Integers are
//! little-endian.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use journal::Nonce;
use journal::remote::items::{Item, Name};

const ITEM_MAGIC: &[u8; 4] = b"MRDI";

/// Magic, kind (u32), slot (u64), nonce (u128), CRC-32C of the body, CRC-32C of the preceding
/// bytes.
pub(crate) const ITEM_HEADER: usize = 40;

/// The first bytes of a [`Manifest`].
pub(crate) const MANIFEST_MAGIC: &[u8; 8] = b"MRDPARTS";

pub(crate) fn encode_item(item: &Item) -> Bytes {
    let mut bytes = BytesMut::with_capacity(ITEM_HEADER + item.body.len());
    bytes.put_slice(ITEM_MAGIC);
    bytes.put_u32_le(item.kind);
    bytes.put_u64_le(item.slot);
    bytes.put_u128_le(item.nonce.0);
    bytes.put_u32_le(crc32c::crc32c(&item.body));
    bytes.put_u32_le(crc32c::crc32c(&bytes));
    bytes.put_slice(&item.body);
    bytes.freeze()
}

/// How much of an item is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Portion {
    /// The first [`ITEM_HEADER`] bytes, which have a checksum of their own. The body is left empty.
    Header,
    Whole,
}

/// Decodes an item; `None` if it is damaged.
pub(crate) fn decode_item(name: Name, bytes: &Bytes, portion: Portion) -> Option<Item> {
    let mut header = bytes.get(..ITEM_HEADER)?.strip_prefix(ITEM_MAGIC)?;
    let kind = header.get_u32_le();
    let slot = header.get_u64_le();
    let nonce = header.get_u128_le();
    let body_sum = header.get_u32_le();
    let header_sum = header.get_u32_le();

    let with_body = portion == Portion::Whole;
    let body = if with_body { bytes.slice(ITEM_HEADER..) } else { Bytes::new() };
    let intact = header_sum == crc32c::crc32c(&bytes[..ITEM_HEADER - 4])
        && (!with_body || body_sum == crc32c::crc32c(&body));
    intact.then_some(Item { name, slot, nonce: Nonce(nonce), kind, body, tag: None })
}

/// Stored under the key of a large object, whose bytes are in parts beside it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Manifest {
    /// The start of the upload in seconds since 1970 in the high half, random bits in the low half.
    pub(crate) upload: u128,
    pub(crate) parts: u64,
    pub(crate) size: u64,
}

/// The upload to which a part belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PartOwner<'a> {
    /// The key of the object.
    pub(crate) key: &'a str,
    /// See [`Manifest::upload`].
    pub(crate) upload: u128,
}

impl Manifest {
    /// Magic, the three fields, CRC-32C of the preceding bytes.
    pub(crate) const LENGTH: usize = 44;

    pub(crate) fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::from(&MANIFEST_MAGIC[..]);
        bytes.put_u128_le(self.upload);
        bytes.put_u64_le(self.parts);
        bytes.put_u64_le(self.size);
        bytes.put_u32_le(crc32c::crc32c(&bytes));
        bytes.freeze()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = bytes.get(MANIFEST_MAGIC.len()..Self::LENGTH)?;
        let upload = fields.get_u128_le();
        let manifest = Self { upload, parts: fields.get_u64_le(), size: fields.get_u64_le() };
        (manifest.encode() == bytes).then_some(manifest)
    }

    pub(crate) fn part_key(&self, key: &str, number: u64) -> String {
        format!("{key}~~{:032x}.{number}", self.upload)
    }

    /// The owner of a part; `None` if `key` is not that of a part.
    pub(crate) fn parse_part_key(key: &str) -> Option<PartOwner<'_>> {
        let (object, part) = key.split_once("~~")?;
        let upload = u128::from_str_radix(part.split_once('.')?.0, 16).ok()?;
        Some(PartOwner { key: object, upload })
    }
}
