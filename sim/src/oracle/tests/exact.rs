//! An exhaustive linearizability search for small histories (Wing and Gong, with memoization). It
//! shares no logic with the oracle.

use std::collections::BTreeSet;

use super::store::Store;
use crate::oracle::history::{Call, Event, GroundTruth, History};

/// Returns true if some order of the calls respects real time, reproduces every reply and ends in
/// the ground truth.
pub(super) fn is_linearizable(history: &History, truth: &GroundTruth) -> bool {
    assert!(history.calls.len() <= 64, "too many calls to search");
    let [log] = truth.logs.as_slice() else { panic!("one log") };
    let mut search = Search { calls: &history.calls, truth: &log.events, visited: BTreeSet::new() };
    search.from(0, &Store::new())
}

struct Search<'a> {
    calls: &'a [Call],
    truth: &'a [Event],
    /// The set of completed calls and the resulting revision, which determine the rest.
    visited: BTreeSet<(u64, i64)>,
}

impl Search<'_> {
    fn from(&mut self, done: u64, store: &Store) -> bool {
        if !self.truth.starts_with(&store.events) || !self.visited.insert((done, store.revision()))
        {
            return false;
        }
        let left = |index: &usize| done & (1 << *index) == 0;
        let answered: Vec<usize> = (0..self.calls.len())
            .filter(left)
            .filter(|index| self.calls[*index].outcome.is_some())
            .collect();
        if answered.is_empty() && store.events.len() == self.truth.len() {
            return true;
        }
        let first_end = answered.iter().filter_map(|index| self.calls[*index].end).min();
        for index in (0..self.calls.len()).filter(left) {
            let call = &self.calls[index];
            if first_end.is_some_and(|end| end < call.begin) {
                continue;
            }
            let mut next = store.clone();
            let outcome = next.apply(&call.op, 0);
            let matches = call.outcome.as_ref().is_none_or(|recorded| *recorded == outcome);
            if matches && self.from(done | (1 << index), &next) {
                return true;
            }
        }
        false
    }
}
