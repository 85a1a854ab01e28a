//! What the state machine does about a command whose outcome depends on a value that cannot be
//! read.
//!
//! Other members, or this one before a restart, have read that value and decided. Any outcome
//! chosen here could differ from theirs, so the state machine chooses none: it stops before the
//! command.

use std::fmt;

use bytes::Bytes;

use crate::command::{Command, CompareResult, CompareTarget, Op, Put, Txn};
use crate::ids::Slot;
use crate::mvcc::DamagedValue;

/// The command at which a state has stopped. The commands before it in the entry have been applied,
/// so the state is that of no slot: it can be read, but takes no further entry and cannot be
/// written as a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undecided {
    /// The slot of the entry.
    pub slot: Slot,
    /// The value that the command needs.
    pub value: DamagedValue,
}

impl fmt::Display for Undecided {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the entry at slot {} cannot be applied, because {}", self.slot, self.value)
    }
}

/// An operator's decision for all such commands. A state with one may differ from what clients have
/// seen, so it must not be served under the same revisions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assumption {
    /// The result of each comparison with a damaged value.
    pub comparisons_hold: bool,
    /// The keys that a put with `ignore_value` has given an empty value in place of a damaged one.
    pub emptied: Vec<Bytes>,
}

impl Assumption {
    /// Changes `command` so that it no longer needs the value of `key`.
    pub(crate) fn rewrite(&mut self, command: &mut Command, key: &[u8]) {
        match command {
            Command::Put(put) => self.rewrite_put(put, key),
            Command::Txn(txn) => self.rewrite_txn(txn, key),
            _ => unreachable!("no other command reads a value"),
        }
    }

    fn rewrite_put(&mut self, put: &mut Put, key: &[u8]) {
        if put.ignore_value && put.key == key {
            put.ignore_value = false;
            put.value = Bytes::new();
            self.emptied.push(put.key.clone());
        }
    }

    fn rewrite_txn(&mut self, txn: &mut Txn, key: &[u8]) {
        for compare in &mut txn.compare {
            if matches!(compare.target, CompareTarget::Value(_)) && compare.range.contains(key) {
                // No key has a negative version.
                compare.target = CompareTarget::Version(-1);
                compare.result = if self.comparisons_hold {
                    CompareResult::NotEqual
                } else {
                    CompareResult::Equal
                };
            }
        }
        for op in txn.success.iter_mut().chain(&mut txn.failure) {
            match op {
                Op::Put(put) => self.rewrite_put(put, key),
                Op::Txn(txn) => self.rewrite_txn(txn, key),
                Op::Range(_) | Op::DeleteRange(_) => {}
            }
        }
    }
}
