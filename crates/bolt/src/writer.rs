//! Writes a database sequentially, with one page at each height in memory. The meta pages come
//! first but refer to the root, which comes last. So there are two passes: a [`Planner`] receives
//! the sizes, then a [`Writer`] the bytes.

use std::io::{self, Write};

use crate::layout::{
    BRANCH, BUCKET_HEADER, FREELIST, IS_BUCKET, LEAF, LEAF_ELEMENT, META_PAGE, PAGE_HEADER,
    PAGE_SIZES,
};
use crate::meta::Meta;
use crate::shape::{Shape, Steps};

/// The page size for new databases. bbolt accepts any and reads it from the file.
pub const PAGE_SIZE: usize = 4096;
/// The greatest length of a key in bbolt.
pub const MAX_KEY: usize = 32768;
/// The greatest length of a value, so that a page with its overflow stays below bbolt's limit of 2
/// GiB.
pub const MAX_VALUE: usize = 1 << 30;

/// The page of the freelist, which is empty. Buckets begin after it.
const FREELIST_PAGE: u64 = 2;

/// The number of pages and the root page of a database that is not written yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Plan {
    page_size: usize,
    root: u64,
    pages: u64,
}

impl Plan {
    /// The size of the database.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.pages * self.page_size as u64
    }
}

/// The first pass. Buckets must be added in the order of their names, entries in that of their
/// keys.
#[derive(Debug)]
pub struct Planner(Buckets<()>);

impl Planner {
    /// An empty database.
    ///
    /// # Panics
    /// If bbolt does not accept the page size.
    #[must_use]
    pub fn new(page_size: usize) -> Self {
        assert!(
            page_size.is_power_of_two() && PAGE_SIZES.contains(&page_size),
            "bbolt accepts the page size"
        );
        Self(Buckets::new(page_size, ()))
    }

    /// Begins the bucket `name`.
    ///
    /// # Errors
    /// If bbolt does not accept the length of the name.
    pub fn bucket(&mut self, name: &[u8]) -> io::Result<()> {
        self.0.bucket(name)
    }

    /// Adds a key and a value of these lengths.
    ///
    /// # Errors
    /// If bbolt does not accept the lengths.
    pub fn entry(&mut self, key: usize, value: usize) -> io::Result<()> {
        self.0.entry(key, value)
    }

    /// The plan.
    ///
    /// # Errors
    /// As [`Planner::entry`].
    pub fn finish(self) -> io::Result<Plan> {
        let (plan, ()) = self.0.finish()?;
        Ok(plan)
    }
}

/// The second pass: the same buckets and entries with their bytes.
#[derive(Debug)]
pub struct Writer<W> {
    plan: Plan,
    buckets: Buckets<OpenPages<W>>,
}

impl<W: Write> Writer<W> {
    /// Begins the database of `plan`.
    ///
    /// # Errors
    /// Those of `sink`.
    pub fn new(plan: Plan, mut sink: W) -> io::Result<Self> {
        let page = plan.page_size;
        let mut first = vec![0; page * 3];
        for (number, place) in first.chunks_exact_mut(page).enumerate() {
            let number = number as u64;
            if number == FREELIST_PAGE {
                place[..PAGE_HEADER].copy_from_slice(&header(number, FREELIST, 0, 1));
                continue;
            }

            // bbolt writes transaction n to meta page n % 2 and uses the newer, here page 0.
            let transaction = 2 - number;
            let meta = Meta {
                page_size: page,
                root: plan.root,
                sequence: 0,
                freelist: FREELIST_PAGE,
                pages: plan.pages,
                transaction,
            };
            place[..PAGE_HEADER].copy_from_slice(&header(number, META_PAGE, 0, 1));
            place[PAGE_HEADER..Meta::BYTES].copy_from_slice(&meta.encode());
        }
        sink.write_all(&first)?;

        let pages = OpenPages { page, sink, open: Vec::new(), out: Vec::new() };
        Ok(Self { plan, buckets: Buckets::new(page, pages) })
    }

