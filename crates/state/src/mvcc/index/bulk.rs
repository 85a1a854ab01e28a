//! Builds an index from all its keys at once: sorts them, then creates the nodes from the leaves
//! up, evenly filled.

use std::sync::Arc;

use super::inner::{FANOUT, Inner};
use super::leaf::{LEAF, Leaf};
use super::{Index, Keyed, Node, common_prefix, separator};

/// Up to this number, keys are sorted by comparison.
const FEW: usize = 16;
/// Keys that are still equal after so many rounds are sorted by comparison. That limits the time
/// for keys that a client has chosen to be slow.
const ROUNDS: u32 = 16;

/// Keys that are equal in their first `depth` bytes.
struct Run {
    from: usize,
    to: usize,
    depth: usize,
    round: u32,
}

/// Sorts the keys. Each round compares eight bytes, copied from where the keys of a run first
/// differ, so that the sort does not have to follow the pointers to the keys. Keys that are equal
/// in them form a run of the next round.
fn sort(keys: &mut [Keyed<'_>]) {
    let mut left = vec![Run { from: 0, to: keys.len(), depth: 0, round: 0 }];
    while let Some(Run { from, to, depth, round }) = left.pop() {
        let run = &mut keys[from..to];
        if run.len() <= FEW || round == ROUNDS {
            run.sort_unstable_by(|one, other| one.key[depth..].cmp(&other.key[depth..]));
            continue;
        }

        let depth = depth + common_length(run, depth);
        for keyed in &mut *run {
            keyed.head = head_of(&keyed.key[depth..]);
        }
        run.sort_unstable_by_key(|keyed| keyed.head);

        let mut start = from;
        for same in run.chunk_by_mut(|one, other| one.head == other.head) {
            let end = start + same.len();
            if same.iter().any(|keyed| keyed.key.len() < depth + 8) {
                // A key that was padded with zeros cannot be distinguished from one that contains
                // them.
                same.sort_unstable_by(|one, other| one.key[depth..].cmp(&other.key[depth..]));
            } else if same.len() > 1 {
                left.push(Run { from: start, to: end, depth: depth + 8, round: round + 1 });
            }
            start = end;
        }
    }
}

/// The length of the common prefix from `depth` on.
fn common_length(run: &[Keyed<'_>], depth: usize) -> usize {
    let [first, others @ ..] = run else { return 0 };
    let first = &first.key[depth..];
    others.iter().fold(first.len(), |common, other| {
        let other = &other.key[depth..];
        if other.starts_with(&first[..common]) {
            common
        } else {
            common_prefix(&first[..common], other)
        }
    })
}

fn head_of(suffix: &[u8]) -> u64 {
    if let Some(head) = suffix.first_chunk() {
        return u64::from_be_bytes(*head);
    }
    let mut head = [0; 8];
    head[..suffix.len()].copy_from_slice(suffix);
    u64::from_be_bytes(head)
}

/// The nodes at one depth, each with the separator from the one before it (empty for the first).
pub(super) type Tier = Vec<(Box<[u8]>, Node)>;

/// An index of these keys, which must be distinct.
pub(in crate::mvcc) fn build(mut keys: Vec<Keyed<'_>>) -> Index {
    sort(&mut keys);
    above(leaves(&keys))
}

/// The index with these leaves.
pub(super) fn above(mut tier: Tier) -> Index {
    while tier.len() > 1 {
        tier = parents(tier);
    }
    tier.pop().map_or_else(Index::default, |(_, root)| Index { root })
}

fn leaves(keys: &[Keyed<'_>]) -> Tier {
    let mut tier = Tier::with_capacity(keys.len().div_ceil(LEAF));
    let mut before: Option<&Keyed<'_>> = None;
    let mut rest = keys;
    for size in shares(keys.len(), LEAF) {
        let (part, others) = rest.split_at(size);
        let separator = before.map_or_else(Box::default, |before| {
            assert!(before.key < part[0].key, "an index has each key once");
            separator(before.key, part[0].key)
        });
        tier.push((separator, Node::Leaf(Arc::new(Leaf::of_sorted(part)))));
        before = part.last();
        rest = others;
    }
    tier
}

fn parents(tier: Tier) -> Tier {
    let sizes = shares(tier.len(), FANOUT);
    let mut rest = tier.into_iter();
    let parent = |size| {
        let mut children = rest.by_ref().take(size);
        let (separator, first) = children.next()?;
        Some((separator, Node::Inner(Arc::new(Inner::of_children(first, children)))))
    };
    sizes.map_while(parent).collect()
}

/// Divides `all` into the smallest number of shares of at most `most`. They differ by at most one.
fn shares(all: usize, most: usize) -> impl Iterator<Item = usize> {
    let count = all.div_ceil(most);
    (0..count).map(move |nth| (all + nth) / count)
}
