//! The index: a map from each key to its newest revision. It is a copy-on-write B+ tree with counts
//! in every node, so a clone is a pinned copy and costs one reference count.
//!
//! It does not store the keys but reads them from history, which every call receives.
//!
//! A change copies the nodes on its path that a clone still holds (`Arc::make_mut`), and changes
//! the others in place. The counts give the number of keys in a range from two descents, without
//! visiting the keys.

mod bulk;
mod cursor;
mod inner;
mod leaf;
mod separators;
mod stored;
mod tagged;

use std::ops::{Add, AddAssign, Sub};
use std::sync::Arc;

pub(super) use bulk::build;
pub(super) use cursor::Cursor;
use inner::{FANOUT, Inner};
use leaf::{LEAF, Leaf};
pub(super) use stored::{Leaves, encode};

use super::record::KvRef;
use super::segment::Segments;
use crate::ids::ModRevision;

/// The newest change of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct IndexEntry {
    /// The revision.
    pub(super) at: ModRevision,
    /// True if it is a deletion.
    pub(super) tombstone: bool,
}

impl IndexEntry {
    /// The sub revision and the tombstone flag as a leaf stores them.
    fn packed_sub(self) -> u32 {
        self.at.sub << 1 | u32::from(self.tombstone)
    }
}

/// A key and its entry, for [`build`].
pub(super) struct Keyed<'h> {
    /// Eight bytes of the key, by which it is currently sorted.
    head: u64,
    key: &'h [u8],
    main: i64,
    packed_sub: u32,
}

impl<'h> Keyed<'h> {
    pub(super) fn new(key: &'h [u8], entry: IndexEntry) -> Self {
        Self { head: 0, key, main: entry.at.main.0, packed_sub: entry.packed_sub() }
    }
}

/// A number of keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    /// Existing keys.
    pub(super) live: u32,
    /// Existing keys and tombstones.
    pub(super) entries: u32,
}

impl Add for Counts {
    type Output = Self;
    fn add(self, other: Self) -> Self {
        Self { live: self.live + other.live, entries: self.entries + other.entries }
    }
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        *self = *self + other;
    }
}

impl Sub for Counts {
    type Output = Self;
    /// 0 for a range whose end is not above its start.
    fn sub(self, other: Self) -> Self {
        let live = self.live.saturating_sub(other.live);
        Self { live, entries: self.entries.saturating_sub(other.entries) }
    }
}

#[derive(Clone)]
enum Node {
    Leaf(Arc<Leaf>),
    Inner(Arc<Inner>),
}

impl Node {
    fn counts(&self) -> Counts {
        match self {
            Self::Leaf(leaf) => leaf.counts(),
            Self::Inner(inner) => inner.counts(),
        }
    }
}

/// The effect of putting a key into a node.
struct Put {
    old: Option<IndexEntry>,
    /// The new node to the right, if the node was split, and the separator between the two.
    split: Option<(Box<[u8]>, Node)>,
}

/// A map from each key to its newest revision.
#[derive(Clone)]
pub(super) struct Index {
    root: Node,
}

impl Default for Index {
    fn default() -> Self {
        Self { root: Node::Leaf(Arc::default()) }
    }
}

impl Index {
    /// The number of keys.
    pub(super) fn counts(&self) -> Counts {
        self.root.counts()
    }

    /// The newest change of `key`.
    pub(super) fn get(&self, key: &[u8], history: &Segments) -> Option<IndexEntry> {
        let mut node = &self.root;
        loop {
            match node {
                Node::Inner(inner) => node = &inner.children[inner.child_of(key)].node,
                Node::Leaf(leaf) => {
                    return leaf.search(key, history).ok().map(|row| leaf.get(row));
                }
            }
        }
    }

