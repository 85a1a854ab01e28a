//! Transactions.
//!
//! All conditions, also those of nested transactions, are evaluated on the state before the
//! transaction. Then the operations of the chosen branches are checked, and only after that they
//! run. So they cannot fail, and a transaction takes effect as a whole or not at all.

mod compare;
mod read_only;
mod sweep;

pub use read_only::ReadOnlyTxn;
use sweep::Conditions;

use crate::command::{DeleteRange, Op, Put, Txn};
use crate::ids::{LeaseId, Revision};
use crate::keyspace::{Deleted, Keyspace};
use crate::outcome::{OpReply, Refusal, TxnReply};
use crate::range::KeyRange;

/// The branch that was chosen for a transaction and for each nested one.
struct Plan<'a> {
    succeeded: bool,
    ops: &'a [Op],
    /// The plan of each [`Op::Txn`] in `ops`.
    inner: Vec<Plan<'a>>,
}

impl<'a> Plan<'a> {
    /// Evaluates the conditions. Fails if one needs a value that cannot be read.
    fn new(conditions: &Conditions<'_>, txn: &'a Txn) -> Result<Self, Refusal> {
        let mut results = txn.compare.iter().map(|compare| conditions.holds(compare));
        let succeeded = results.find(|holds| *holds != Ok(true)).unwrap_or(Ok(true))?;

        let ops = if succeeded { &txn.success } else { &txn.failure };
        let ops = if basics::planted("txn-else-lost") && !succeeded { &[] } else { &ops[..] };
        let inner = ops
            .iter()
            .filter_map(|op| match op {
                Op::Txn(txn) => Some(Plan::new(conditions, txn)),
                _ => None,
            })
            .collect::<Result<_, _>>()?;
        Ok(Self { succeeded, ops, inner })
    }

    /// Runs the operations.
    fn run(&self, keyspace: &mut Keyspace) -> TxnReply {
        let mut reply =
            TxnReply { succeeded: self.succeeded, responses: Vec::with_capacity(self.ops.len()) };
        let mut inner = self.inner.iter();
        for op in self.ops {
            if basics::planted("apply-copies-range")
                && let Op::Range(query) = op
            {
                drop(keyspace.mvcc.get(&query.range.key).map(|kv| kv.value.try_read()));
            }
            let response = match op {
                Op::Range(query) => OpReply::Range(keyspace.range(query)),
                Op::Put(put) => OpReply::Put { prev_kv: keyspace.put(put) },
                Op::DeleteRange(delete) => {
                    let Deleted { count, prev_kvs } = keyspace.delete_range(delete);
                    OpReply::DeleteRange { deleted: count, prev_kvs }
                }
                Op::Txn(_) => {
                    OpReply::Txn(inner.next().map(|p| p.run(keyspace)).unwrap_or_default())
                }
            };

            // As in etcd, the response of a nested transaction has no revision.
            let is_txn = matches!(op, Op::Txn(_));
            let revision = if is_txn { Revision(0) } else { keyspace.visible_revision() };
            reply.responses.push((revision, response));
        }
        reply
    }
}

/// Checks that all operations of a plan can run.
struct Check<'a> {
    keyspace: &'a Keyspace,
    /// The ranges that the operations so far delete.
    deleted: Vec<&'a KeyRange>,
}

impl<'a> Check<'a> {
    fn plan(&mut self, plan: &Plan<'a>) -> Result<(), Refusal> {
        let mut inner = plan.inner.iter();
        plan.ops.iter().try_for_each(|op| match op {
            Op::Range(query) => self.keyspace.mvcc.check_revision(query.revision),
            Op::Put(put) => self.put(put),
            Op::DeleteRange(DeleteRange { range, .. }) => {
                self.deleted.push(range);
                Ok(())
            }
            Op::Txn(_) => inner.next().map_or(Ok(()), |plan| self.plan(plan)),
        })
    }

    fn put(&self, put: &Put) -> Result<(), Refusal> {
        if put.lease != LeaseId::NONE && !self.keyspace.leases.exists(put.lease) {
            return Err(Refusal::LeaseNotFound);
        }
        if !put.ignore_value && !put.ignore_lease {
            return Ok(());
        }

        // A key that the transaction has deleted before has no value or lease to keep. (etcd
        // panics.)
        let gone = self.deleted.iter().any(|range| range.contains(&put.key));
        if gone || self.keyspace.mvcc.get(&put.key).is_none() {
            return Err(Refusal::KeyNotFound);
        }
        self.keyspace.check_kept_value(put)
    }
}

/// Runs a transaction that is part of the journal.
pub(crate) fn run(keyspace: &mut Keyspace, txn: &Txn) -> Result<TxnReply, Refusal> {
    let plan = Plan::new(&Conditions::of(txn, &keyspace.mvcc), txn)?;
    Check { keyspace, deleted: Vec::new() }.plan(&plan)?;
    Ok(plan.run(keyspace))
}
