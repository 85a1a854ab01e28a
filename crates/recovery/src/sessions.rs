//! Ends the leases of clients whose locks a new state changes.
//!
//! The holder of a lock or an election looks only at its lease. If the lock's key went back and the
//! lease did not, the holder's renewals would succeed while a second client gets the lock. And a
//! key that came back would hold the lock for a client that has long released it.
//!
//! A lease is ended only if that can matter, because its other keys go with it.

use std::collections::BTreeSet;

use state::{Checkpoint, Command, Identity, KvRef, LeaseId, Revision, State, View};

use crate::difference::keys;

/// True for the key of a lock or an election, which etcd's clients name after their lease.
pub(crate) fn is_lock(kv: &KvRef<'_>) -> bool {
    kv.lease != LeaseId::NONE && kv.key.ends_with(format!("/{:x}", kv.lease.0).as_bytes())
}

/// The lock keys in `one` that `other` lacks. A key that was made anew has another place in the
/// queue.
pub(crate) fn locks_only_in<'a>(one: &'a View, other: &'a View) -> impl Iterator<Item = KvRef<'a>> {
    let is_in_other = |kv: &KvRef<'_>| {
        other.get(kv.key).is_some_and(|it| it.create_revision == kv.create_revision)
    };
    keys(one).filter(move |kv| is_lock(kv) && !is_in_other(kv))
}

/// Revokes those leases in `new`, which is a state of revision `since`, that must not go on with
/// it. `present` is the state that clients know, if that is left. Returns their number.
pub(crate) fn end(new: &mut State, present: Option<&Checkpoint>, since: Revision) -> usize {
    if new.leases().count() == 0 {
        return 0;
    }
    let view = new.view();
    let has_no_key = |kv: &KvRef<'_>| new.leases().key_count(kv.lease) == 0;

    let mut ending = BTreeSet::new();
    if let Some(present) = present {
        let old = present.view();
        ending.extend(locks_only_in(old, &view).map(|kv| kv.lease));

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
