//! Errors of reading, with the page and its fault.

use std::io;

/// The reason for which a database could not be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file could not be read.
    #[error("cannot read page {page}: {source}")]
    Io {
        /// The page.
        page: u64,
        /// The error of the operating system.
        source: io::Error,
    },
    /// No meta page is valid: this is another kind of file, or both are damaged.
    #[error("not a bolt database: {0}")]
    NotBolt(String),
    /// The file is shorter than its pages.
    #[error("truncated: its pages have {needed} bytes, the file has {length}")]
    CutOff {
        /// The size of the pages, in bytes.
        needed: u64,
        /// The length of the file.
        length: u64,
    },
    /// A page is damaged.
    #[error("page {page} is damaged: {what}")]
    Damaged {
        /// Its number.
        page: u64,
        /// The fault.
        what: String,
    },
}

impl Error {
    pub(crate) fn damaged(page: u64, what: impl Into<String>) -> Self {
        Self::Damaged { page, what: what.into() }
    }
}
