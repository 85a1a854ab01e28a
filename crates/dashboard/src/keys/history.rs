//! The versions of one key, newest first, as far as they are not compacted.

use serde::Serialize;
use serde_json::Value;
use state::{Refusal, Revision};

use super::describe::{Change, Describer};
use crate::call::to_json;

const PAGE: usize = 100;

#[derive(Serialize)]
struct History {
    changes: Vec<Change>,
    /// The revision at which the next page begins; null on the last.
    next: Option<i64>,
    /// The revision of the last compaction.
    compacted: i64,
    /// The key exists at the newest revision.
    exists: bool,
}

/// The versions of `key` up to `revision`; none if the key does not exist there.
pub(super) fn of_key(
    mut describer: Describer<'_>,
    key: &[u8],
    revision: Revision,
) -> Result<Value, Refusal> {
    let view = describer.view;
    let compacted = view.compact_revision();
    let mut changes = Vec::new();
    let mut newer = None;
    let mut older = view.get_at(key, revision)?;
    while let Some(kv) = older {
        // Only the last change of a key in a transaction can be read.
        let is_readable = newer.replace(kv.mod_revision) != Some(kv.mod_revision);

        // The next page must begin at a revision where the key exists.
        let is_full = changes.len() >= PAGE || describer.is_spent();
        if is_full && is_readable && !kv.tombstone {
            break;
        }
        if is_readable {
            changes.push(describer.describe(&kv));
        }

        // Compacted records stay in memory for a while.
        older = match kv.previous {
            Some(at) if kv.mod_revision > compacted => view.record(at),
            _ => None,
        };
    }

    Ok(to_json(&History {
        changes,
        next: older.map(|kv| kv.mod_revision.max(compacted).0),
        compacted: compacted.0,
        exists: view.get(key).is_some(),
    }))
}
