//! The requests of etcd's KV service that change keys, and their parts.

use bytes::Bytes;

use crate::ids::{LeaseId, Revision};
use crate::range::{KeyRange, RangeQuery};

/// How deeply transactions may be nested. A deeper request is rejected before it enters the
/// journal, so a deeper entry is damaged.
pub const MAX_TXN_DEPTH: usize = 256;

/// etcd's `PutRequest`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Put {
    /// Never empty.
    pub key: Bytes,
    /// May be empty.
    pub value: Bytes,
    /// The lease to attach the key to. [`LeaseId::NONE`] detaches it.
    pub lease: LeaseId,
    /// Return the previous version.
    pub prev_kv: bool,
    /// Keep the current value; the key must exist.
    pub ignore_value: bool,
    /// Keep the current lease; the key must exist.
    pub ignore_lease: bool,
}

/// etcd's `DeleteRangeRequest`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeleteRange {
    /// The keys to delete.
    pub range: KeyRange,
    /// Return the deleted versions.
    pub prev_kv: bool,
}

/// etcd's `TxnRequest`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Txn {
    /// The conditions.
    pub compare: Vec<Compare>,
    /// The operations to run if all conditions hold.
    pub success: Vec<Op>,
    /// The operations to run otherwise.
    pub failure: Vec<Op>,
}

/// An operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Read keys.
    Range(RangeQuery),
    /// Write a key.
    Put(Put),
    /// Delete keys.
    DeleteRange(DeleteRange),
    /// A nested transaction.
    Txn(Txn),
}

/// A condition of a transaction. If it names a range, each key of the range must satisfy it; an
/// empty range counts as one missing key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compare {
    /// The keys.
    pub range: KeyRange,
    /// The operator.
    pub result: CompareResult,
    /// The field to compare, and the value to compare it with.
    pub target: CompareTarget,
}

/// The operator of a condition: `stored <operator> given`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompareResult {
    /// `=`
    Equal,
    /// `>`
    Greater,
    /// `<`
    Less,
    /// `!=`
    NotEqual,
    /// A number that is not defined. As in etcd, the condition always holds.
    Unknown(i32),
}

/// The field that a condition compares, and the given value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CompareTarget {
    /// The version.
    Version(i64),
    /// The create revision.
    Create(Revision),
    /// The mod revision.
    Mod(Revision),
    /// The value. A condition on the value of a missing key never holds.
    Value(Bytes),
    /// The lease.
    Lease(LeaseId),
    /// A number that is not defined.
    Unknown(i32),
}
