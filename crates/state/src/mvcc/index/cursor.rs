//! Iterates over the entries of an index in the order of their keys.

use super::inner::Inner;
use super::leaf::Leaf;
use super::{Counts, IndexEntry, Node};

/// An iterator over the entries of an index in the order of their keys, tombstones included.
pub(in crate::mvcc) struct Cursor<'a> {
    /// The inner nodes from the root to the leaf, each with the child to visit next.
    path: Vec<(&'a Inner, usize)>,
    leaf: &'a Leaf,
    row: usize,
}

impl<'a> Cursor<'a> {
    pub(super) fn seek_live(root: &'a Node, nth: u32) -> Self {
        let mut cursor = Self::seek_counted(root, nth, |counts| counts.live);
        cursor.row = cursor.leaf.nth_live(cursor.row as u32);
        cursor
    }

    pub(super) fn seek_entry(root: &'a Node, nth: u32) -> Self {
        Self::seek_counted(root, nth, |counts| counts.entries)
    }

    /// Finds the leaf with the `nth` of the entries that `counted` counts. The row is that entry's
    /// index among them.
    fn seek_counted(root: &'a Node, mut nth: u32, counted: impl Fn(Counts) -> u32) -> Self {
        let mut path = Vec::with_capacity(8);
        let mut node = root;
        loop {
            match node {
                Node::Inner(inner) => {
                    let mut child = 0;
                    let count = |child: usize| counted(inner.children[child].counts);
                    while child + 1 < inner.children.len() && nth >= count(child) {
                        nth -= count(child);
                        child += 1;
                    }
                    path.push((&**inner, child + 1));
                    node = &inner.children[child].node;
                }
                Node::Leaf(leaf) => return Self { path, leaf, row: nth as usize },
            }
        }
    }

    /// The next existing key. Skips subtrees that contain only tombstones.
    pub(in crate::mvcc) fn next_live(&mut self) -> Option<IndexEntry> {
        loop {
            while self.row < self.leaf.len() {
                let entry = self.leaf.get(self.row);
                self.row += 1;
                if !entry.tombstone {
                    return Some(entry);
                }
            }
            self.next_leaf(|counts| counts.live > 0)?;
        }
    }

    fn next_leaf(&mut self, worth: impl Fn(Counts) -> bool) -> Option<()> {
        loop {
            let (inner, next) = self.path.last_mut()?;
            let skip = inner.children[*next..].iter().position(|child| worth(child.counts));
            let Some(skip) = skip else {
                self.path.pop();
                continue;
            };
            let child = &inner.children[*next + skip].node;
            *next += skip + 1;
            match child {
                Node::Inner(inner) => self.path.push((inner, 0)),
                Node::Leaf(leaf) => {
                    self.leaf = leaf;
                    self.row = 0;
                    return Some(());
                }
            }
        }
    }
}

impl Iterator for Cursor<'_> {
    type Item = IndexEntry;

    fn next(&mut self) -> Option<IndexEntry> {
        while self.row >= self.leaf.len() {
            self.next_leaf(|_| true)?;
        }
        let entry = self.leaf.get(self.row);
        self.row += 1;
        Some(entry)
    }
}