    /// Begins the bucket `name`.
    ///
    /// # Errors
    /// See [`Writer::new`].
    pub fn bucket(&mut self, name: &[u8]) -> io::Result<()> {
        self.buckets.bucket(name)
    }

    /// Adds a key and its value, the concatenation of the given parts.
    ///
    /// # Errors
    /// See [`Writer::new`].
    ///
    /// # Panics
    /// If the keys of a page are not sorted.
    pub fn entry(&mut self, key: &[u8], value: &[&[u8]]) -> io::Result<()> {
        self.buckets.entry(key.len(), value.iter().map(|part| part.len()).sum())?;
        self.buckets.steps.open_at(0).push(0, key, value);
        Ok(())
    }

    /// Writes the remaining pages.
    ///
    /// # Errors
    /// See [`Writer::new`].
    ///
    /// # Panics
    /// If the buckets and entries are not those of the plan. The output is invalid then.
    pub fn finish(self) -> io::Result<W> {
        let (written, steps) = self.buckets.finish()?;

        // The meta pages have been sent already, and describe the plan.
        assert_eq!(written.pages, self.plan.pages, "a database has the pages that were planned");
        assert_eq!(written.root, self.plan.root, "a database begins where it was planned");
        Ok(steps.sink)
    }
}

/// The part that both passes have in common.
#[derive(Debug)]
struct Buckets<S> {
    page: usize,
    shape: Shape,
    steps: S,
    /// The name and root page of each bucket so far. The last one is open and has no root page yet.
    roots: Vec<(Vec<u8>, u64)>,
}

impl<S: Sink> Buckets<S> {
    fn new(page: usize, steps: S) -> Self {
        let shape = Shape::new(page, FREELIST_PAGE + 1);
        Self { page, shape, steps, roots: Vec::new() }
    }

    fn bucket(&mut self, name: &[u8]) -> io::Result<()> {
        check(name.len(), 0)?;
        let ascends = self.roots.last().is_none_or(|(last, _)| &**last < name);
        assert!(ascends, "buckets are added in the order of their names");
        self.close()?;
        self.roots.push((name.to_vec(), 0));
        Ok(())
    }

    fn entry(&mut self, key: usize, value: usize) -> io::Result<()> {
        assert!(!self.roots.is_empty(), "an entry belongs to a bucket");
        check(key, value)?;
        self.shape.add(0, key, value, &mut self.steps)
    }

    /// Ends the open bucket, if there is one.
    fn close(&mut self) -> io::Result<()> {
        if let Some((_, root)) = self.roots.last_mut() {
            *root = self.shape.finish(&mut self.steps)?;
            self.shape = Shape::new(self.page, self.shape.next());
        }
        Ok(())
    }

    /// Writes the root bucket. Returns the pages that the database has come to, and the steps.
    fn finish(mut self) -> io::Result<(Plan, S)> {
        self.close()?;
        for (name, root) in &self.roots {
            self.shape.add(0, name.len(), BUCKET_HEADER, &mut self.steps)?;
            self.steps.bucket(name, *root);
        }
        let root = self.shape.finish(&mut self.steps)?;
        Ok((Plan { page_size: self.page, root, pages: self.shape.next() }, self.steps))
    }
}

fn check(key: usize, value: usize) -> io::Result<()> {
    if key == 0 || key > MAX_KEY || value > MAX_VALUE {
        let what = format!("bbolt does not accept a key of {key} bytes with a value of {value}");
        return Err(io::Error::new(io::ErrorKind::InvalidInput, what));
    }
    Ok(())
}

/// The actions, with that for the root bucket.
trait Sink: Steps {
    /// Adds bucket `name` with the root page `root` to the open leaf.
    fn bucket(&mut self, name: &[u8], root: u64);
}

impl Sink for () {
    fn bucket(&mut self, _: &[u8], _: u64) {}
}

/// The open page at each height, and the output for closed ones.
#[derive(Debug)]
struct OpenPages<W> {
    page: usize,
    sink: W,
    open: Vec<Open>,
    out: Vec<u8>,
}

