//! Ends the leases of the clients that hold locks, when a store gets another state.
//!
//! The holder of a lock or an election looks only at its lease. If the lock's key went back and the
//! lease did not, the holder's renewals would succeed while a second client gets the lock. And a
//! key that came back would hold the lock for a client that has long released it.
//!
//! A holder also takes itself for the only writer, and so keeps what it has read or written in
//! memory, as Vault does. So every holder loses its lease when writes are taken back, even if its
//! lock is older than those. Other leases stay, because their keys would go with them.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use state::{Checkpoint, Command, Identity, KvRef, LeaseId, Put, Revision, State, View};

use crate::difference::keys;

/// The longest wait for the holder of a lock: enough for the 60 s of a session in etcd's client.
pub(crate) const MAX_LOCK_WAIT: Duration = Duration::from_secs(21);

/// What a new state does to the writes that clients know.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    /// It has all of them, as far as is known.
    Continued,
    /// It lacks some.
    TakenBack,
}

/// The time within which the holder of a lease in `state` learns that this has ended. etcd's
/// clients renew a lease after a third of its time, and check twice a second.
pub(crate) fn time_to_notice(state: &Checkpoint, lease: LeaseId) -> Duration {
    let found = state.leases().binary_search_by_key(&lease, |it| it.0);
    let ttl = found.map_or(0, |index| state.leases()[index].1);
    Duration::from_secs(ttl.unsigned_abs().div_ceil(3) + 1)
}

/// The keys of all locks and elections.
pub(crate) fn locks(view: &View) -> impl Iterator<Item = KvRef<'_>> {
    keys(view).filter(is_lock)
}

/// True for the key of a lock or an election, which etcd's clients name after their lease.
pub(crate) fn is_lock(kv: &KvRef<'_>) -> bool {
    kv.lease != LeaseId::NONE && kv.key.ends_with(format!("/{:x}", kv.lease.0).as_bytes())
}

/// The lock keys in `one` that `other` lacks. A key that was made anew has another place in the
/// queue.
fn locks_only_in<'a>(one: &'a View, other: &'a View) -> impl Iterator<Item = KvRef<'a>> {
    let is_in_other = |kv: &KvRef<'_>| {
        other.get(kv.key).is_some_and(|it| it.create_revision == kv.create_revision)
    };
    locks(one).filter(move |kv| !is_in_other(kv))
}

/// Revokes those leases in `new`, which is a state of revision `since`, that must not go on with
/// it. `present` is the state that clients know, if that is left. Returns their number.
pub(crate) fn end(
    new: &mut State,
    present: Option<&Checkpoint>,
    since: Revision,
    change: Change,
) -> usize {
    if new.leases().count() == 0 {
        return 0;
    }
    let view = new.view();
    let has_no_key = |kv: &KvRef<'_>| new.leases().key_count(kv.lease) == 0;

    let mut ending = BTreeSet::new();
    if let Some(present) = present {
        let old = present.view();
        match change {
            Change::Continued => ending.extend(locks_only_in(old, &view).map(|kv| kv.lease)),
            Change::TakenBack => ending.extend(locks(old).map(|kv| kv.lease)),
        }

        // A client that has gone since renews nothing, so its lock ends by itself.
        let is_alive =
            |kv: &KvRef<'_>| present.leases().binary_search_by_key(&kv.lease, |it| it.0).is_ok();
        ending.extend(locks_only_in(&view, old).filter(is_alive).map(|kv| kv.lease));

        // A client that takes a lock again and again may hold it at the very moment of the change.
        let is_later_lock = |kv: &KvRef<'_>| kv.create_revision > since && is_lock(kv);
        ending.extend(old.records().filter(is_later_lock).map(|kv| kv.lease));

        // Any key may be a lock of the client's own making. To end a lease without keys costs none.
        ending.extend(keys(old).filter(has_no_key).map(|kv| kv.lease));
    } else {
        ending.extend(view.records().filter(|kv| is_lock(kv) && has_no_key(kv)).map(|kv| kv.lease));
    }

    ending.retain(|id| new.leases().ttl(*id).is_some());
    for id in &ending {
        new.apply_alone(Command::LeaseRevoke { id: *id }.by(Identity::Server));
    }
    ending.len()
}

/// Keeps the locks of `present` from other clients until their holders must have noticed the end of
/// their leases. For a change that cannot take the locks beforehand, as a rollback does.
pub(crate) fn keep_locks_taken(new: &mut State, present: &Checkpoint) {
    let waits = locks(present.view()).map(|kv| time_to_notice(present, kv.lease));
    let Some(wait) = waits.max() else { return };

    let lease = LeaseId(rand::random_range(1..i64::MAX));
    let ttl = wait.min(MAX_LOCK_WAIT).as_secs().cast_signed();
    new.apply_alone(Command::LeaseGrant { id: lease, ttl }.by(Identity::Server));
    for kv in locks(present.view()) {
        let value = kv.read_value().map(|value| value.into_owned().into()).unwrap_or_default();
        let put = Put { key: Bytes::copy_from_slice(kv.key), value, lease, ..Put::default() };
        new.apply_alone(Command::Put(put).by(Identity::Server));
    }
}

/// The warning about clients that took their first lock while `new` was being stored. `last` has
/// the keys that it has replaced.
pub(crate) fn overlooked(new: &State, last: &View) -> Option<String> {
    if new.leases().count() == 0 {
        return None;
    }
    let view = new.view();
    let leases = locks_only_in(last, &view).map(|kv| kv.lease);
    let leases = BTreeSet::from_iter(leases.filter(|id| new.leases().ttl(*id).is_some()));

    let ids = Vec::from_iter(leases.iter().map(|id| format!("{:x}", id.0)));
    (!ids.is_empty()).then(|| {
        format!(
            "clients have taken locks during the rollback, and do not know that those are gone: \
             end their leases with `etcdctl lease revoke`: {}",
            ids.join(" ")
        )
    })
}
