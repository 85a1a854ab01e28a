//! Leases: their granted time to live and the keys attached to them. The engine has a
//! clock and revokes them when they expire.
//!
//! A key is attached to the lease of its newest version. So a checkpoint does not store the
//! attachments; they are restored from the keys.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;

use crate::ids::LeaseId;
use crate::outcome::Refusal;

/// The greatest time to live in seconds, as in etcd.
pub const MAX_LEASE_TTL: i64 = 9_000_000_000;

/// The memory of a lease, with the deadline that the engine keeps for it.
const LEASE_BYTES: u64 = 160;
/// The memory of a lease's set of keys, which is at least one node of a B-tree.
const SET_BYTES: u64 = 256;
/// The memory of a key in such a set, besides its bytes. It is more than the tombstone takes that
/// replaces the key when the lease ends, so an expiry, which cannot be refused, needs no further
/// memory.
const ATTACHED_BYTES: u64 = 48;

/// A lease and its keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lease {
    /// Its id.
    pub id: LeaseId,
    /// The granted time to live, in seconds.
    pub ttl: i64,
    /// The keys attached to it, sorted.
    pub keys: Vec<Bytes>,
}

/// All leases and the keys attached to them.
#[derive(Debug, Default)]
pub struct Leases {
    ttls: BTreeMap<LeaseId, i64>,
    /// The keys of each lease that has any. A lease may be missing in `ttls`, see
    /// [`Leases::restore_key`]. The keys are copies, since a slice would keep the memory of a whole
    /// batch.
    attached: BTreeMap<LeaseId, BTreeSet<Box<[u8]>>>,
    /// The memory of the keys in `attached`.
    attached_bytes: u64,
}

const fn memory_of(key: &[u8]) -> u64 {
    key.len() as u64 + ATTACHED_BYTES
}

impl Leases {
    /// Adds a lease. The server has already raised the time to live to the minimum: that depends on
    /// its settings, and the state must not.
    pub(crate) fn grant(&mut self, id: LeaseId, ttl: i64) -> Result<(), Refusal> {
        if id == LeaseId::NONE {
            return Err(Refusal::LeaseNotFound);
        }
        if ttl > MAX_LEASE_TTL {
            return Err(Refusal::LeaseTtlTooLarge);
        }
        if self.exists(id) {
            return Err(Refusal::LeaseExists);
        }
        self.ttls.insert(id, ttl);
        Ok(())
    }

    /// Removes a lease. Returns its keys, which the caller deletes.
    pub(crate) fn revoke(&mut self, id: LeaseId) -> Result<BTreeSet<Box<[u8]>>, Refusal> {
        self.ttls.remove(&id).ok_or(Refusal::LeaseNotFound)?;
        let keys = self.attached.remove(&id).unwrap_or_default();
        self.attached_bytes -= keys.iter().map(|key| memory_of(key)).sum::<u64>();
        Ok(keys)
    }

    /// Moves a key from lease `old` to `new`.
    pub(crate) fn attach(&mut self, key: &[u8], old: LeaseId, new: LeaseId) {
        if old == new {
            return;
        }

        // The key leaves the old lease also if it gets no new one. Otherwise the end of the old
        // lease would delete it.
        if new != LeaseId::NONE || !basics::planted("lease-not-detached") {
            self.detach(key, old);
        }
        if new != LeaseId::NONE {
            assert!(self.exists(new), "a key is attached to an existing lease");
            self.insert(key, new);
        }
    }

    fn insert(&mut self, key: &[u8], lease: LeaseId) {
        if self.attached.entry(lease).or_default().insert(key.into()) {
            self.attached_bytes += memory_of(key);
        }
    }

    /// Attaches a key while a store is loaded. The data of an etcd may refer to a lease that does
    /// not exist; the key then belongs to the next lease with that id. Returns whether the lease
    /// exists.
    pub(crate) fn restore_key(&mut self, key: &[u8], lease: LeaseId) -> bool {
        self.insert(key, lease);
        self.exists(lease)
    }

    /// Detaches a key from a lease.
    pub(crate) fn detach(&mut self, key: &[u8], old: LeaseId) {
        if let Some(keys) = self.attached.get_mut(&old) {
            if keys.remove(key) {
                self.attached_bytes -= memory_of(key);
            }
            if keys.is_empty() {
                self.attached.remove(&old);
            }
        }
    }

    pub(crate) fn exists(&self, id: LeaseId) -> bool {
        self.ttls.contains_key(&id)
    }

    /// True if no key is attached to a lease.
    pub(crate) fn none_attached(&self) -> bool {
        self.attached.is_empty()
    }

    /// The number of leases.
    #[must_use]
    pub fn count(&self) -> usize {
        self.ttls.len()
    }

    /// The memory of the leases and of their copies of keys.
    pub(crate) fn memory(&self) -> u64 {
        let leases = self.ttls.len() as u64 * LEASE_BYTES;
        leases + self.attached.len() as u64 * SET_BYTES + self.attached_bytes
    }

    /// A lease and its keys.
    #[must_use]
    pub fn get(&self, id: LeaseId) -> Option<Lease> {
        let ttl = *self.ttls.get(&id)?;
        let keys = self.keys(id).map(Bytes::copy_from_slice).collect();
        Some(Lease { id, ttl, keys })
    }

    /// The keys of a lease, sorted; none if it does not exist.
    pub fn keys(&self, id: LeaseId) -> impl Iterator<Item = &[u8]> {
        self.attached.get(&id).into_iter().flatten().map(|key| &**key)
    }

    /// The number of keys of a lease. Unlike counting [`Leases::keys`], it visits none.
    #[must_use]
    pub fn key_count(&self, id: LeaseId) -> usize {
        self.attached.get(&id).map_or(0, BTreeSet::len)
    }

    /// The granted time to live of a lease, in seconds.
    #[must_use]
    pub fn ttl(&self, id: LeaseId) -> Option<i64> {
        self.ttls.get(&id).copied()
    }

    /// The leases with an id above `after` that have keys.
    pub(crate) fn attached_after(
        &self,
        after: Option<LeaseId>,
    ) -> impl Iterator<Item = (LeaseId, &BTreeSet<Box<[u8]>>)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.attached.range((from, Bound::Unbounded)).map(|(id, keys)| (*id, keys))
    }

    /// All leases and their time to live, sorted by id.
    pub fn iter(&self) -> impl Iterator<Item = (LeaseId, i64)> + '_ {
        self.ttls.iter().map(|(id, ttl)| (*id, *ttl))
    }
}
