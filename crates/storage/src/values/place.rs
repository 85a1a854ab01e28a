//! Says where value files are among the objects beside a shared journal.
//!
//! The list is text, with a line for each file, oldest first: its id, the name of its pack, its
//! offset and length there, and its CRC-32C. A shared checkpoint begins with such a list, and a
//! member keeps one in the file [`AWAITED`] until it has fetched all that is in it.

use std::{fmt, io};

use journal::file::Access;

use crate::disk_path::DiskPath;

/// The name of the list in a member's folder.
pub(crate) const AWAITED: &str = "awaited";

/// A member that finds a pack damaged stores an empty object with this after the pack's name. The
/// leader would otherwise go on naming the pack, which it never reads.
pub const REPORTED: &str = ".damaged";

/// The bytes of one value file within a pack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) id: u64,
    /// The name of the object.
    pub(crate) pack: String,
    pub(crate) offset: u64,
    pub(crate) bytes: u64,
    pub(crate) checksum: u32,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { id, pack, offset, bytes, checksum } = self;
        write!(f, "{id:016x} {pack} {offset} {bytes} {checksum:08x}")
    }
}

impl Place {
    pub(crate) fn encode_all(places: &[Self]) -> String {
        places.iter().map(|place| format!("{place}\n")).collect()
    }

    /// Returns `None` if the text is not such a list.
    pub(crate) fn decode_all(text: &[u8]) -> Option<Vec<Self>> {
        std::str::from_utf8(text).ok()?.lines().map(Self::decode).collect()
    }

    fn decode(line: &str) -> Option<Self> {
        let fields: Vec<_> = line.split(' ').collect();
        let [id, pack, offset, bytes, checksum] = fields[..] else { return None };
        Some(Self {
            id: u64::from_str_radix(id, 16).ok()?,
            pack: pack.to_owned(),
            offset: offset.parse().ok()?,
            bytes: bytes.parse().ok()?,
            checksum: u32::from_str_radix(checksum, 16).ok()?,
        })
    }

    /// The listed files that `folder` still lacks.
    ///
    /// The list is not synced. If it is lost or damaged, the files count as missing, and the member
    /// fetches the shared checkpoint again.
    pub(crate) fn awaited_in(folder: &DiskPath) -> Vec<Self> {
        let text = folder.join(AWAITED).read().unwrap_or_default();
        let mut places = Self::decode_all(&text).unwrap_or_default();
        places.retain(|place| !super::format::path_of(folder, place.id).exists());
        places
    }

    /// Replaces the list in `folder`. An empty one has no file.
    pub(crate) fn await_in(folder: &DiskPath, places: &[Self]) -> io::Result<()> {
        let path = folder.join(AWAITED);
        if !places.is_empty() {
            return path.write(Access::ReplacePublic, Self::encode_all(places).as_bytes());
        }
        path.remove_if_present()
    }
}
