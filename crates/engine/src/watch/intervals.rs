//! An interval tree that finds the key ranges containing a key. It is a treap ordered by range
//! start, in which each node points to the range of its subtree that ends last.

use std::cmp::Ordering;

use bytes::Bytes;
use state::KeyRange;

const NONE: u32 = u32::MAX;

#[derive(Debug)]
struct Node {
    range: KeyRange,
    number: u32,
    priority: u32,
    left: u32,
    right: u32,
    /// The node at or below this one whose range ends last.
    furthest: u32,
}

/// A map from distinct key ranges to numbers.
#[derive(Debug)]
pub(super) struct IntervalTree {
    nodes: Vec<Node>,
    free: Vec<u32>,
    root: u32,
    rng: u32,
}

impl Default for IntervalTree {
    fn default() -> Self {
        Self { nodes: Vec::new(), free: Vec::new(), root: NONE, rng: 0x9E37_79B9 }
    }
}

fn by_start(a: &KeyRange, b: &KeyRange) -> Ordering {
    a.key.cmp(&b.key).then_with(|| a.range_end.cmp(&b.range_end))
}

impl IntervalTree {
    /// The number of exactly this range.
    pub(super) fn find(&self, range: &KeyRange) -> Option<u32> {
        let mut at = self.root;
        while at != NONE {
            let node = &self.nodes[at as usize];
            at = match by_start(range, &node.range) {
                Ordering::Less => node.left,
                Ordering::Greater => node.right,
                Ordering::Equal => return Some(node.number),
            };
        }
        None
    }

    /// Adds a range that is not there yet.
    pub(super) fn insert(&mut self, range: KeyRange, number: u32) {
        let priority = self.next_priority();
        let node = Node { range, number, priority, left: NONE, right: NONE, furthest: NONE };
        let new = if let Some(free) = self.free.pop() {
            self.nodes[free as usize] = node;
            free
        } else {
            self.nodes.push(node);
            u32::try_from(self.nodes.len() - 1).expect("fewer than 2^32 ranges")
        };
        self.nodes[new as usize].furthest = new;

        let range = self.nodes[new as usize].range.clone();
        let (left, right) = self.split(self.root, &range);
        let left = self.join(left, new);
        self.root = self.join(left, right);
    }

    /// Removes a range if it is present.
    pub(super) fn remove(&mut self, range: &KeyRange) {
        self.root = self.remove_below(self.root, range);
    }

    /// Calls `hit` with the number of every range that holds `key`.
    pub(super) fn containing(&self, key: &[u8], hit: &mut impl FnMut(u32)) {
        self.containing_below(self.root, key, hit);
    }

    fn containing_below(&self, at: u32, key: &[u8], hit: &mut impl FnMut(u32)) {
        if at == NONE {
            return;
        }
        let node = &self.nodes[at as usize];

        // If even the range that ends last ends before the key, the whole subtree does.
        if !self.reaches(node.furthest, key) {
            return;
        }
        self.containing_below(node.left, key, hit);

        // If this range starts after the key, so do all to its right.
        if *node.range.key <= *key {
            if self.reaches(at, key) {
                hit(node.number);
            }
            self.containing_below(node.right, key, hit);
        }
    }

    /// Returns true if the range of node `at` ends after `key`.
    fn reaches(&self, at: u32, key: &[u8]) -> bool {
        let range = &self.nodes[at as usize].range;
        range.is_open() || *key < *range.range_end
    }

    fn remove_below(&mut self, at: u32, range: &KeyRange) -> u32 {
        if at == NONE {
            return NONE;
        }
        let left = self.nodes[at as usize].left;
        let right = self.nodes[at as usize].right;
        match by_start(range, &self.nodes[at as usize].range) {
            Ordering::Less => self.nodes[at as usize].left = self.remove_below(left, range),
            Ordering::Greater => self.nodes[at as usize].right = self.remove_below(right, range),
            Ordering::Equal => {
                // Free the key bytes now instead of when the node is reused.
                self.nodes[at as usize].range = KeyRange::point(Bytes::new());
                self.free.push(at);
                return self.join(left, right);
            }
        }
        self.update_furthest(at);
        at
    }

