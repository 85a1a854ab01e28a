//! Reads credential files with a size limit, and detects changes from their metadata.

use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use super::error::FileError;

/// Large enough for a long revocation list.
const MAX_BYTES: u64 = 64 << 20;
/// A file modified more recently than this can change again and keep its timestamp.
const TIMESTAMP_GRANULARITY: Duration = Duration::from_secs(2);

/// A file, and the flag that names it.
#[derive(Clone, Debug)]
pub(super) struct Source {
    pub(super) flag: &'static str,
    pub(super) path: PathBuf,
}

/// The bytes of a file, or the read error.
pub(super) type Contents = Result<Vec<u8>, FileError>;

/// Metadata that identifies a version of a file. Symlinks are followed, so replacing one is a
/// change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stamp {
    /// `stat` failed.
    Absent,
    Present {
        device: u64,
        inode: u64,
        size: u64,
        mtime: (i64, i64),
        ctime: (i64, i64),
    },
}

impl Source {
    pub(super) fn new(flag: &'static str, path: &Path) -> Self {
        Self { flag, path: path.to_owned() }
    }

    pub(super) fn stamp(&self) -> Stamp {
        fs::metadata(&self.path).map_or(Stamp::Absent, |metadata| Stamp::Present {
            device: metadata.dev(),
            inode: metadata.ino(),
            size: metadata.len(),
            mtime: (metadata.mtime(), metadata.mtime_nsec()),
            ctime: (metadata.ctime(), metadata.ctime_nsec()),
        })
    }

    /// Reads the whole file. The error names the flag and the path.
    pub(super) fn read(&self) -> Contents {
        let failed = |why: &dyn std::fmt::Display| self.error(&why.to_string());
        let metadata = fs::metadata(&self.path).map_err(|error| failed(&error))?;
        if metadata.is_dir() {
            return Err(failed(&"is a directory, not a file"));
        }
        if !metadata.is_file() {
            return Err(failed(&"is not a regular file"));
        }
        let mut bytes = Vec::new();
        let file = File::open(&self.path).map_err(|error| failed(&error))?;
        file.take(MAX_BYTES + 1).read_to_end(&mut bytes).map_err(|error| failed(&error))?;
        if bytes.len() as u64 > MAX_BYTES {
            return Err(failed(&format!("is larger than {MAX_BYTES} bytes")));
        }
        Ok(bytes)
    }

    /// The error for a fault of this file.
    pub(super) fn error(&self, why: &str) -> FileError {
        FileError { flag: self.flag, path: self.path.clone(), why: why.to_owned() }
    }
}

impl std::fmt::Display for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.flag, self.path.display())
    }
}

impl Stamp {
    /// Returns true if the timestamp granularity could hide another change.
    pub(super) fn is_recent(&self) -> bool {
        let Self::Present { ctime: (seconds, _), .. } = *self else { return false };
        let since = u64::try_from(seconds).map(Duration::from_secs).unwrap_or_default();
        let age = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH + since);
        age.is_ok_and(|age| age < TIMESTAMP_GRANULARITY)
    }
}
