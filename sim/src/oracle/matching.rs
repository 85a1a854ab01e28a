//! Bipartite matching of unclaimed revisions to calls of unknown outcome.

use std::collections::{BTreeMap, BTreeSet};

/// Returns a maximum matching: for each index one of its candidates, none used twice.
pub(super) fn assign(candidates: &[Vec<usize>]) -> Vec<Option<usize>> {
    let mut holder = BTreeMap::new();
    for index in 0..candidates.len() {
        augment(index, candidates, &mut holder, &mut BTreeSet::new());
    }
    let mut given = vec![None; candidates.len()];
    for (candidate, index) in holder {
        given[index] = Some(candidate);
    }
    given
}

/// Searches for an augmenting path from `index`.
fn augment(
    index: usize,
    candidates: &[Vec<usize>],
    holder: &mut BTreeMap<usize, usize>,
    tried: &mut BTreeSet<usize>,
) -> bool {
    for candidate in &candidates[index] {
        if !tried.insert(*candidate) {
            continue;
        }
        let free = match holder.get(candidate) {
            None => true,
            Some(other) => augment(*other, candidates, holder, tried),
        };
        if free {
            holder.insert(*candidate, index);
            return true;
        }
    }
    false
}
