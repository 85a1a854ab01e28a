//! Evaluates all conditions on ranges of one transaction in a single pass over the keys.
//!
//! Apply cannot pause, and every later write waits for it. One by one, a hundred conditions on a
//! large range would read its values a hundred times, on every member and again in every replay.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::BTreeMap;

use super::compare::{self, holds_for, holds_for_none};
use crate::command::{Compare, Op, Txn};
use crate::mvcc::{KvRef, Mvcc};
use crate::outcome::Refusal;
use crate::range::KeyRange;

/// The conditions of a transaction and of its nested ones, on the state before it.
pub(super) struct Conditions<'a> {
    mvcc: &'a Mvcc,
    /// The results of the pass, by the address of the condition. It is only looked up, so addresses
    /// decide nothing.
    swept: BTreeMap<*const Compare, Result<bool, Refusal>>,
}

struct Evaluation<'a> {
    compare: &'a Compare,
    /// The result for the last key; `None` before the first.
    result: Option<Result<bool, Refusal>>,
}

impl<'a> Conditions<'a> {
    pub(super) fn of(txn: &Txn, mvcc: &'a Mvcc) -> Self {
        let mut evaluations = Vec::new();
        add_range_conditions(txn, &mut evaluations);

        // A single condition is evaluated only if the transaction gets to it.
        if evaluations.len() < 2 {
            return Self { mvcc, swept: BTreeMap::new() };
        }

        sweep(&mut evaluations, mvcc);
        let result = |Evaluation { compare, result }| {
            (std::ptr::from_ref(compare), result.unwrap_or_else(|| Ok(holds_for_none(compare))))
        };
        Self { mvcc, swept: evaluations.into_iter().map(result).collect() }
    }

    /// True if one of the conditions holds. Fails if it needs a value that cannot be read.
    pub(super) fn holds(&self, compare: &Compare) -> Result<bool, Refusal> {
        match self.swept.get(&std::ptr::from_ref(compare)) {
            Some(result) => *result,
            None => compare::holds(compare, self.mvcc),
        }
    }
}

fn add_range_conditions<'a>(txn: &'a Txn, evaluations: &mut Vec<Evaluation<'a>>) {
    let on_ranges = txn.compare.iter().filter(|compare| !compare.range.is_point());
    evaluations.extend(on_ranges.map(|compare| Evaluation { compare, result: None }));

    for op in txn.success.iter().chain(&txn.failure) {
        if let Op::Txn(nested) = op {
            add_range_conditions(nested, evaluations);
        }
    }
}

/// Shows each key to the conditions whose range has it, until they fail.
fn sweep(evaluations: &mut [Evaluation<'_>], mvcc: &Mvcc) {
    evaluations.sort_by_key(|evaluation| &evaluation.compare.range.key);
    let ranges = evaluations.iter().map(|evaluation| evaluation.compare.range.clone());
    let ranges = KeyRange::union(ranges.collect());

    let mut upcoming = evaluations.iter_mut().peekable();
    let mut holding = Vec::new();
    for range in ranges {
        mvcc.all(&range, |kv| {
            while let Some(begun) = upcoming.next_if(|next| *next.compare.range.key <= *kv.key) {
                holding.push(begun);
            }
            keep_holding(&mut holding, kv);

            let more_begin = |next: &&mut Evaluation<'_>| {
                range.is_open() || next.compare.range.key < range.range_end
            };
            !holding.is_empty() || upcoming.peek().is_some_and(more_begin)
        });
    }
}

/// Drops the conditions that end before this key or fail for it. Reads its value at most once.
fn keep_holding(holding: &mut Vec<&mut Evaluation<'_>>, kv: &KvRef<'_>) {
    let value = OnceCell::new();
    let read = || match value.get_or_init(|| kv.value.try_read()) {
        Ok(value) => Ok(Cow::Borrowed(&**value)),
        Err(_) => Err(Refusal::Unreadable(kv.at())),
    };

    holding.retain_mut(|evaluation| {
        if !evaluation.compare.range.contains(kv.key) {
            return false;
        }
        let result = evaluation.result.insert(holds_for(evaluation.compare, kv, read));
        *result == Ok(true)
    });
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::command::{CompareResult, CompareTarget};
    use crate::ids::LeaseId;

    fn bytes(length: std::ops::Range<usize>) -> impl Strategy<Value = Bytes> {
        vec(0u8..4, length).prop_map(Bytes::from)
    }

    fn condition() -> impl Strategy<Value = Compare> {
        use CompareResult::{Equal, Greater, Less, NotEqual};
        let result = prop::sample::select(vec![Equal, Greater, Less, NotEqual]);
        let target = prop_oneof![
            (0i64..4).prop_map(CompareTarget::Version),
            bytes(0..2).prop_map(CompareTarget::Value),
        ];
        (bytes(1..3), bytes(0..3), result, target).prop_map(|(key, range_end, result, target)| {
            Compare { range: KeyRange { key, range_end }, result, target }
        })
    }

    proptest! {
        #[test]
        fn one_pass_gives_the_results_of_one_for_each_condition(
            puts in vec((bytes(1..3), bytes(0..2)), 0..12),
            compare in vec(condition(), 0..12),
        ) {
            let mut mvcc = Mvcc::new();
            for (key, value) in puts {
                mvcc.put(&key, &value, LeaseId::NONE);
                mvcc.commit();
            }

            let txn = Txn { compare, ..Txn::default() };
            let conditions = Conditions::of(&txn, &mvcc);
            for compare in &txn.compare {
                let alone = compare::holds(compare, &mvcc);
                prop_assert_eq!(conditions.holds(compare), alone, "{:?}", compare);
            }
        }
    }
}
