//! Why a text file cannot be read, and what to do about it.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use crate::LIMIT;

/// A file that cannot be read, and why. It never shows what the file holds, except one byte.
#[derive(Debug)]
pub struct Error {
    /// The file.
    pub path: PathBuf,
    /// The fault.
    pub cause: Cause,
}

/// The fault of a file. Lines count from 1.
#[derive(Debug)]
pub enum Cause {
    /// The system does not let it be read.
    Io(io::Error),
    /// It is larger than [`LIMIT`].
    TooLarge,
    /// It holds nothing where something is needed.
    Empty,
    /// A byte that is not UTF-8, as in a file saved in a Windows or Latin code page.
    NotUtf8 {
        /// Where it is.
        line: usize,
        /// The byte.
        byte: u8,
    },
    /// The mark at its start says UTF-16, and the rest is not.
    NotUtf16 {
        /// Where that shows.
        line: usize,
    },
    /// Every other byte is null: UTF-16 without a mark, or UTF-32.
    Unmarked,
    /// A null byte, which no text has.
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

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.path.display(), self.cause)
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const REMEDY: &str = "save the file as UTF-8";
        match self {
            Self::Io(error) => error.fmt(f),
            Self::TooLarge => {
                write!(f, "is larger than {} MiB: is it the right file?", LIMIT >> 20)
            }
            Self::Empty => f.write_str("is empty"),
            Self::NotUtf8 { line, byte } => {
                write!(f, "line {line}: the byte 0x{byte:02X} is not UTF-8: {REMEDY}")
            }
            Self::NotUtf16 { line } => {
                write!(
                    f,
                    "line {line}: not UTF-16, which the file's byte order mark says: {REMEDY}"
                )
            }
            Self::Unmarked => {
                write!(f, "is UTF-16 without a byte order mark, or UTF-32: {REMEDY}")
            }
            Self::Binary { line } => {
                write!(f, "line {line}: a null byte: is it the right file? If it is, {REMEDY}")
            }
        }
    }
}

impl std::error::Error for Error {}
impl std::error::Error for Cause {}
