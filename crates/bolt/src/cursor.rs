//! Iterates over the keys of a bucket in their order. Keys are also checked across pages: each must
//! be in the range that the branches above give its page.

use crate::error::Error;
use crate::layout::MAX_DEPTH;
use crate::page::{Page, PageKind};
use crate::pages::{Pages, Root};

/// A key and its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The value; for a bucket its header.
    pub value: &'a [u8],
    /// True if it is a nested bucket, see [`crate::Bucket::bucket`].
    pub is_bucket: bool,
}

/// A position between two keys of a bucket.
#[derive(Debug)]
pub struct Cursor<'a> {
    pages: &'a Pages,
    root: Root,
    /// The branches from the root down, each with the index of the followed element.
    branches: Vec<(Page, usize)>,
    leaf: Page,
    /// The index of the next element of the leaf.
    next: usize,
    /// The number of pages read since the last seek. If it exceeds the number of pages, they form a
    /// cycle.
    visited: u64,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Before the first key. No page was read.
    New,
    Active,
    /// After the last key.
    Finished,
    /// An error was returned.
    Failed,
}

impl<'a> Cursor<'a> {
    pub(crate) fn new(pages: &'a Pages, root: Root) -> Self {
        Self {
            pages,
            root,
            branches: Vec::new(),
            leaf: Page::empty(Vec::new()),
            next: 0,
            visited: 0,
            state: State::New,
        }
    }

    /// Moves before the first key that is not less than `key`.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn seek(&mut self, key: &[u8]) -> Result<(), Error> {
        let result = self.enter_root(Some(key));
        self.check(result)
    }

    /// Moves behind the next key and returns it; `None` after the last.
    ///
    /// # Errors
    /// See [`Error`]. After an error, this fails until the next [`Cursor::seek`].
    #[allow(clippy::should_implement_trait)]
    pub fn next(&mut self) -> Result<Option<Entry<'_>>, Error> {
        let found = self.advance();
        if !self.check(found)? {
            return Ok(None);
        }
        let nth = self.next;
        self.next += 1;
        let (key, value) = self.leaf.pair(nth);
        Ok(Some(Entry { key, value, is_bucket: self.leaf.is_bucket(nth) }))
    }

    /// The key before the cursor, if it is on the same page. After a seek for a key greater than
    /// all others this is the last key.
    #[must_use]
    pub fn before(&self) -> Option<Entry<'_>> {
        if self.state != State::Active {
            return None;
        }
        let nth = self.next.checked_sub(1)?;
        let (key, value) = self.leaf.pair(nth);
        Some(Entry { key, value, is_bucket: self.leaf.is_bucket(nth) })
    }

    /// The page of the next key, once the cursor has moved.
    #[must_use]
    pub const fn page(&self) -> u64 {
        self.leaf.id
    }

    fn check<T>(&mut self, result: Result<T, Error>) -> Result<T, Error> {
        if result.is_err() {
            self.state = State::Failed;
        }
        result
    }

    /// Moves to the leaf with the next key. Returns whether there is one.
    fn advance(&mut self) -> Result<bool, Error> {
        match self.state {
            State::New => self.enter_root(None)?,
            State::Active => {}
            State::Finished => return Ok(false),
            State::Failed => {
                return Err(Error::damaged(self.leaf.id, "reading failed before"));
            }
        }

        while self.next >= self.leaf.count {
            let Some((branch, taken)) = self.branches.last_mut() else {
                self.state = State::Finished;
                return Ok(false);
            };
            *taken += 1;
            if *taken < branch.count {
                self.descend(None)?;
            } else {
                self.branches.pop();
            }
        }
        Ok(true)
    }

    fn enter_root(&mut self, key: Option<&[u8]>) -> Result<(), Error> {
        self.branches.clear();
        self.visited = 0;
        self.state = State::Active;
        let page = match &self.root {
            Root::Inline(id, bytes) => Pages::inline(*id, bytes.clone())?,
            Root::Page(id) => {
                let id = *id;
                // The meta page refers to it.
                self.read(id, 0)?
            }
        };
        self.enter(page, key)
    }

    /// Follows the current element of the lowest branch down to the leaf with its first key, or
    /// with `key`.
    fn descend(&mut self, key: Option<&[u8]>) -> Result<(), Error> {
        let Some((branch, taken)) = self.branches.last() else { return Ok(()) };
        let child = branch.child(*taken);
        let from = branch.id;
        let page = self.read(child, from)?;
        self.check_bounds(&page)?;
        self.enter(page, key)
    }

    /// Moves to `page`, and down to a leaf if it is a branch.
    fn enter(&mut self, page: Page, key: Option<&[u8]>) -> Result<(), Error> {
        if page.kind == PageKind::Leaf {
            self.next = key.map_or(0, |key| page.lower_bound(key));
            self.leaf = page;
            return Ok(());
        }

        if page.count == 0 {
            return Err(Error::damaged(page.id, "a branch without elements"));
        }
        if self.branches.len() >= MAX_DEPTH {
            let what = format!("it is more than {MAX_DEPTH} branches deep");
            return Err(Error::damaged(page.id, what));
        }

        let taken = key.map_or(0, |key| page.child_of(key));
        self.branches.push((page, taken));
        self.descend(key)
    }

    fn read(&mut self, id: u64, from: u64) -> Result<Page, Error> {
        self.visited += 1;
        if self.visited > self.pages.meta().pages {
            return Err(Error::damaged(from, "pages refer to each other in a cycle"));
        }

        // The last leaf's buffer is used again. Its number stays, for an error to name.
        let spare = std::mem::replace(&mut self.leaf, Page::empty(Vec::new()));
        let number = spare.id;
        let page = self.pages.read(id, from, spare.into_bytes());
        self.leaf.id = number;
        page
    }

    /// The keys of a child are in the range from its element's key to that of the next element.
    fn check_bounds(&self, page: &Page) -> Result<(), Error> {
        let Some((branch, taken)) = self.branches.last() else { return Ok(()) };
        if page.count == 0 {
            return Ok(());
        }
        if page.key(0) < branch.key(*taken) {
            let what = format!("its first key is less than page {} says", branch.id);
            return Err(Error::damaged(page.id, what));
        }

        // If this is the last child of its branch, the upper bound comes from a branch further up.
        let above = self.branches.iter().rev();
        let mut nexts = above.filter(|(branch, taken)| taken + 1 < branch.count);
        if let Some((above, taken)) = nexts.next()
            && page.key(page.count - 1) >= above.key(taken + 1)
        {
            let what = format!("its last key is not less than what page {} has next", above.id);
            return Err(Error::damaged(page.id, what));
        }
        Ok(())
    }
}
