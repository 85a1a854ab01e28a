//! Compares two documents field by field, for a plan and for the log.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::certificates::describe;
use super::written::Written;

/// The value of a field that is absent or an empty list.
const NONE: &str = "none";

/// One field that gets another value. The values are for people to read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct FieldChange {
    /// Such as `retention.history`.
    pub field: String,
    /// The value before.
    pub from: String,
    /// The value afterwards.
    pub to: String,
}

impl fmt::Display for FieldChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} -> {}", self.field, self.from, self.to)
    }
}

/// The fields in which `new` differs from `old`.
#[must_use]
pub fn changes(old: &Written, new: &Written) -> Vec<FieldChange> {
    let pairs = summary(old).into_iter().zip(summary(new));
    let different = pairs.filter(|((_, from), (_, to))| from != to);
    different
        .map(|((field, from), (_, to))| FieldChange { field: field.into(), from, to })
        .collect()
}

/// Every field but the name, with its value in a line. Certificates have subject and fingerprint.
#[must_use]
pub fn summary(document: &Written) -> Vec<(&'static str, String)> {
    let Written {
        name: _,
        clients,
        quota,
        memory,
        throughput,
        copies,
        regions,
        backend,
        gather_writes,
        archive_lag,
        retention,
        protected,
        limited_ca: _,
    } = document;
    let names = if clients.admits_whole_ca() { "any".into() } else { list(&clients.names) };
    vec![
        ("clients.certificates", list(&describe(&clients.certificates.concat()))),
        ("clients.ca", list(&describe(clients.ca.as_deref().unwrap_or_default()))),
        ("clients.names", names),
        ("clients.of", clients.of.as_ref().map_or(NONE.into(), ToString::to_string)),
        ("clients.passwords", clients.passwords.to_string()),
        ("quota", quota.clone()),
        ("memory", memory.as_deref().unwrap_or("as the hosts").into()),
        ("throughput.floor", throughput.floor.to_string()),
        ("throughput.ceiling", throughput.ceiling.map_or(NONE.into(), |rate| rate.to_string())),
        ("copies", copies.to_string()),
        ("regions", list(regions)),
        ("backend", backend.as_deref().unwrap_or("any").into()),
        ("gather_writes", gather_writes.as_deref().unwrap_or("as the hosts").into()),
        ("archive_lag", archive_lag.as_deref().unwrap_or("as the hosts").into()),
        ("retention.history", retention.history.clone()),
        ("retention.backup", retention.backup.as_deref().unwrap_or("as the hosts").into()),
        ("retention.deleted", retention.deleted.clone()),
        ("protected", protected.to_string()),
    ]
}

fn list(items: &[String]) -> String {
    if items.is_empty() { NONE.into() } else { format!("{items:?}") }
}
