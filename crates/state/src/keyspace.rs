//! Keys and leases, which change together.

use crate::command::{DeleteRange, Put};
use crate::ids::{LeaseId, ModRevision, Revision};
use crate::lease::Leases;
use crate::mvcc::Mvcc;
use crate::outcome::{KeyValue, Refusal};

/// All versions of all keys, and the leases.
#[derive(Default)]
pub(crate) struct Keyspace {
    pub(crate) mvcc: Mvcc,
    pub(crate) leases: Leases,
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

    /// Checks that the value that a put keeps can be read. The put itself must not fail, because a transaction may have
    /// changed other keys by then.
    pub(crate) fn check_kept_value(&self, put: &Put) -> Result<(), Refusal> {
        if !put.ignore_value {
            return Ok(());
        }
        match self.mvcc.get(&put.key) {
            Some(old) if old.value.try_read().is_err() => Err(Refusal::Unreadable(old.at())),
            _ => Ok(()),
        }
    }

    /// Writes a key after [`Keyspace::check_put`]. Returns the previous version if requested.
    pub(crate) fn put(&mut self, put: &Put) -> Option<KeyValue> {
        let keeps = put.ignore_value || put.ignore_lease;
        let attaches = put.lease != LeaseId::NONE || !self.leases.none_attached();
        if !keeps && !put.prev_kv && !attaches {
            self.mvcc.put(&put.key, &put.value, LeaseId::NONE);
            return None;
        }
        let old = self.mvcc.get(&put.key);
        let old_lease = old.as_ref().map_or(LeaseId::NONE, |old| old.lease);
        let lease = if put.ignore_lease { old_lease } else { put.lease };
        let owned = (put.prev_kv || put.ignore_value).then(|| old.map(|old| old.to_owned()));
        let owned = owned.flatten();
        let kept = owned.as_ref().filter(|_| put.ignore_value).map(|old| &old.value);
        self.mvcc.put(&put.key, kept.unwrap_or(&put.value), lease);
        self.leases.attach(&put.key, old_lease, lease);
        owned.filter(|_| put.prev_kv)
    }

    /// Deletes the keys of a range. Returns their number, and the deleted versions if requested.
    pub(crate) fn delete_range(&mut self, delete: &DeleteRange) -> (i64, Vec<KeyValue>) {
        let deleted = self.mvcc.delete_range(&delete.range);
        if !self.leases.none_attached() {
            for at in &deleted {
                if let Some(old) = self.mvcc.record(*at) {
                    self.leases.detach(old.key, old.lease);
                }
            }
        }
        let old = deleted.iter().filter(|_| delete.prev_kv);
        let old = old.filter_map(|at| self.mvcc.record(*at).map(|old| old.to_owned()));
        (deleted.len() as i64, old.collect())
    }

    /// Revokes a lease and deletes its keys in their order.
    pub(crate) fn revoke(&mut self, id: LeaseId) -> Result<(), Refusal> {
        for key in self.leases.revoke(id)? {
            let deleted = self.mvcc.delete(&key);
            assert!(deleted, "a key attached to a lease exists");
        }
        Ok(())
    }

    /// The revision that a read sees: that of the current command as soon as it has changed a key.
    pub(crate) fn visible_revision(&self) -> Revision {
        self.mvcc.visible_revision()
    }

    /// Attaches keys to leases after a store was loaded. `leased` has the revisions of all versions with a lease; only the
    /// newest version of a key counts. Returns the number of keys whose lease does not exist.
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
