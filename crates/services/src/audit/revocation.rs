//! Finds the keys that the revocation of a lease has deleted.
//!
//! Neither the request nor the response names them. Asking for the lease's keys beforehand would
//! miss those that are attached in the meantime, so they are read from history afterwards.

use std::sync::Arc;

use audit::{AuditLog, KeyAccess, Record};
use bytes::Bytes;
use state::{KeyRange, LeaseId, Revision, View};
use wire::etcdserverpb as pb;

use super::request::parse;

/// The keys that one record lists. A lease can have any number.
const MAX_LISTED_KEYS: usize = 1000;

/// The deleted keys that the policy selects, and the number of all others.
#[derive(Default)]
struct Deleted {
    listed: Vec<KeyAccess>,
    omitted: usize,
}

/// Adds the keys to the record of a revocation that was answered at `revision`. If `view` does not
/// have that revision, they stay unknown, and the record is logged as if it could concern any key.
pub(super) async fn add_keys(
    record: &mut Record,
    request: &Bytes,
    revision: i64,
    view: Arc<View>,
    log: &Arc<AuditLog>,
) {
    // A lease without keys makes no revision; the response then has that of an earlier write.
    if revision <= record.revision {
        record.request.may_delete_any_key = false;
        return;
    }

    let Some(request) = parse::<pb::LeaseRevokeRequest>(request) else { return };
    let log = Arc::clone(log);
    let revocation = record.clone();
    let search = tokio::task::spawn_blocking(move || {
        let is_selected = |key: &KeyAccess| log.selects_key(&revocation, key);
        deleted_keys(&view, LeaseId(request.id), Revision(revision), is_selected)
    });

    let Ok(Some(deleted)) = search.await else { return };
    record.request.keys = deleted.listed;
    record.request.keys_omitted = deleted.omitted;
    record.request.may_delete_any_key = false;
}

fn deleted_keys(
    view: &View,
    lease: LeaseId,
    revision: Revision,
    is_selected: impl Fn(&KeyAccess) -> bool,
) -> Option<Deleted> {
    view.resolve(revision).ok()?;

    let mut deleted = Deleted::default();
    for change in view.events(revision).ok()?.take_while(|it| it.mod_revision == revision) {
        // The revision is another client's if the lease had no keys.
        if !change.tombstone || view.previous_of(&change)?.lease != lease {
            return Some(Deleted::default());
        }

        let key = KeyAccess::revoked(KeyRange::point(Bytes::copy_from_slice(change.key)));
        if deleted.listed.len() < MAX_LISTED_KEYS && is_selected(&key) {
            deleted.listed.push(key);
        } else {
            deleted.omitted += 1;
        }
    }
    Some(deleted)
}
