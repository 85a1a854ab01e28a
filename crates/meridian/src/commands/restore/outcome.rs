//! The result of a restore, as its JSON document tells it.

use config::Identity;
use recovery::Difference;
use serde::Serialize;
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

/// The JSON of `meridian restore`.
#[derive(Serialize)]
pub(super) struct Document {
    /// `directory`, `journal` or `replacement`; null after a dry run.
    restored: Option<&'static str>,
    /// The revision at which the store goes on. After a dry run, that of the source.
    revision: i64,
    #[serde(flatten)]
    details: Details,
    /// Reasons to check the result.
    warnings: Vec<String>,
}

/// The fields that depend on where the state has gone.
#[derive(Serialize)]
#[serde(untagged)]
enum Details {
    Directory {
        /// etcd's HashKV of the restored state.
        hash_kv: u32,
        /// Sixteen hexadecimal digits.
        member_id: String,
        /// Sixteen hexadecimal digits.
        cluster_id: String,
        /// The command that serves the directory.
        start: String,
    },
    Journal {
        /// etcd's HashKV of the restored state.
        hash_kv: u32,
    },
    /// After a replacement or a dry run.
    Changed {
        /// How the keys have changed, or would.
        changes: Difference,
    },
}

impl Outcome {
    pub(super) fn into_document(self, warnings: Vec<String>) -> Document {
        let document = |restored, revision: Revision, details| Document {
            restored,
            revision: revision.0,
            details,
            warnings,
        };
        match self {
            Self::Directory { revision, digest, identity, start } => {
                let details = Details::Directory {
                    hash_kv: digest.keys,
                    member_id: format!("{:016x}", identity.member_id),
                    cluster_id: format!("{:016x}", identity.cluster_id),
                    start,
                };
                document(Some("directory"), revision, details)
            }
            Self::Journal { revision, digest } => {
                document(Some("journal"), revision, Details::Journal { hash_kv: digest.keys })
            }
            Self::Replaced { revision, changes } => {
                document(Some("replacement"), revision, Details::Changed { changes })
            }
            Self::Planned { revision, changes } => {
                document(None, revision, Details::Changed { changes })
            }
        }
    }
}
