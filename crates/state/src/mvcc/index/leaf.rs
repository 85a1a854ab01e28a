//! The leaves of the index: up to [`LEAF`] entries of sixteen bytes in the order of their keys. The
//! keys themselves are in history. A leaf has their common prefix and the four bytes after it of
//! each, which decide most comparisons.
//!
//! The entries are stored in three columns, and a *row* is the number of one entry.

use std::cmp::Ordering;
use std::sync::Arc;

use super::tagged::{Tag, TaggedSub};
use super::{Counts, IndexEntry, Keyed, common_prefix};
use crate::codec::{DecodeError, Reader, put_signed, put_string, put_unsigned};
use crate::ids::{ModRevision, Revision};
use crate::mvcc::segment::Segments;

/// The capacity of a leaf, chosen so that it fits into an allocation of 2 KiB with its reference
/// counts.
pub(super) const LEAF: usize = 124;

/// The entries with the right tag that a search tries, so that colliding keys cannot make it
/// linear.
const TAG_ATTEMPTS: usize = 2;

#[derive(Clone)]
pub(super) struct Leaf {
    prefix: Arc<[u8]>,
    len: u16,
    live: u16,
    /// The four bytes after the prefix, padded with zeros, big-endian.
    heads: [u32; LEAF],
    subs: [TaggedSub; LEAF],
    mains: [i64; LEAF],
}

impl Default for Leaf {
    fn default() -> Self {
        let prefix = Arc::from([]);
        Self {
            prefix,
            len: 0,
            live: 0,
            heads: [0; LEAF],
            subs: [TaggedSub::untagged(0); LEAF],
            mains: [0; LEAF],
        }
    }
}

impl Leaf {
    /// A leaf with one key.
    pub(super) fn single(key: &[u8], entry: IndexEntry) -> Self {
        let mut leaf = Self { prefix: Arc::from(key), ..Self::default() };
        leaf.insert(0, key, entry);
        leaf
    }

