//! Keys and leases, which change together.
//!
//! A key is attached to the lease of its newest version and to no other. Every change of a key
//! passes through here, which keeps that true.

use crate::command::{DeleteRange, Put};
use crate::ids::{LeaseId, ModRevision, Revision};
use crate::lease::Leases;
use crate::mvcc::Mvcc;
use crate::outcome::Refusal;
use crate::range::RangeQuery;
use crate::selection::Selection;

/// All versions of all keys, and the leases.
#[derive(Default)]
pub(crate) struct Keyspace {
    pub(crate) mvcc: Mvcc,
    pub(crate) leases: Leases,
}

/// The effect of a delete.
pub(crate) struct Deleted {
    pub(crate) count: i64,
    /// The deleted versions, if they were requested and there are any.
    pub(crate) prev_kvs: Option<Selection>,
}

impl Keyspace {
    /// Checks that a put outside of a transaction can take effect.
    pub(crate) fn check_put(&self, put: &Put) -> Result<(), Refusal> {
        if put.lease != LeaseId::NONE && !self.leases.exists(put.lease) {
            return Err(Refusal::LeaseNotFound);
        }
        if (put.ignore_value || put.ignore_lease) && self.mvcc.get(&put.key).is_none() {
            return Err(Refusal::KeyNotFound);
        }
        self.check_kept_value(put)
    }

    /// Checks that the value that a put keeps can be read. The put itself must not fail, because a
    /// transaction may have changed other keys by then.
    pub(crate) fn check_kept_value(&self, put: &Put) -> Result<(), Refusal> {
        if !put.ignore_value {
            return Ok(());
        }
        match self.mvcc.get(&put.key) {
            Some(old) if old.value.try_read().is_err() => Err(Refusal::Unreadable(old.at())),
            _ => Ok(()),
        }
    }

    /// Writes a key after [`Keyspace::check_put`]. Returns the previous version if it was requested
    /// and exists.
    pub(crate) fn put(&mut self, put: &Put) -> Option<Selection> {
        // While no key has a lease, a plain put needs nothing from the old version, and saves the
        // lookup.
        let keeps = put.ignore_value || put.ignore_lease;
        let attaches = put.lease != LeaseId::NONE || !self.leases.none_attached();
        if !keeps && !put.prev_kv && !attaches {
            self.mvcc.put(&put.key, &put.value, LeaseId::NONE);
            return None;
        }

        let old = self.mvcc.get(&put.key);
        if put.prev_kv && basics::planted("apply-copies-value") {
            drop(old.map(|old| old.value.try_read()));
        }
        let returns_old = put.prev_kv && old.is_some();
        let old_lease = old.map_or(LeaseId::NONE, |old| old.lease);
        let lease = if put.ignore_lease { old_lease } else { put.lease };
        // The kept value is part of the next state, so this is no copy for a response.
        let kept = match old {
            Some(old) if put.ignore_value => Some(old.value.read().into_owned()),
            _ => None,
        };

        let first = self.mvcc.put(&put.key, kept.as_deref().unwrap_or(&put.value), lease);
        self.leases.attach(&put.key, old_lease, lease);
        if put.prev_kv && basics::planted("prev-kv-after") {
            let range = crate::range::KeyRange::point(put.key.clone());
            return Some(self.range(&RangeQuery { range, ..RangeQuery::default() }));
        }
        returns_old.then_some(Selection::Replaced { first, count: 1 })
    }

    /// Deletes the keys of a range.
    pub(crate) fn delete_range(&mut self, delete: &DeleteRange) -> Deleted {
        let first = self.mvcc.upcoming_change();
        let count =
            self.mvcc.delete_range(&delete.range, |old| self.leases.detach(old.key, old.lease));
        let returns_old = delete.prev_kv && count > 0;
        let prev_kvs = returns_old.then_some(Selection::Replaced { first, count });
        let count =
            if basics::planted("delete-counts-wrong") && count > 1 { count - 1 } else { count };
        Deleted { count: count.into(), prev_kvs }
    }

    /// Describes the result of a range inside a transaction, whose revision has been checked.
    /// Without a revision it sees the transaction's changes so far, and none of those that follow.
    pub(crate) fn range(&self, query: &RangeQuery) -> Selection {
        if query.revision.0 > 0 {
            return Selection::range(query.clone(), query.revision);
        }
        Selection::Range { query: Box::new(query.clone()), before: self.mvcc.upcoming_change() }
    }

    /// Revokes a lease and deletes its keys in their order.
    pub(crate) fn revoke(&mut self, id: LeaseId) -> Result<(), Refusal> {
        for key in self.leases.revoke(id)? {
            if basics::planted("lease-keys-stay") {
                break;
            }
            let deleted = self.mvcc.delete(&key);
            assert!(deleted, "a key attached to a lease exists");
        }
        Ok(())
    }

    /// The revision that a read sees: that of the current command as soon as it has changed a key.
    pub(crate) fn visible_revision(&self) -> Revision {
        self.mvcc.visible_revision()
    }

    /// Attaches keys to leases after a store was loaded. `leased` has the revisions of all versions
    /// with a lease; only the newest version of a key counts. Returns the number of keys whose
    /// lease does not exist.
    pub(crate) fn restore_leases(&mut self, leased: &[ModRevision]) -> u64 {
        let Self { mvcc, leases } = self;
        let mut without_lease = 0;
        for at in leased {
            let Some(kv) = mvcc.record(*at) else { continue };
            if mvcc.get(kv.key).is_none_or(|newest| newest.at() != *at) {
                continue;
            }
            without_lease += u64::from(!leases.restore_key(kv.key, kv.lease));
        }
        without_lease
    }
}
