//! Gives Kubernetes' API servers their key `compact_rev_key` back.
//!
//! An API server claims a compaction by a transaction: put the key if it has the version that I
//! know, else read it. One that has seen the key crashes if that read finds nothing, as it does
//! after any rollback, restore or recovery to a moment before the cluster's first compaction. Such
//! a command cannot always tell whether the key existed later, but the claim does.

use bytes::Bytes;
use state::{Compare, CompareResult, CompareTarget, KeyRange, Op, OpReply, Put, RangeQuery, Txn};

const KEY: Bytes = Bytes::from_static(b"compact_rev_key");

/// If `txn` is the claim of an API server that has seen the key, has it create a missing key before
/// it reads it. Then returns true, and the reply must go through [`hide_creation`].
pub(super) fn add_creation(txn: &mut Txn) -> bool {
    if !is_later_claim(txn) {
        return false;
    }

    // To an API server, 0 says that nothing was compacted.
    let success = vec![Op::Put(put(Bytes::from_static(b"0")))];
    let creation = Txn { compare: vec![has_version(0)], success, failure: Vec::new() };
    txn.failure.insert(0, Op::Txn(creation));
    true
}

/// Leaves only the replies to the client's own operations.
pub(super) fn hide_creation(reply: &mut OpReply) {
    if let OpReply::Txn(txn) = reply
        && !txn.succeeded
    {
        txn.responses.remove(0);
    }
}

fn is_later_claim(txn: &Txn) -> bool {
    let ([compare], [Op::Put(write)], [Op::Range(read)]) =
        (&txn.compare[..], &txn.success[..], &txn.failure[..])
    else {
        return false;
    };
    matches!(compare.target, CompareTarget::Version(known @ 1..) if *compare == has_version(known))
        && *write == put(write.value.clone())
        && str::from_utf8(&write.value).is_ok_and(|revision| revision.parse::<i64>().is_ok())
        && *read == RangeQuery { range: KeyRange::point(KEY), ..RangeQuery::default() }
}

const fn has_version(version: i64) -> Compare {
    let target = CompareTarget::Version(version);
    Compare { range: KeyRange::point(KEY), result: CompareResult::Equal, target }
}

fn put(value: Bytes) -> Put {
    Put { key: KEY, value, ..Put::default() }
}
