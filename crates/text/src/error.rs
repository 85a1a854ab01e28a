//! Why a text file cannot be read, and what to do about it.

use std::io;
use std::path::{Path, PathBuf};

use crate::LIMIT;

const REMEDY: &str = "save the file as UTF-8";

/// A file that cannot be read, and why. It never shows what the file holds, except one byte.
#[derive(Debug, thiserror::Error)]
#[error("{path}: {cause}")]
pub struct Error {
    /// The file.
    pub path: PathBuf,
    /// The fault.
    pub cause: Cause,
}

/// The fault of a file. Lines count from 1.
#[derive(Debug, thiserror::Error)]
pub enum Cause {
    /// The system does not let it be read.
    #[error("{0}")]
    Io(io::Error),
    /// It is larger than [`LIMIT`].
    #[error("is larger than {} MiB: is it the right file?", LIMIT >> 20)]
    TooLarge,
    /// It holds nothing where something is needed.
    #[error("is empty")]
    Empty,
    /// A byte that is not UTF-8, as in a file saved in a Windows or Latin code page.
    #[error("line {line}: the byte 0x{byte:02X} is not UTF-8: {REMEDY}")]
    NotUtf8 {
        /// Where it is.
        line: usize,
        /// The byte.
        byte: u8,
    },
    /// The mark at its start says UTF-16, and the rest is not.
    #[error("line {line}: not UTF-16, which the file's byte order mark says: {REMEDY}")]
    NotUtf16 {
        /// Where that shows.
        line: usize,
    },
    /// Every other byte is null: UTF-16 without a mark, or UTF-32.
    #[error("is UTF-16 without a byte order mark, or UTF-32: {REMEDY}")]
    Unmarked,
    /// A null byte, which no text has.
    #[error("line {line}: a null byte: is it the right file? If it is, {REMEDY}")]
    Binary {
        /// Where it is.
        line: usize,
    },
}

impl Error {
    pub(crate) fn new(path: &Path, cause: Cause) -> Self {
        Self { path: path.to_owned(), cause }
    }
}

impl Cause {
    /// The operating system's error, if that is the cause.
    #[must_use]
    pub const fn io(&self) -> Option<&io::Error> {
        match self {
            Self::Io(error) => Some(error),
            _ => None,
        }
    }
}

impl From<io::Error> for Cause {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl From<io::ErrorKind> for Cause {
    fn from(kind: io::ErrorKind) -> Self {
        Self::Io(kind.into())
    }
}
