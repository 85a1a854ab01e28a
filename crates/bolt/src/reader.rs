//! Reads a database. The file is not held in memory.

use std::fs::File;
use std::path::Path;

use crate::cursor::Cursor;
use crate::error::Error;
use crate::layout::{BUCKET_HEADER, u64_at};
use crate::meta::Meta;
use crate::pages::{Pages, Root};

/// An open database. Any number of buckets and cursors can borrow it.
#[derive(Debug)]
pub struct Reader {
    pages: Pages,
    /// The fault of the other meta page, if it has one.
    other_meta: Option<&'static str>,
}

/// A bucket: sorted keys, each with a value or a nested bucket.
#[derive(Debug)]
pub struct Bucket<'a> {
    pages: &'a Pages,
    root: Root,
    sequence: u64,
}

impl Reader {
    /// Opens the database in `path`. Reads only its meta pages.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn open(path: &Path) -> Result<Self, Error> {
        let file = File::open(path).map_err(|source| Error::Io { page: 0, source })?;
        Self::new(file)
    }

    /// As [`Reader::open`]. Bytes after the database, such as a checksum, are ignored.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn new(file: File) -> Result<Self, Error> {
        let (pages, other_meta) = Pages::open(file)?;
        Ok(Self { pages, other_meta })
    }

    /// The size of a page, in bytes.
    #[must_use]
    pub const fn page_size(&self) -> usize {
        self.pages.meta().page_size
    }

    /// The size of all pages, in bytes. The file may be longer.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.pages.meta().pages * self.pages.meta().page_size as u64
    }

    /// The id of the newest transaction.
    #[must_use]
    pub const fn transaction(&self) -> u64 {
        self.pages.meta().transaction
    }

    /// The fault of the meta page that is not used: its last write was interrupted, or it is
    /// damaged.
    #[must_use]
    pub const fn other_meta(&self) -> Option<&'static str> {
        self.other_meta
    }

    /// The root bucket, which contains all others.
    #[must_use]
    pub const fn root(&self) -> Bucket<'_> {
        let Meta { root, sequence, .. } = *self.pages.meta();
        Bucket { pages: &self.pages, root: Root::Page(root), sequence }
    }

    /// The bucket with this name.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn bucket(&self, name: &[u8]) -> Result<Option<Bucket<'_>>, Error> {
        self.root().bucket(name)
    }
}

impl<'a> Bucket<'a> {
    /// The number of calls of bbolt's `NextSequence`.
    #[must_use]
    pub const fn sequence(&self) -> u64 {
        self.sequence
    }

    /// A cursor before the first key.
    #[must_use]
    pub fn cursor(&self) -> Cursor<'a> {
        Cursor::new(self.pages, self.root.clone())
    }

    /// The value of `key`; `None` if it does not exist or is a bucket.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let mut cursor = self.cursor();
        cursor.seek(key)?;
        let found = cursor.next()?.filter(|entry| entry.key == key && !entry.is_bucket);
        Ok(found.map(|entry| entry.value.to_vec()))
    }

    /// The nested bucket with this name.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn bucket(&self, name: &[u8]) -> Result<Option<Self>, Error> {
        let mut cursor = self.cursor();
        cursor.seek(name)?;
        let page = cursor.page();
        let Some(entry) = cursor.next()?.filter(|entry| entry.key == name && entry.is_bucket)
        else {
            return Ok(None);
        };
        Self::decode(self.pages, page, entry.value).map(Some)
    }

    /// Decodes the value of a bucket's entry, which is on page `page`.
    fn decode(pages: &'a Pages, page: u64, value: &[u8]) -> Result<Self, Error> {
        if value.len() < BUCKET_HEADER {
            return Err(Error::damaged(page, "a bucket in it is shorter than its header"));
        }
        let root = u64_at(value, 0);
        let sequence = u64_at(value, 8);
        let root = match root {
            0 => Root::Inline(page, value[BUCKET_HEADER..].to_vec()),
            root => Root::Page(root),
        };
        Ok(Self { pages, root, sequence })
    }
}
