//! Validates requests before they enter the journal, without looking at the state. The checks have
//! etcd's order, so that a request with two faults gets the same error.

mod intervals;

use std::collections::BTreeSet;

use bytes::Bytes;
use intervals::Intervals;

use crate::command::{Command, DeleteRange, MAX_TXN_DEPTH, Op, Put, Txn};
use crate::ids::LeaseId;
use crate::outcome::Refusal;
use crate::range::RangeQuery;

/// Validates a command with [`Put::check`], [`DeleteRange::check`] or [`Txn::check`]. Other
/// commands have no arguments that are invalid by themselves.
///
/// # Errors
/// The first fault.
pub fn check(command: &Command, max_txn_ops: usize) -> Result<(), Refusal> {
    match command {
        Command::Put(put) => put.check(),
        Command::DeleteRange(delete) => delete.check(),
        Command::Txn(txn) => txn.check(max_txn_ops),
        Command::Authenticated(by) => check(&by.command, max_txn_ops),
        _ => Ok(()),
    }
}

impl RangeQuery {
    /// The key must not be empty. The server rejects unknown sort orders right after this check.
    ///
    /// # Errors
    /// [`Refusal::EmptyKey`].
    pub fn check(&self) -> Result<(), Refusal> {
        key_given(&self.range.key)
    }
}

impl Put {
    /// The key must not be empty, and a value or lease must not be given if it is to be ignored.
    ///
    /// # Errors
    /// [`Refusal::EmptyKey`], [`Refusal::ValueProvided`], [`Refusal::LeaseProvided`].
    pub fn check(&self) -> Result<(), Refusal> {
        key_given(&self.key)?;
        if self.ignore_value && !self.value.is_empty() {
            return Err(Refusal::ValueProvided);
        }
        if self.ignore_lease && self.lease != LeaseId::NONE {
            return Err(Refusal::LeaseProvided);
        }
        Ok(())
    }
}

impl DeleteRange {
    /// The key must not be empty.
    ///
    /// # Errors
    /// [`Refusal::EmptyKey`].
    pub fn check(&self) -> Result<(), Refusal> {
        key_given(&self.range.key)
    }
}

impl Txn {
    /// True if both branches contain only ranges. As in etcd, a nested transaction counts as a
    /// write.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        self.success.iter().chain(&self.failure).all(|op| matches!(op, Op::Range(_)))
    }

    /// Each list has at most `max_ops` items; in a nested transaction the limit is lower by the
    /// length of the outer one's longest list. Each operation must be valid, and no key may be
    /// written twice.
    ///
    /// # Errors
    /// The first fault. Faults of operations come before [`Refusal::DuplicateKey`].
    pub fn check(&self, max_ops: usize) -> Result<(), Refusal> {
        self.check_ops(max_ops, 1)?;
        Writes::collect(&self.success)?;
        Writes::collect(&self.failure)?;
        Ok(())
    }

    fn check_ops(&self, max_ops: usize, depth: usize) -> Result<(), Refusal> {
        let longest = self.compare.len().max(self.success.len()).max(self.failure.len());
        if longest > max_ops || depth > MAX_TXN_DEPTH {
            return Err(Refusal::TooManyOps);
        }
        self.compare.iter().try_for_each(|compare| key_given(&compare.range.key))?;
        self.success.iter().chain(&self.failure).try_for_each(|op| match op {
            Op::Range(query) => query.check(),
            Op::Put(put) => put.check(),
            Op::DeleteRange(delete) => delete.check(),
            Op::Txn(txn) => txn.check_ops(max_ops - longest, depth + 1),
        })
    }
}

fn key_given(key: &[u8]) -> Result<(), Refusal> {
    if key.is_empty() { Err(Refusal::EmptyKey) } else { Ok(()) }
}

/// The keys that a list of operations writes, nested transactions included.
#[derive(Default)]
struct Writes {
    puts: BTreeSet<Bytes>,
    deletes: Intervals,
}

impl Writes {
    /// Fails if a key is put twice, or is put and deleted. The two branches of a nested transaction
    /// may put the same key, and deletes may overlap.
    fn collect(ops: &[Op]) -> Result<Self, Refusal> {
        let mut writes = Self::default();
        for op in ops {
            if let Op::DeleteRange(delete) = op {
                writes.deletes.insert(&delete.range);
            }
        }
        for op in ops {
            if let Op::Txn(txn) = op {
                writes.add_txn(txn)?;
            }
        }
        for op in ops {
            if let Op::Put(put) = op {
                writes.put(put.key.clone())?;
            }
        }
        Ok(writes)
    }

    // As in etcd, the deletes of a nested transaction are checked against the puts of later ones,
    // not against those of earlier ones.
    fn add_txn(&mut self, txn: &Txn) -> Result<(), Refusal> {
        let success = Self::collect(&txn.success)?;
        let failure = Self::collect(&txn.failure)?;
        let only_failure = failure.puts.difference(&success.puts).cloned().collect::<Vec<_>>();
        for key in success.puts.into_iter().chain(only_failure) {
            self.put(key)?;
        }
        self.deletes.append(success.deletes);
        self.deletes.append(failure.deletes);
        Ok(())
    }

    fn put(&mut self, key: Bytes) -> Result<(), Refusal> {
        if self.deletes.contains(&key) || !self.puts.insert(key) {
            return Err(Refusal::DuplicateKey);
        }
        Ok(())
    }
}