    /// A leaf with these keys, which are sorted and at most [`LEAF`].
    pub(super) fn of_sorted(keys: &[Keyed<'_>]) -> Self {
        let [first, .., last] = keys else {
            let single = |only: &Keyed<'_>| Self { prefix: Arc::from(only.key), ..Self::default() };
            return keys.first().map_or_else(Self::default, |only| single(only).filled(keys));
        };
        let common = common_prefix(first.key, last.key);
        Self { prefix: Arc::from(&first.key[..common]), ..Self::default() }.filled(keys)
    }

    fn filled(mut self, keys: &[Keyed<'_>]) -> Self {
        for (row, keyed) in keys.iter().enumerate() {
            self.heads[row] = head_of(&keyed.key[self.prefix.len()..]);
            self.subs[row] = TaggedSub::new(keyed.packed_sub, Tag::of(keyed.key));
            self.mains[row] = keyed.main;
        }
        self.len = keys.len() as u16;
        self.live = self.counts_before(keys.len()).live as u16;
        self
    }

    pub(super) fn len(&self) -> usize {
        usize::from(self.len)
    }

    pub(super) fn is_full(&self) -> bool {
        self.len() == LEAF
    }

    pub(super) fn counts(&self) -> Counts {
        Counts { live: u32::from(self.live), entries: u32::from(self.len) }
    }

    pub(super) fn get(&self, row: usize) -> IndexEntry {
        let at =
            ModRevision { main: Revision(self.mains[row]), sub: self.subs[row].packed_sub() >> 1 };
        IndexEntry { at, tombstone: self.subs[row].is_tombstone() }
    }

    /// The number of keys before `row`.
    pub(super) fn counts_before(&self, row: usize) -> Counts {
        let dead: u32 = self.subs[..row].iter().map(|sub| u32::from(sub.is_tombstone())).sum();
        Counts { live: row as u32 - dead, entries: row as u32 }
    }

    /// The row of the existing key with the index `nth`.
    pub(super) fn nth_live(&self, mut nth: u32) -> usize {
        for (row, sub) in self.subs[..self.len()].iter().enumerate() {
            if !sub.is_tombstone() {
                if nth == 0 {
                    return row;
                }
                nth -= 1;
            }
        }
        self.len()
    }

    /// The row of `key`, or the one at which to insert it.
    pub(super) fn search(&self, key: &[u8], history: &Segments) -> Result<usize, usize> {
        let Some(suffix) = key.strip_prefix(&*self.prefix) else {
            return Err(if *key < *self.prefix { 0 } else { self.len() });
        };

        // The heads narrow the search to `low..high` without a read from history.
        let head = head_of(suffix);
        let heads = &self.heads[..self.len()];
        let mut low = heads.partition_point(|other| *other < head);
        let mut high = low + heads[low..].partition_point(|other| *other == head);

        // Among many equal heads, the tag usually points to an existing key at once.
        if high - low > TAG_ATTEMPTS {
            let tag = Tag::of(key);
            let mut tagged = (low..high).filter(|row| self.subs[*row].has(tag)).take(TAG_ATTEMPTS);
            if let Some(row) = tagged.find(|row| self.key(*row, history) == key) {
                return Ok(row);
            }
        }

        // A tag is only a hint, so the keys themselves decide.
        while low < high {
            let middle = low + (high - low) / 2;
            let other = self.key(middle, history);
            match other.get(self.prefix.len()..).unwrap_or_default().cmp(suffix) {
                Ordering::Less => low = middle + 1,
                Ordering::Equal => return Ok(middle),
                Ordering::Greater => high = middle,
            }
        }
        Err(low)
    }

    /// Replaces the entry of `key`, which is in `row`. Returns the old one.
    pub(super) fn replace(&mut self, row: usize, key: &[u8], entry: IndexEntry) -> IndexEntry {
        let old = self.get(row);
        self.live = self.live + u16::from(!entry.tombstone) - u16::from(!old.tombstone);
        let tag = self.subs[row].tag().unwrap_or_else(|| Tag::of(key));
        self.subs[row] = TaggedSub::new(entry.packed_sub(), tag);
        self.mains[row] = entry.at.main.0;
        old
    }

    /// Inserts a new key at the row that [`Leaf::search`] has returned. There must be room.
    pub(super) fn insert(&mut self, row: usize, key: &[u8], entry: IndexEntry) {
        if !key.starts_with(&self.prefix) {
            self.shrink_prefix(common_prefix(&self.prefix, key));
        }

        let len = self.len();
        self.heads.copy_within(row..len, row + 1);
        self.subs.copy_within(row..len, row + 1);
        self.mains.copy_within(row..len, row + 1);
        self.heads[row] = head_of(&key[self.prefix.len()..]);
        self.subs[row] = TaggedSub::new(entry.packed_sub(), Tag::of(key));
        self.mains[row] = entry.at.main.0;
        self.len += 1;
        self.live += u16::from(!entry.tombstone);
    }

    pub(super) fn remove(&mut self, row: usize) -> IndexEntry {
        let old = self.get(row);
        let len = self.len();
        self.heads.copy_within(row + 1..len, row);
        self.subs.copy_within(row + 1..len, row);
        self.mains.copy_within(row + 1..len, row);
        self.len -= 1;
        self.live -= u16::from(!old.tombstone);
        old
    }

    /// Splits the leaf before `row`. Returns the right part.
    pub(super) fn split_off(&mut self, row: usize, history: &Segments) -> Self {
        let moved = self.len() - row;
        let mut right = Self { prefix: Arc::clone(&self.prefix), ..Self::default() };
        right.heads[..moved].copy_from_slice(&self.heads[row..][..moved]);
        right.subs[..moved].copy_from_slice(&self.subs[row..][..moved]);
        right.mains[..moved].copy_from_slice(&self.mains[row..][..moved]);
        right.len = moved as u16;
        self.len = row as u16;
        right.live = right.counts_before(moved).live as u16;
        self.live -= right.live;
        self.grow_prefix(history);
        right.grow_prefix(history);
        right
    }

    /// Appends the entries of the leaf to the right. There must be room.
    pub(super) fn append(&mut self, right: &Self, history: &Segments) {
        let mut right = right.clone();
        let common = common_prefix(&self.prefix, &right.prefix);
        self.shrink_prefix(common);
        right.shrink_prefix(common);
        let len = self.len();
        let moved = right.len();
        self.heads[len..][..moved].copy_from_slice(&right.heads[..moved]);
        self.subs[len..][..moved].copy_from_slice(&right.subs[..moved]);
        self.mains[len..][..moved].copy_from_slice(&right.mains[..moved]);
        self.len += right.len;
        self.live += right.live;
        self.grow_prefix(history);
    }

    pub(super) fn first_key<'h>(&self, history: &'h Segments) -> &'h [u8] {
        self.key(0, history)
    }

