//! The changes of one key or of a range, newest first, as far as they are not compacted.

use std::collections::VecDeque;

use serde_json::{Value, json};
use state::{KeyRange, KvRef, Refusal, Revision, View};

use crate::call::encode_key;

const PAGE: usize = 100;
/// The revisions that one call searches for changes of a range.
const WINDOW: i64 = 5000;

/// The versions of `key` up to `revision`; none if the key does not exist there.
pub(super) fn of_key(view: &View, key: &[u8], revision: Revision) -> Result<Value, Refusal> {
    let compacted = view.compact_revision();
    let mut changes = Vec::new();
    let mut newer = None;
    let mut older = view.get_at(key, revision)?;
    // The next page must begin at a revision where the key exists.
    while let Some(kv) =
        older.take_if(|kv| changes.len() < PAGE || kv.tombstone || newer == Some(kv.mod_revision))
    {
        // Only the last change of a key in a transaction can be read.
        if newer.replace(kv.mod_revision) != Some(kv.mod_revision) {
            changes.push(describe(&kv));
        }
        // Compacted records stay in memory for a while.
        older = match kv.previous {
            Some(at) if kv.mod_revision > compacted => view.record(at),
            _ => None,
        };
    }
    let next = older.map(|kv| kv.mod_revision.max(compacted).0);
    Ok(json!({ "changes": changes, "next": next, "compacted": compacted.0 }))
}

/// The last changes in `range` up to `revision`. At most one page of a single revision is shown.
pub(super) fn of_range(
    view: &View,
    range: &KeyRange,
    revision: Revision,
) -> Result<Value, Refusal> {
    let last = view.resolve(revision)?;
    let compacted = view.compact_revision();
    let oldest = compacted.max(Revision::FIRST);
    let first = Revision(last.0 - WINDOW).max(oldest);
    let events = view.events(first)?.take_while(|kv| kv.mod_revision <= last);
    let mut page = VecDeque::new();
    let mut next = first.0 - 1;
    for kv in events.filter(|kv| range.contains(kv.key)) {
        page.push_front(kv);
        if page.len() > PAGE
            && let Some(dropped) = page.pop_back()
        {
            next = dropped.mod_revision.0.min(last.0 - 1);
        }
    }
    Ok(json!({
        "changes": page.iter().map(describe).collect::<Value>(),
        "next": (next >= oldest.0).then_some(next),
        "compacted": compacted.0,
    }))
}

fn describe(kv: &KvRef<'_>) -> Value {
    json!({
        "key": encode_key(kv.key),
        "revision": kv.mod_revision.0,
        "created": kv.create_revision.0,
        "version": kv.version,
        "bytes": kv.value.len(),
        "deleted": kv.tombstone,
        "lease": (kv.lease.0 != 0).then(|| format!("{:x}", kv.lease.0)),
    })
}