/// An open page.
#[derive(Debug, Default)]
struct Open {
    elements: Vec<Element>,
    data: Vec<u8>,
    /// The page that was closed before at this height.
    closed: Closed,
}

/// What a branch needs to know of its child.
#[derive(Debug, Default)]
struct Closed {
    id: u64,
    first_key: Vec<u8>,
}

#[derive(Clone, Copy, Debug)]
struct Element {
    /// The flags of a leaf's element, or the child of a branch's.
    tag: u64,
    key: usize,
    value: usize,
}

impl Open {
    fn push(&mut self, tag: u64, key: &[u8], value: &[&[u8]]) {
        if let Some(last) = self.elements.last() {
            let from = self.data.len() - last.key - last.value;
            assert!(self.data[from..from + last.key] < *key, "keys are sorted");
        }
        let from = self.data.len() + key.len();
        self.data.extend_from_slice(key);
        for part in value {
            self.data.extend_from_slice(part);
        }
        self.elements.push(Element { tag, key: key.len(), value: self.data.len() - from });
    }

    /// Encodes the page as page `id` and clears it.
    fn close(&mut self, height: usize, id: u64, pages: u64, out: &mut Vec<u8>) {
        let flags = if height == 0 { LEAF } else { BRANCH };
        out.extend_from_slice(&header(id, flags, self.elements.len(), pages));

        let mut left = self.elements.len() * LEAF_ELEMENT;
        for Element { tag, key, value } in &self.elements {
            // The distance from the element to its key.
            let pos = (left as u32).to_le_bytes();
            let [key_size, value_size] = [*key, *value].map(|size| (size as u32).to_le_bytes());
            if height == 0 {
                let parts = [(*tag as u32).to_le_bytes(), pos, key_size, value_size];
                out.extend_from_slice(parts.as_flattened());
            } else {
                out.extend_from_slice([pos, key_size].as_flattened());
                out.extend_from_slice(&tag.to_le_bytes());
            }
            left = left - LEAF_ELEMENT + key + value;
        }
        out.extend_from_slice(&self.data);

        let first = self.elements.first().map_or(0, |element| element.key);
        self.closed.id = id;
        self.closed.first_key.clear();
        self.closed.first_key.extend_from_slice(&self.data[..first]);
        self.elements.clear();
        self.data.clear();
    }
}

impl<W> OpenPages<W> {
    fn open_at(&mut self, height: usize) -> &mut Open {
        if self.open.len() <= height {
            self.open.resize_with(height + 1, Open::default);
        }
        &mut self.open[height]
    }
}

impl<W: Write> Steps for OpenPages<W> {
    fn close(&mut self, height: usize, id: u64, pages: u64) -> io::Result<()> {
        let mut out = std::mem::take(&mut self.out);
        out.clear();
        self.open_at(height).close(height, id, pages, &mut out);

        let whole = pages as usize * self.page;
        assert!(out.len() <= whole, "a page holds what was planned for it");
        out.resize(whole, 0);
        self.out = out;
        self.sink.write_all(&self.out)
    }

    fn link(&mut self, height: usize) {
        let child = std::mem::take(&mut self.open_at(height - 1).closed);
        self.open_at(height).push(child.id, &child.first_key, &[]);

        // It goes back so that its buffer is used again.
        self.open_at(height - 1).closed = child;
    }
}

impl<W: Write> Sink for OpenPages<W> {
    fn bucket(&mut self, name: &[u8], root: u64) {
        let sequence = 0u64;
        let value = [root.to_le_bytes(), sequence.to_le_bytes()];
        self.open_at(0).push(u64::from(IS_BUCKET), name, &[value.as_flattened()]);
    }
}

fn header(id: u64, flags: u16, count: usize, pages: u64) -> [u8; PAGE_HEADER] {
    let mut header = [0; PAGE_HEADER];
    header[..8].copy_from_slice(&id.to_le_bytes());
    header[8..10].copy_from_slice(&flags.to_le_bytes());
    header[10..12].copy_from_slice(&(count as u16).to_le_bytes());
    header[12..].copy_from_slice(&((pages - 1) as u32).to_le_bytes());
    header
}