    /// The newest version of `key`, if it exists.
    pub(super) fn read<'h>(&self, key: &[u8], history: &'h Segments) -> Option<KvRef<'h>> {
        let entry = self.get(key, history)?;
        (!entry.tombstone).then(|| history.indexed(entry.at))
    }

    /// The number of keys before `key`.
    pub(super) fn rank(&self, key: &[u8], history: &Segments) -> Counts {
        let mut node = &self.root;
        let mut counts = Counts::default();
        loop {
            match node {
                Node::Inner(inner) => {
                    let child = inner.child_of(key);
                    counts += inner.counts_before(child);
                    node = &inner.children[child].node;
                }
                Node::Leaf(leaf) => {
                    let row = leaf.search(key, history).unwrap_or_else(|row| row);
                    return counts + leaf.counts_before(row);
                }
            }
        }
    }

    /// Sets the newest change of `key`, which need not be in history yet. Returns the previous one.
    pub(super) fn set(
        &mut self,
        key: &[u8],
        entry: IndexEntry,
        history: &Segments,
    ) -> Option<IndexEntry> {
        let is_rightmost = true;
        let put = put(&mut self.root, key, entry, history, is_rightmost);
        if let Some((separator, right)) = put.split {
            let left = std::mem::replace(&mut self.root, Node::Leaf(Arc::default()));
            self.root = Node::Inner(Arc::new(Inner::new(left, separator, right)));
        }
        put.old
    }

    /// Removes `key`.
    pub(super) fn remove(&mut self, key: &[u8], history: &Segments) -> Option<IndexEntry> {
        let old = take(&mut self.root, key, history);
        while let Node::Inner(inner) = &self.root
            && inner.children.len() < 2
        {
            let only = inner.children.first().map(|child| child.node.clone());
            self.root = only.unwrap_or_else(|| Node::Leaf(Arc::default()));
        }
        old
    }

    /// A cursor before the entry with the index `nth`, tombstones included.
    pub(super) fn seek_entry(&self, nth: u32) -> Cursor<'_> {
        Cursor::seek_entry(&self.root, nth)
    }

    /// A cursor before the existing key with the index `nth`.
    pub(super) fn seek_live(&self, nth: u32) -> Cursor<'_> {
        Cursor::seek_live(&self.root, nth)
    }
}

/// Sets the entry of `key` below `node`. `is_rightmost` says that no node at its depth has greater
/// keys.
fn put(
    node: &mut Node,
    key: &[u8],
    entry: IndexEntry,
    history: &Segments,
    is_rightmost: bool,
) -> Put {
    match node {
        Node::Leaf(leaf) => put_in_leaf(leaf, key, entry, history, is_rightmost),
        Node::Inner(inner) => put_in_inner(Arc::make_mut(inner), key, entry, history, is_rightmost),
    }
}

fn put_in_leaf(
    leaf: &mut Arc<Leaf>,
    key: &[u8],
    entry: IndexEntry,
    history: &Segments,
    is_rightmost: bool,
) -> Put {
    match leaf.search(key, history) {
        Ok(row) => Put { old: Some(Arc::make_mut(leaf).replace(row, key, entry)), split: None },
        Err(row) if !leaf.is_full() => {
            Arc::make_mut(leaf).insert(row, key, entry);
            Put { old: None, split: None }
        }
        Err(row) => {
            let split = split_leaf(Arc::make_mut(leaf), row, key, entry, history, is_rightmost);
            Put { old: None, split: Some(split) }
        }
    }
}

/// Splits a full leaf and inserts the key. If keys are inserted in ascending order, the leaves stay
/// full.
fn split_leaf(
    leaf: &mut Leaf,
    row: usize,
    key: &[u8],
    entry: IndexEntry,
    history: &Segments,
    is_rightmost: bool,
) -> (Box<[u8]>, Node) {
    if row == LEAF && is_rightmost {
        let separator = separator(leaf.last_key(history), key);
        return (separator, Node::Leaf(Arc::new(Leaf::single(key, entry))));
    }

    let middle = if row == LEAF { LEAF - LEAF / 8 } else { LEAF / 2 };
    let mut right = leaf.split_off(middle, history);
    let separator = separator(leaf.last_key(history), right.first_key(history));

    let side = if *key < *separator { leaf } else { &mut right };
    let row = side.search(key, history).unwrap_or_else(|row| row);
    side.insert(row, key, entry);
    (separator, Node::Leaf(Arc::new(right)))
}