    /// Splits a subtree into the ranges before `range` and the rest.
    fn split(&mut self, at: u32, range: &KeyRange) -> (u32, u32) {
        if at == NONE {
            return (NONE, NONE);
        }
        let halves = if by_start(&self.nodes[at as usize].range, range) == Ordering::Less {
            let (left, right) = self.split(self.nodes[at as usize].right, range);
            self.nodes[at as usize].right = left;
            (at, right)
        } else {
            let (left, right) = self.split(self.nodes[at as usize].left, range);
            self.nodes[at as usize].left = right;
            (left, at)
        };
        self.update_furthest(at);
        halves
    }

    /// Merges two subtrees. All ranges of `left` must sort before those of `right`.
    fn join(&mut self, left: u32, right: u32) -> u32 {
        if left == NONE {
            return right;
        }
        if right == NONE {
            return left;
        }
        let top = if self.nodes[left as usize].priority >= self.nodes[right as usize].priority {
            let below = self.join(self.nodes[left as usize].right, right);
            self.nodes[left as usize].right = below;
            left
        } else {
            let below = self.join(left, self.nodes[right as usize].left);
            self.nodes[right as usize].left = below;
            right
        };
        self.update_furthest(top);
        top
    }

    fn update_furthest(&mut self, at: u32) {
        let mut furthest = at;
        for child in [self.nodes[at as usize].left, self.nodes[at as usize].right] {
            if child != NONE {
                let candidate = self.nodes[child as usize].furthest;
                if self.ends_after(candidate, furthest) {
                    furthest = candidate;
                }
            }
        }
        self.nodes[at as usize].furthest = furthest;
    }

    fn ends_after(&self, a: u32, b: u32) -> bool {
        let a = &self.nodes[a as usize].range;
        let b = &self.nodes[b as usize].range;
        !b.is_open() && (a.is_open() || a.range_end > b.range_end)
    }

    /// Returns the next heap priority (xorshift32). Any well-mixed sequence works, so the seed is
    /// fixed.
    fn next_priority(&mut self) -> u32 {
        self.rng ^= self.rng << 13;
        self.rng ^= self.rng >> 17;
        self.rng ^= self.rng << 5;
        self.rng
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn range(start: u8, end: u8) -> KeyRange {
        let range_end = if end == 0 { vec![0] } else { vec![end] };
        KeyRange { key: vec![start].into(), range_end: range_end.into() }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn matches_a_linear_search(
            steps in prop::collection::vec((any::<bool>(), 1..30_u8, 0..30_u8), 1..200)
        ) {
            let mut tree = IntervalTree::default();
            let mut model: Vec<(KeyRange, u32)> = Vec::new();
            for (number, (add, start, end)) in steps.into_iter().enumerate() {
                let range = range(start, end);
                let known = model.iter().position(|(r, _)| *r == range);
                prop_assert_eq!(tree.find(&range), known.map(|at| model[at].1));
                match (add, known) {
                    (true, None) => {
                        tree.insert(range.clone(), number as u32);
                        model.push((range, number as u32));
                    }
                    (false, Some(at)) => {
                        tree.remove(&range);
                        model.swap_remove(at);
                    }
                    _ => {}
                }
                let key = [start];
                let mut found = Vec::new();
                tree.containing(&key, &mut |number| found.push(number));
                let mut expected: Vec<u32> =
                    model.iter().filter(|(r, _)| r.contains(&key)).map(|(_, n)| *n).collect();
                found.sort_unstable();
                expected.sort_unstable();
                prop_assert_eq!(found, expected);
            }
            prop_assert_eq!(tree.nodes.len() - tree.free.len(), model.len());
        }
    }
}