    pub(super) fn last_key<'h>(&self, history: &'h Segments) -> &'h [u8] {
        self.key(self.len() - 1, history)
    }

    fn key<'h>(&self, row: usize, history: &'h Segments) -> &'h [u8] {
        history.indexed(self.get(row).at).key
    }

    /// Shortens the prefix. The removed bytes become the first of each head, so no key is read.
    fn shrink_prefix(&mut self, to: usize) {
        let mut bytes = [0; 4];
        let leaving = &self.prefix[to..];
        let taken = leaving.len().min(4);
        bytes[..taken].copy_from_slice(&leaving[..taken]);
        let front = u32::from_be_bytes(bytes);
        let len = self.len();
        for head in &mut self.heads[..len] {
            *head = front | head.checked_shr(8 * taken as u32).unwrap_or(0);
        }
        self.prefix = Arc::from(&self.prefix[..to]);
    }

    fn grow_prefix(&mut self, history: &Segments) {
        if self.len == 0 {
            return;
        }
        let first = self.first_key(history);
        let common = common_prefix(first, self.last_key(history));
        if common <= self.prefix.len() {
            return;
        }
        self.prefix = Arc::from(&first[..common]);
        for row in 0..self.len() {
            self.heads[row] = head_of(&self.key(row, history)[common..]);
        }
    }

    /// Writes: string prefix, u count, and for each entry: u head and s revision, both as the
    /// distance from the entry before, u packed sub revision.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_string(out, &self.prefix);
        put_unsigned(out, self.len.into());
        let mut head = 0;
        let mut main = 0;
        for row in 0..self.len() {
            put_unsigned(out, (self.heads[row] - head).into());
            put_signed(out, self.mains[row] - main);
            put_unsigned(out, self.subs[row].packed_sub().into());
            head = self.heads[row];
            main = self.mains[row];
        }
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut leaf = Self { prefix: reader.slice()?.into(), ..Self::default() };
        let len = reader.count()?;
        if len > LEAF {
            return reader.damaged("a leaf with too many keys");
        }
        let mut head = 0_u32;
        let mut main = 0_i64;
        for row in 0..len {
            head = head.wrapping_add(reader.unsigned32()?);
            main = main.wrapping_add(reader.signed()?);
            leaf.heads[row] = head;
            leaf.mains[row] = main;
            leaf.subs[row] = TaggedSub::untagged(reader.unsigned32()?);
        }
        leaf.len = len as u16;
        leaf.live = leaf.counts_before(len).live as u16;
        Ok(leaf)
    }

    /// Checks the invariants of the leaf.
    #[cfg(test)]
    pub(super) fn check(&self, history: &Segments) {
        let keys: Vec<&[u8]> = (0..self.len()).map(|row| self.key(row, history)).collect();
        assert!(keys.windows(2).all(|pair| pair[0] < pair[1]), "keys in order");
        for (row, key) in keys.iter().enumerate() {
            let suffix = key.strip_prefix(&*self.prefix).expect("the prefix is common");
            assert_eq!(self.heads[row], head_of(suffix));
            assert!(self.subs[row].tag().is_none() || self.subs[row].has(Tag::of(key)));
            assert_eq!(self.get(row).tombstone, history.indexed(self.get(row).at).tombstone);
        }
        assert_eq!(self.counts(), self.counts_before(self.len()));
    }
}

fn head_of(suffix: &[u8]) -> u32 {
    if let Some(head) = suffix.first_chunk() {
        return u32::from_be_bytes(*head);
    }
    let mut head = [0; 4];
    head[..suffix.len()].copy_from_slice(suffix);
    u32::from_be_bytes(head)
}
