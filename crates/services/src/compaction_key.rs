//! Gives Kubernetes' API servers their key `compact_rev_key` back.
//!
//! They agree on who compacts by a transaction: put the key if it has the version that I know, else
//! read it. One that has seen the key crashes if that read finds nothing, as it does after any
//! rollback, restore or recovery to a moment before the cluster's first compaction. The state that
//! such a command installs cannot tell whether the key existed later, but the transaction does.

use bytes::Bytes;
use state::{Compare, CompareResult, CompareTarget, KeyRange, Op, Put, Txn};

const KEY: Bytes = Bytes::from_static(b"compact_rev_key");
/// To an API server, this says that nothing was compacted.
const VALUE: Bytes = Bytes::from_static(b"0");

/// True for the transaction of an API server that has seen the key.
pub(super) fn is_expected_by(txn: &Txn) -> bool {
    let ([compare], [Op::Put(put)], [Op::Range(read)]) =
        (&txn.compare[..], &txn.success[..], &txn.failure[..])
    else {
        return false;
    };
    matches!(compare.target, CompareTarget::Version(1..))
        && compare.result == CompareResult::Equal
        && put.key == KEY
        && [&compare.range, &read.range].iter().all(|range| range.is_point() && range.key == KEY)
}

/// Creates the key if it is missing.
pub(super) fn creation() -> Txn {
    let is_missing = Compare {
        range: KeyRange::point(KEY),
        result: CompareResult::Equal,
        target: CompareTarget::Version(0),
    };
    let put = Put { key: KEY, value: VALUE, ..Put::default() };
    Txn { compare: vec![is_missing], success: vec![Op::Put(put)], failure: Vec::new() }
}
