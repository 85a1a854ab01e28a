//! Checks permissions on keys. A check looks only at the request, before any key is read: at both
//! branches of a transaction, nested ones included, at its conditions, and at the keys of a lease.

use super::range_permissions::RangePermissions;
use crate::command::{DeleteRange, Op, Put, Txn};
use crate::lease::Leases;
use crate::outcome::Refusal;
use crate::range::KeyRange;

/// The access of one sender.
pub(super) enum Access<'a> {
    /// Everything: authentication is disabled, or the sender is the server or has the root role.
    All,
    /// The permissions of a user's roles.
    Ranges(&'a RangePermissions),
    /// Nothing, for this reason. As in etcd, an empty transaction is permitted nevertheless.
    None(Refusal),
}

impl Access<'_> {
    fn check(&self, permits: impl FnOnce(&RangePermissions) -> bool) -> Result<(), Refusal> {
        match self {
            Self::All => Ok(()),
            Self::Ranges(permissions) if permits(permissions) => Ok(()),
            Self::Ranges(_) => Err(Refusal::PermissionDenied),
            Self::None(reason) => Err(*reason),
        }
    }

    pub(super) fn read(&self, range: &KeyRange) -> Result<(), Refusal> {
        self.check(|permissions| permissions.may_read(&range.key, &range.range_end))
    }

    pub(super) fn read_key(&self, key: &[u8]) -> Result<(), Refusal> {
        self.check(|permissions| permissions.may_read(key, &[]))
    }

    pub(super) fn write_key(&self, key: &[u8]) -> Result<(), Refusal> {
        self.check(|permissions| permissions.may_write(key, &[]))
    }

    /// Attaching a key to a lease requires write permission for all keys of the lease, because they
    /// are deleted together.
    pub(super) fn put(&self, put: &Put, leases: &Leases) -> Result<(), Refusal> {
        self.write_key(&put.key)?;
        if !matches!(self, Self::All) {
            leases.keys(put.lease).try_for_each(|key| self.write_key(key))?;
        }
        if put.prev_kv { self.read_key(&put.key) } else { Ok(()) }
    }

    pub(super) fn delete_range(&self, delete: &DeleteRange) -> Result<(), Refusal> {
        let KeyRange { key, range_end } = &delete.range;
        self.check(|permissions| permissions.may_write(key, range_end))?;
        if delete.prev_kv { self.read(&delete.range) } else { Ok(()) }
    }

    pub(super) fn txn(&self, txn: &Txn, leases: &Leases) -> Result<(), Refusal> {
        if matches!(self, Self::All) {
            return Ok(());
        }
        txn.compare.iter().try_for_each(|compare| self.read(&compare.range))?;
        txn.success.iter().chain(&txn.failure).try_for_each(|op| match op {
            Op::Range(query) => self.read(&query.range),
            Op::Put(put) => self.put(put, leases),
            Op::DeleteRange(delete) => self.delete_range(delete),
            Op::Txn(txn) => self.txn(txn, leases),
        })
    }
}
