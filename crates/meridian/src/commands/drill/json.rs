//! The JSON of `meridian drill`.

use serde::Serialize;

/// The result of a drill that has got to its end.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Document {
    /// For the archive of one store.
    Store {
        #[serde(flatten)]
        recovered: RecoveredJson,
        /// The command that serves the result. It is absent without `--data-dir`.
        #[serde(skip_serializing_if = "Option::is_none")]
        start: Option<String>,
    },
    /// For the archive of a service. It is also printed if some accounts were not recovered.
    Service {
        /// The state of the catalogue from which the accounts were taken.
        catalogue: Recency,
        accounts: Vec<AccountJson>,
        /// How long the whole drill took.
        seconds: f64,
        /// Reasons to doubt the catalogue.
        warnings: Vec<String>,
    },
}

/// A store or an account that was recovered.
#[derive(Serialize)]
pub(super) struct RecoveredJson {
    /// The revision of the archived state.
    pub(super) revision: i64,
    #[serde(flatten)]
    pub(super) recency: Recency,
    /// The timeline of that state.
    pub(super) timeline: u32,
    /// The number of its keys.
    pub(super) keys: usize,
    /// The size of the store.
    pub(super) size_bytes: u64,
    /// Sixteen hexadecimal digits.
    pub(super) cluster_id: String,
    /// How long the recovery took.
    pub(super) seconds: f64,
    /// Reasons to check the result.
    pub(super) warnings: Vec<String>,
}

/// How recent an archived state is.
#[derive(Serialize)]
pub(super) struct Recency {
    /// The time of its last entry, in the form of RFC 3339.
    pub(super) time: String,
    /// How long ago that was.
    pub(super) age_seconds: u64,
}

/// One account of a service.
#[derive(Serialize)]
pub(super) struct AccountJson {
    pub(super) name: String,
    /// It is deleted, and can still be brought back. Absent for any other.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) deleted: bool,
    #[serde(flatten)]
    pub(super) outcome: AccountOutcome,
}

/// What has become of an account. Only the fields of one case are there.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum AccountOutcome {
    Recovered(RecoveredJson),
    Unused {
        /// Always true: it has never had a store, so there is nothing to recover.
        unused: bool,
    },
    Failed {
        /// Why it was not recovered.
        error: String,
    },
}
