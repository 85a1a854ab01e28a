//! The pages of a database file, read with `pread` and checked.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use crate::error::Error;
use crate::layout::{MAX_RUN, PAGE_HEADER, PAGE_SIZES};
use crate::meta::Meta;
use crate::page::{Header, Page, PageKind};

/// An open file and its newest valid meta page.
#[derive(Debug)]
pub(crate) struct Pages {
    file: File,
    meta: Meta,
}

/// The first page of a bucket.
#[derive(Clone, Debug)]
pub(crate) enum Root {
    Page(u64),
    /// A small bucket is stored in the leaf that refers to it: the number of that leaf, and the
    /// bucket's page.
    Inline(u64, Vec<u8>),
}

impl Pages {
    /// Reads the meta pages. Also returns the fault of the one that is not used, if it has one.
    pub(crate) fn open(file: File) -> Result<(Self, Option<&'static str>), Error> {
        let failed = |source| Error::Io { page: 0, source };
        let length = file.metadata().map_err(failed)?.len();
        let first = meta_at(&file, 0, 0).map_err(failed)?;
        let second = match &first {
            Ok(meta) => meta_at(&file, meta.page_size as u64, 1).map_err(failed)?,
            // Its offset is the page size, which the first meta page would have told.
            Err(_) => find_second_meta(&file).map_err(failed)?,
        };

        // bbolt writes the two in turns, so the newer valid one describes the last complete
        // transaction.
        let (meta, other) = match (first, second) {
            (Ok(first), Ok(second)) if second.transaction > first.transaction => (second, None),
            (Ok(first), second) => (first, second.err()),
            (Err(fault), Ok(second)) => (second, Some(fault)),
            (Err(first), Err(second)) => {
                let what = format!("meta page 0: {first}; meta page 1: {second}");
                return Err(Error::NotBolt(what));
            }
        };

        let needed = meta.pages * meta.page_size as u64;
        if length < needed {
            return Err(Error::CutOff { needed, length });
        }
        Ok((Self { file, meta }, other))
    }

    pub(crate) const fn meta(&self) -> &Meta {
        &self.meta
    }

    /// Reads page `id` into `buffer` and checks it. Page `from` refers to it.
    pub(crate) fn read(&self, id: u64, from: u64, mut buffer: Vec<u8>) -> Result<Page, Error> {
        let refers = |what: &str| Error::damaged(from, format!("it refers to page {id}, {what}"));
        if id < 2 {
            return Err(refers("which is a meta page"));
        }
        if id >= self.meta.pages {
            return Err(refers("which is behind the last"));
        }

        buffer.clear();
        self.fill(id, self.meta.page_size, &mut buffer)?;
        let header = Header::decode(&buffer);
        if header.id != id {
            return Err(Error::damaged(id, format!("it says it is page {}", header.id)));
        }
        let Some(kind) = PageKind::of(header.flags) else {
            let what = format!("it is neither leaf nor branch: flags {:#x}", header.flags);
            return Err(Error::damaged(id, what));
        };

        let pages = u64::from(header.overflow) + 1;
        let run = pages * self.meta.page_size as u64;
        if id + pages > self.meta.pages || run > MAX_RUN {
            let what = format!("it says that {} more pages belong to it", header.overflow);
            return Err(Error::damaged(id, what));
        }

        let fits = |used: u64| match used <= run {
            true => Ok(used as usize),
            false => Err(Error::damaged(id, format!("its elements take {used} bytes of {run}"))),
        };

        // Read, and allocate, only as much as the checked elements need.
        let table = fits(header.table_end() as u64)?;
        self.fill(id, table, &mut buffer)?;
        let used = fits(Page::measure(id, kind, header.count, &buffer)?)?;
        self.fill(id, used, &mut buffer)?;
        Page::new(id, kind, header.count, buffer)
    }

    /// Extends `buffer` to the first `upto` bytes of page `id`.
    fn fill(&self, id: u64, upto: usize, buffer: &mut Vec<u8>) -> Result<(), Error> {
        let have = buffer.len();
        if have >= upto {
            return Ok(());
        }
        buffer.resize(upto, 0);
        let offset = id * self.meta.page_size as u64 + have as u64;
        let read = self.file.read_exact_at(&mut buffer[have..], offset);
        read.map_err(|source| Error::Io { page: id, source })
    }

    /// The page of a bucket that is stored in the leaf `id`.
    pub(crate) fn inline(id: u64, bytes: Vec<u8>) -> Result<Page, Error> {
        let damaged = |what| Err(Error::damaged(id, what));
        if bytes.len() < PAGE_HEADER {
            return damaged("an inline bucket in it is shorter than a page header");
        }
        let header = Header::decode(&bytes);
        if header.id != 0
            || header.overflow != 0
            || PageKind::of(header.flags) != Some(PageKind::Leaf)
        {
            return damaged("an inline bucket in it is not a leaf");
        }
        if header.table_end() > bytes.len() {
            return damaged("an inline bucket in it has more elements than room");
        }
        let used = Page::measure(id, PageKind::Leaf, header.count, &bytes)?;
        if used > bytes.len() as u64 {
            return damaged("an inline bucket in it is longer than its value");
        }
        Page::new(id, PageKind::Leaf, header.count, bytes)
    }
}

/// Meta page `number`, if it is at `offset`.
fn meta_at(file: &File, offset: u64, number: u64) -> io::Result<Result<Meta, &'static str>> {
    let mut bytes = [0; Meta::BYTES];
    match file.read_exact_at(&mut bytes, offset) {
        Ok(()) => Ok(Meta::decode(&bytes, number)),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            Ok(Err("the file ends there"))
        }
        Err(error) => Err(error),
    }
}

/// Searches the second meta page at the offsets of all page sizes.
fn find_second_meta(file: &File) -> io::Result<Result<Meta, &'static str>> {
    let mut size = *PAGE_SIZES.start();
    let mut found = Err("not found");
    while size <= *PAGE_SIZES.end() {
        let meta = meta_at(file, size as u64, 1)?;
        if meta.is_ok_and(|meta| meta.page_size == size) {
            return Ok(meta);
        }
        // Report the fault at the usual page size.
        if size == 4096 {
            found = meta;
        }
        size *= 2;
    }
    Ok(found.and(Err("its page size does not match its offset")))
}
