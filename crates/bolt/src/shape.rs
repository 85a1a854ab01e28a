//! Assigns the elements of a bucket, which arrive in order, to pages. This uses only their sizes,
//! so the two passes of the writer arrive at the same pages.

use std::io;

use crate::layout::{LEAF_ELEMENT, PAGE_HEADER};

/// The least number of elements in a branch, whatever their size. With one element, long keys would
/// never form a tree.
const MIN_BRANCH: usize = 2;

/// The actions when a page is full.
pub(crate) trait Steps {
    /// Ends the page at a height, where 0 are the leaves. It becomes page `id` and has `pages`
    /// pages with its overflow.
    fn close(&mut self, height: usize, id: u64, pages: u64) -> io::Result<()>;

    /// Adds the page that was closed last below `height` as an element there.
    fn link(&mut self, height: usize);
}

/// The first pass needs no actions.
impl Steps for () {
    fn close(&mut self, _: usize, _: u64, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn link(&mut self, _: usize) {}
}

/// The sizes of the open page at one height.
#[derive(Debug)]
struct OpenSizes {
    count: usize,
    used: usize,
    /// The length of its first key, and of that of the page closed before.
    first_key: usize,
    closed_key: usize,
}

impl OpenSizes {
    const fn new() -> Self {
        Self { count: 0, used: PAGE_HEADER, first_key: 0, closed_key: 0 }
    }

    /// True if an element of `size` begins a new page: if it does not fit and at most a quarter of
    /// the page stays empty. So values of half a page share two or three pages, and only a larger
    /// one needs more than four.
    const fn is_full(&self, page: usize, height: usize, size: usize) -> bool {
        let room = self.used.div_ceil(page) * page;
        let least = if height == 0 { 1 } else { MIN_BRANCH };
        self.count >= least && self.used + size > room && room - self.used <= room / 4
    }
}

/// The tree of one bucket. It grows at its right edge and has one open page at each height.
#[derive(Debug)]
pub(crate) struct Shape {
    page: usize,
    /// The number of the next page.
    next: u64,
    open: Vec<OpenSizes>,
}

impl Shape {
    /// A bucket whose first page has the number `next`.
    pub(crate) fn new(page: usize, next: u64) -> Self {
        Self { page, next, open: vec![OpenSizes::new()] }
    }

    /// The number of the next page.
    pub(crate) const fn next(&self) -> u64 {
        self.next
    }

    /// Reserves space for an element at `height`, which the caller then writes.
    pub(crate) fn add(
        &mut self,
        height: usize,
        key: usize,
        value: usize,
        steps: &mut impl Steps,
    ) -> io::Result<()> {
        if height == self.open.len() {
            self.open.push(OpenSizes::new());
        }

        let size = LEAF_ELEMENT + key + value;
        if self.open[height].is_full(self.page, height, size) {
            self.close(height, steps)?;
            self.link(height + 1, steps)?;
        }

        let open = &mut self.open[height];
        if open.count == 0 {
            open.first_key = key;
        }
        open.count += 1;
        open.used += size;
        Ok(())
    }

    fn link(&mut self, height: usize, steps: &mut impl Steps) -> io::Result<()> {
        let key = self.open[height - 1].closed_key;
        self.add(height, key, 0, steps)?;
        steps.link(height);
        Ok(())
    }

    fn close(&mut self, height: usize, steps: &mut impl Steps) -> io::Result<u64> {
        let full = &mut self.open[height];
        assert!(full.count <= usize::from(u16::MAX), "a page has less than 65536 elements");

        let id = self.next;
        let pages = full.used.div_ceil(self.page) as u64;
        let closed_key = full.first_key;
        *full = OpenSizes { closed_key, ..OpenSizes::new() };
        self.next += pages;
        steps.close(height, id, pages)?;
        Ok(id)
    }

    /// Closes the open pages from the leaf up. Returns the root page.
    pub(crate) fn finish(&mut self, steps: &mut impl Steps) -> io::Result<u64> {
        let mut height = 0;
        loop {
            let id = self.close(height, steps)?;
            if height + 1 == self.open.len() {
                return Ok(id);
            }
            height += 1;
            self.link(height, steps)?;
        }
    }
}