fn put_in_inner(
    inner: &mut Inner,
    key: &[u8],
    entry: IndexEntry,
    history: &Segments,
    is_rightmost: bool,
) -> Put {
    let mut at = inner.child_of(key);
    if inner.children[at].counts.entries as usize == LEAF && shift_left(inner, at, history) {
        at = inner.child_of(key);
    }

    let is_rightmost = is_rightmost && at + 1 == inner.children.len();
    let child = &mut inner.children[at];
    let Put { old, split } = put(&mut child.node, key, entry, history, is_rightmost);
    let Some((separator, right)) = split else {
        child.counts.entries += u32::from(old.is_none());
        child.counts.live += u32::from(!entry.tombstone);
        child.counts.live -= u32::from(old.is_some_and(|old| !old.tombstone));
        return Put { old, split: None };
    };

    child.counts = child.node.counts();
    inner.insert_after(at, separator, right);
    if inner.children.len() <= FANOUT {
        return Put { old, split: None };
    }

    let middle = if is_rightmost { FANOUT - 1 } else { FANOUT / 2 };
    let (separator, right) = inner.split_off(middle);
    Put { old, split: Some((separator, Node::Inner(Arc::new(right)))) }
}

/// Moves the first keys of the full leaf `at` to its left neighbour, if that has room. Otherwise
/// keys that arrive nearly in order would leave every leaf half empty.
fn shift_left(inner: &mut Inner, at: usize, history: &Segments) -> bool {
    let [.., before, full] = &mut inner.children[..=at] else { return false };
    let room = LEAF.saturating_sub(before.counts.entries as usize);
    let (Node::Leaf(left), Node::Leaf(leaf), true) =
        (&mut before.node, &mut full.node, room >= LEAF / 4)
    else {
        return false;
    };

    // A few rows stay free for keys that arrive late.
    let rest = Arc::make_mut(leaf).split_off(room - LEAF / 32, history);
    Arc::make_mut(left).append(leaf, history);
    let separator = separator(left.last_key(history), rest.first_key(history));

    before.counts = left.counts();
    inner.take_after(at - 1);
    inner.insert_after(at - 1, separator, Node::Leaf(Arc::new(rest)));
    true
}

fn take(node: &mut Node, key: &[u8], history: &Segments) -> Option<IndexEntry> {
    match node {
        Node::Leaf(leaf) => {
            let row = leaf.search(key, history).ok()?;
            Some(Arc::make_mut(leaf).remove(row))
        }
        Node::Inner(inner) => {
            let inner = Arc::make_mut(inner);
            let at = inner.child_of(key);
            let child = &mut inner.children[at];
            let old = take(&mut child.node, key, history)?;
            child.counts = child.node.counts();
            if child.counts.entries == 0 {
                inner.remove(at);
            } else {
                merge(inner, at.saturating_sub(1), history);
                merge(inner, at, history);
            }
            Some(old)
        }
    }
}

/// Merges child `left` and the one after it, if the result is at most 5/8 full.
fn merge(inner: &mut Inner, left: usize, history: &Segments) {
    let Some([one, other]) = inner.children.get(left..).and_then(|rest| rest.first_chunk()) else {
        return;
    };
    let fits = match (&one.node, &other.node) {
        (Node::Leaf(one), Node::Leaf(other)) => one.len() + other.len() <= LEAF * 5 / 8,
        (Node::Inner(one), Node::Inner(other)) => {
            one.children.len() + other.children.len() <= FANOUT * 5 / 8
        }
        _ => false,
    };
    if !fits {
        return;
    }

    let (right, separator) = inner.take_after(left);
    let child = &mut inner.children[left];
    match (&mut child.node, &right) {
        (Node::Leaf(one), Node::Leaf(right)) => Arc::make_mut(one).append(right, history),
        (Node::Inner(one), Node::Inner(right)) => Arc::make_mut(one).append(separator, right),
        _ => unreachable!("all leaves have the same depth"),
    }
    child.counts = child.node.counts();
}

/// The shortest key that is greater than `left` and not greater than `right`.
fn separator(left: &[u8], right: &[u8]) -> Box<[u8]> {
    Box::from(&right[..(common_prefix(left, right) + 1).min(right.len())])
}

/// The number of equal bytes at the start. Values that are sorted may share megabytes, so whole
/// blocks are compared first.
pub(super) fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    let shorter = one.len().min(other.len());
    let mut shared = 0;
    for block in [1024, 32, 1] {
        while shared + block <= shorter && one[shared..][..block] == other[shared..][..block] {
            shared += block;
        }
    }
    shared
}

#[cfg(test)]
mod tests;
