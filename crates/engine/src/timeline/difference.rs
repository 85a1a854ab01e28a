//! What going from one state to another does to the keys, by prefix.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use state::{KvRef, View};

/// Further prefixes are counted only in the total.
const MAX_PREFIXES: usize = 1_000;
/// A longer prefix is cut.
const MAX_PREFIX_BYTES: usize = 120;

/// Numbers of keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// Keys that only the target has.
    pub added: u64,
    /// Keys that the target has with another value or lease.
    pub changed: u64,
    /// Keys that the target lacks.
    pub removed: u64,
}

impl Changes {
    /// All keys that differ.
    #[must_use]
    pub const fn sum(self) -> u64 {
        self.added + self.changed + self.removed
    }
}

/// The keys that differ between a source and a target.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Difference {
    /// All of them.
    pub total: Changes,
    /// Those below each of the first thousand prefixes, such as `/registry/pods/`.
    pub by_prefix: BTreeMap<Vec<u8>, Changes>,
}

impl Difference {
    /// Reads the values of both states, so it blocks for long.
    #[must_use]
    pub fn between(source: &View, target: &View) -> Self {
        let mut difference = Self::default();

        // Both views are sorted by key, so one pass over them finds all differences.
        let mut in_source = 0;
        let mut in_target = 0;
        loop {
            let old = source.nth(in_source);
            let new = target.nth(in_target);
            let order = match (&old, &new) {
                (None, None) => return difference,
                (Some(old), Some(new)) => old.key.cmp(new.key),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
            };

            match (order, old, new) {
                (Ordering::Less, Some(old), _) => difference.count(old.key, |it| it.removed += 1),
                (Ordering::Greater, _, Some(new)) => difference.count(new.key, |it| it.added += 1),
                (_, Some(old), Some(new)) if !is_same(&old, &new) => {
                    difference.count(old.key, |it| it.changed += 1);
                }
                _ => {}
            }
            in_source += usize::from(order != Ordering::Greater);
            in_target += usize::from(order != Ordering::Less);
        }
    }

    fn count(&mut self, key: &[u8], add: impl Fn(&mut Changes)) {
        add(&mut self.total);
        let prefix = prefix_of(key);
        if let Some(changes) = self.by_prefix.get_mut(prefix) {
            add(changes);
        } else if self.by_prefix.len() < MAX_PREFIXES {
            add(self.by_prefix.entry(prefix.to_vec()).or_default());
        }
    }
}

/// A damaged value counts as different.
fn is_same(old: &KvRef<'_>, new: &KvRef<'_>) -> bool {
    old.lease == new.lease
        && old.value.len() == new.value.len()
        && matches!((old.read_value(), new.read_value()), (Ok(old), Ok(new)) if old == new)
}

/// Up to two folders of a key. A key in no folder is its own prefix.
fn prefix_of(key: &[u8]) -> &[u8] {
    let key = &key[..key.len().min(MAX_PREFIX_BYTES)];
    let slashes = (1..key.len()).filter(|at| key[*at] == b'/');
    slashes.take(2).last().map_or(key, |at| &key[..=at])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_has_at_most_two_folders() {
        for (key, prefix) in [
            ("/registry/pods/default/web", "/registry/pods/"),
            ("/registry/health", "/registry/"),
            ("jobs/7", "jobs/"),
            ("compact_rev_key", "compact_rev_key"),
        ] {
            assert_eq!(prefix_of(key.as_bytes()), prefix.as_bytes());
        }
    }
}
