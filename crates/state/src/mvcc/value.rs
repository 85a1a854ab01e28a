//! The value of a record, which is in memory or in a value file. No result of a command or read
//! depends on which.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;

use crate::ids::ModRevision;

/// A file with the values of one segment, whose content never changes. The engine implements it.
pub trait ValueFile: Send + Sync {
    /// The number by which a checkpoint refers to the file.
    fn id(&self) -> u64;

    /// Reads and verifies the value at `offset`.
    ///
    /// # Errors
    /// If the bytes cannot be read, or are not those that were written.
    fn read(&self, offset: u32, len: u32) -> Result<Vec<u8>, ValueReadError>;

    /// As [`ValueFile::read`], if that needs no wait for the disk and succeeds.
    fn read_cached(&self, _offset: u32, _len: u32) -> Option<Vec<u8>> {
        None
    }

    /// The file's bytes from `offset` on, at most `len`, as far as they need no wait for the disk.
    /// They are not verified.
    fn cached_bytes(&self, _offset: u32, _len: u32) -> Vec<u8> {
        Vec::new()
    }

    /// Verifies and returns the value at `offset`, if `stored`, which begins there, has all of it.
    fn decode(&self, _offset: u32, _len: u32, _stored: &[u8]) -> Option<Vec<u8>> {
        None
    }

    /// True if a read has failed since the last repair.
    fn is_suspect(&self) -> bool {
        false
    }

    /// Announces that these bytes will be read soon.
    fn prefetch(&self, bytes: Range<u32>);

    /// Durably writes `value` over a damaged block. It must be the very value that was written at
    /// `offset` before.
    ///
    /// # Errors
    /// If the file cannot be written.
    fn repair(&self, offset: u32, value: &[u8]) -> std::io::Result<()>;
}

/// The reason for which a [`ValueFile`] has not returned a value.
#[derive(Debug, thiserror::Error)]
pub enum ValueReadError {
    /// The operating system has not delivered the block.
    #[error("cannot read {path} at byte {offset}: {error}")]
    Io {
        /// The value file.
        path: PathBuf,
        /// The offset of the block.
        offset: u32,
        /// The system's error.
        error: std::io::Error,
    },
    /// A new member has not got the file yet, and cannot get it now.
    #[error("cannot fetch {path} from the shared checkpoint: {cause}")]
    NotFetched {
        /// The value file.
        path: PathBuf,
        /// Why its download has failed.
        cause: String,
    },
    /// The block is not the one that was written there.
    #[error("{path} is damaged at byte {offset}: a block's checksum does not match")]
    Checksum {
        /// The value file.
        path: PathBuf,
        /// The offset of the block.
        offset: u32,
    },
}

/// A version of a key whose value cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the value of key \"{}\" at revision {} cannot be read: {cause}",
    .key.escape_ascii(),
    .at.main
)]
pub struct DamagedValue {
    /// The key.
    pub key: Bytes,
    /// The revision of the version.
    pub at: ModRevision,
    /// The file, the offset and what is wrong there.
    pub cause: String,
    /// True if the value is intact and only out of reach, so that a later read may succeed.
    pub is_passing: bool,
}

/// A value. Its length is always at hand; its bytes may have to be read from disk.
#[derive(Clone, Copy)]
pub enum Value<'a> {
    /// The bytes.
    InMemory(&'a [u8]),
    /// The place of the bytes.
    OnDisk {
        /// The file.
        file: &'a Arc<dyn ValueFile>,
        /// The offset in the file.
        offset: u32,
        /// The length of the value.
        len: u32,
    },
}

impl<'a> Value<'a> {
    /// The value of a tombstone, and of a range request for keys only.
    pub const EMPTY: Self = Self::InMemory(&[]);

    /// The number of bytes.
    #[must_use]
    pub const fn len(self) -> usize {
        match self {
            Self::InMemory(bytes) => bytes.len(),
            Self::OnDisk { len, .. } => len as usize,
        }
    }

    /// True for a value of no bytes.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// Announces that the bytes will be read soon. Does not wait for the disk.
    pub fn prefetch(self) {
        if let Self::OnDisk { file, offset, len } = self {
            file.prefetch(offset..offset + len);
        }
    }

    /// The bytes of a value that is known to be in memory, and of any value in a test.
    ///
    /// # Panics
    /// If the value is on disk and cannot be read. A running store uses [`Value::try_read`].
    #[inline]
    #[must_use]
    pub fn read(self) -> Cow<'a, [u8]> {
        self.try_read().unwrap_or_else(|error| panic!("{error}"))
    }

    /// The bytes. May wait for the disk. The file reports a failure itself, so that the value is
    /// healed.
    ///
    /// # Errors
    /// As [`ValueFile::read`].
    #[inline]
    pub fn try_read(self) -> Result<Cow<'a, [u8]>, ValueReadError> {
        match self {
            Self::InMemory(bytes) => Ok(bytes.into()),
            Self::OnDisk { file, offset, len } => file.read(offset, len).map(Cow::from),
        }
    }
}

impl<'a, T: AsRef<[u8]> + ?Sized> From<&'a T> for Value<'a> {
    fn from(bytes: &'a T) -> Self {
        Self::InMemory(bytes.as_ref())
    }
}

impl PartialEq for Value<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.read() == other.read()
    }
}

impl Eq for Value<'_> {}

impl<T: AsRef<[u8]> + ?Sized> PartialEq<&T> for Value<'_> {
    fn eq(&self, other: &&T) -> bool {
        *self == Value::from(*other)
    }
}

impl fmt::Debug for Value<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InMemory(bytes) => bytes.fmt(f),
            Self::OnDisk { file, offset, len } => {
                write!(f, "{len} bytes at {offset} of file {:016x}", file.id())
            }
        }
    }
}
