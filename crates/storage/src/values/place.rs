//! Says where value files are among the objects beside a shared journal.
//!
//! The list is text, with a line for each file, oldest first: its id, the name of its pack, an
//! offset and a length there, and either `records` or the CRC-32C of a copy. A member keeps such a
//! list in the file [`AWAITED`] until it has fetched all that is in it.

use std::{fmt, io};

use journal::file::Access;
use journal::stored;

use crate::disk_path::DiskPath;

/// The name of the list in a member's folder.
pub(super) const AWAITED: &str = stored::AWAITED;

/// The bytes of a pack from which one value file is made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) id: u64,
    /// The name of the object.
    pub(crate) pack: String,
    pub(crate) offset: u64,
    pub(crate) bytes: u64,
    pub(crate) content: Content,
}

/// What the bytes at a [`Place`] are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// Records, among which are those of the file.
    Records,
    /// The file itself, as the pack of a bundle has it.
    Copy { checksum: u32 },
}

const RECORDS: &str = "records";

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { id, pack, offset, bytes, content } = self;
        write!(f, "{id:016x} {pack} {offset} {bytes} ")?;
        match content {
            Content::Records => f.write_str(RECORDS),
            Content::Copy { checksum } => write!(f, "{checksum:08x}"),
        }
    }
}

impl Place {
    fn encode_all(places: &[Self]) -> String {
        places.iter().map(|place| format!("{place}\n")).collect()
    }

    /// Returns `None` if the text is not such a list.
    pub(crate) fn decode_all(text: &[u8]) -> Option<Vec<Self>> {
        std::str::from_utf8(text).ok()?.lines().map(Self::decode).collect()
    }

    fn decode(line: &str) -> Option<Self> {
        let fields: Vec<_> = line.split(' ').collect();
        let [id, pack, offset, bytes, content] = fields[..] else { return None };
        let content = match content {
            RECORDS => Content::Records,
            checksum => Content::Copy { checksum: u32::from_str_radix(checksum, 16).ok()? },
        };
        Some(Self {
            id: u64::from_str_radix(id, 16).ok()?,
            pack: pack.to_owned(),
            offset: offset.parse().ok()?,
            bytes: bytes.parse().ok()?,
            content,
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
