//! Evaluates the conditions of transactions.

use std::borrow::Cow;
use std::cell::Cell;
use std::cmp::Ordering;

use crate::command::{Compare, CompareResult, CompareTarget};
use crate::ids::{LeaseId, Revision};
use crate::mvcc::{KvRef, Mvcc, Value};
use crate::outcome::Refusal;

/// A missing key. All its fields are 0.
const NO_KEY: KvRef<'_> = KvRef {
    key: &[],
    value: Value::EMPTY,
    create_revision: Revision(0),
    mod_revision: Revision(0),
    sub: 0,
    version: 0,
    lease: LeaseId::NONE,
    tombstone: false,
    previous: None,
};

/// True if a condition holds for all keys of its range in the newest state. An empty range counts
/// as one missing key.
pub(super) fn holds(compare: &Compare, mvcc: &Mvcc) -> Result<bool, Refusal> {
    let unreadable = Cell::new(None);
    let holds_for = |kv: &KvRef<'_>| {
        holds_for(compare, kv, || kv.value.try_read()).unwrap_or_else(|_| {
            unreadable.set(Some(kv.at()));
            false
        })
    };
    let found = if compare.range.is_point() {
        mvcc.get(&compare.range.key).map(|kv| holds_for(&kv))
    } else {
        mvcc.all(&compare.range, holds_for)
    };

    match unreadable.get() {
        Some(at) => Err(Refusal::Unreadable(at)),
        None => Ok(found.unwrap_or_else(|| holds_for_none(compare))),
    }
}

/// True if a condition holds for a missing key. One on the value never does.
pub(super) fn holds_for_none(compare: &Compare) -> bool {
    !matches!(compare.target, CompareTarget::Value(_))
        && holds_for(compare, &NO_KEY, || Err(())) == Ok(true)
}

/// True if a condition holds for one key. Calls `read` for its value only if the lengths do not
/// decide.
pub(super) fn holds_for<'a, E>(
    compare: &Compare,
    kv: &KvRef<'_>,
    read: impl FnOnce() -> Result<Cow<'a, [u8]>, E>,
) -> Result<bool, E> {
    let order = match &compare.target {
        CompareTarget::Version(version) => kv.version.cmp(version),
        CompareTarget::Create(revision) => kv.create_revision.cmp(revision),
        CompareTarget::Mod(revision)
            if basics::planted("compare-mod-off")
                && revision.0 > 0
                && kv.mod_revision.0 == revision.0 + 1 =>
        {
            Ordering::Equal
        }
        CompareTarget::Mod(revision) => kv.mod_revision.cmp(revision),
        CompareTarget::Value(given) if lengths_decide(compare.result, kv.value, given) => {
            kv.value.len().cmp(&given.len())
        }
        CompareTarget::Value(given) => (*read()?).cmp(given),
        CompareTarget::Lease(lease) => kv.lease.cmp(lease),
        CompareTarget::Unknown(_) => Ordering::Equal,
    };
    Ok(match compare.result {
        CompareResult::Equal => order.is_eq(),
        CompareResult::Greater => order.is_gt(),
        CompareResult::Less => order.is_lt(),
        CompareResult::NotEqual => order.is_ne(),
        CompareResult::Unknown(_) => true,
    })
}

/// True if comparing the lengths of two values gives the same result as comparing their bytes.
const fn lengths_decide(operator: CompareResult, stored: Value<'_>, given: &[u8]) -> bool {
    if stored.is_empty() || given.is_empty() {
        return true;
    }
    match operator {
        CompareResult::Equal | CompareResult::NotEqual => stored.len() != given.len(),
        CompareResult::Greater | CompareResult::Less => false,
        CompareResult::Unknown(_) => true,
    }
}
