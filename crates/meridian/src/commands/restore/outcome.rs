//! The result of a restore, as its JSON document tells it.

use config::Identity;
use recovery::Difference;
use serde_json::{Value, json};
use state::{Digest, Revision};

/// Where the restored state is now.
pub(super) enum Outcome {
    /// In a new data directory. `start` is the command that serves it.
    Directory { revision: Revision, digest: Digest, identity: Identity, start: String },
    /// In a new cluster of a shared journal.
    Journal { revision: Revision, digest: Digest },
    /// In the cluster that a shared journal already had, whose keys have changed by `changes`.
    Replaced { revision: Revision, changes: Difference },
    /// Nowhere, after a dry run. It has this `revision`.
    Planned { revision: Revision, changes: Difference },
}

impl Outcome {
    pub(super) fn json(&self) -> Value {
        match self {
            Self::Directory { revision, digest, identity, start } => json!({
                "restored": "directory",
                "revision": revision.0,
                "hash_kv": digest.keys,
                "member_id": format!("{:016x}", identity.member_id),
                "cluster_id": format!("{:016x}", identity.cluster_id),
                "start": start,
            }),
            Self::Journal { revision, digest } => {
                json!({ "restored": "journal", "revision": revision.0, "hash_kv": digest.keys })
            }
            Self::Replaced { revision, changes } => {
                json!({ "restored": "replacement", "revision": revision.0, "changes": changes })
            }
            Self::Planned { revision, changes } => {
                json!({ "restored": null, "revision": revision.0, "changes": changes })
            }
        }
    }
}
