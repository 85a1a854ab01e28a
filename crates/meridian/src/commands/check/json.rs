//! The JSON of `meridian check`.

use std::borrow::Cow;
use std::path::Path;

use offline::check::{Anomaly, Reached, Report, Severity};
use serde::Serialize;

/// What the check has found.
#[derive(Serialize)]
pub(super) struct Document<'a> {
    /// The directory that was checked.
    data_dir: Cow<'a, str>,
    /// A file is damaged, even if no data is lost.
    damaged: bool,
    /// The intact checkpoints, oldest first.
    checkpoints: Vec<CheckpointJson>,
    journal: JournalJson,
    /// The state at the end of the journal; null if the replay failed or had no starting point.
    replayed: Option<ReplayedJson>,
    /// Damage and notes.
    findings: Vec<FindingJson<'a>>,
}

impl<'a> Document<'a> {
    pub(super) fn of(dir: &'a Path, report: &'a Report) -> Self {
        let checkpoints = report.checkpoints.iter().map(|checkpoint| CheckpointJson {
            slot: checkpoint.slot.0,
            revision: checkpoint.revision.0,
            bytes: checkpoint.bytes,
        });
        let journal = JournalJson {
            files: report.segments.len(),
            bytes: report.segments.iter().map(|file| file.bytes).sum(),
            sealed: report.sealed.is_some(),
        };
        Self {
            data_dir: dir.to_string_lossy(),
            damaged: report.is_damaged(),
            checkpoints: checkpoints.collect(),
            journal,
            replayed: report.reached.as_ref().map(ReplayedJson::of),
            findings: report.findings.iter().map(FindingJson::of).collect(),
        }
    }
}

#[derive(Serialize)]
struct CheckpointJson {
    /// The last slot that it includes.
    slot: u64,
    /// The newest revision in it.
    revision: i64,
    /// The size of its file.
    bytes: u64,
}

#[derive(Serialize)]
struct JournalJson {
    /// The number of its files.
    files: usize,
    /// Their size, including the space that is not written yet.
    bytes: u64,
    /// The store has moved to another journal.
    sealed: bool,
}

#[derive(Serialize)]
struct ReplayedJson {
    /// The slot of the newest entry.
    slot: u64,
    /// The newest revision.
    revision: i64,
    /// Null if the store was never compacted.
    compact_revision: Option<i64>,
    /// The number of keys.
    keys: u64,
    /// The number of leases.
    leases: usize,
    /// etcd's HashKV at the newest revision; null if a value is damaged.
    hash_kv: Option<u32>,
}

impl ReplayedJson {
    fn of(reached: &Reached) -> Self {
        Self {
            slot: reached.slot.0,
            revision: reached.revision.0,
            compact_revision: (reached.compacted.0 >= 0).then_some(reached.compacted.0),
            keys: reached.keys,
            leases: reached.leases,
            hash_kv: reached.digest.map(|digest| digest.keys),
        }
    }
}

#[derive(Serialize)]
struct FindingJson<'a> {
    /// `note`, `harmless` for damage that loses no data, or `damage`.
    severity: &'static str,
    /// The path of the file.
    file: Cow<'a, str>,
    /// The place in the file, and what is wrong there.
    problem: &'a str,
    /// What that means for the store.
    consequence: &'a str,
    /// What to do.
    remedy: &'a str,
}

impl<'a> FindingJson<'a> {
    fn of(finding: &'a Anomaly) -> Self {
        let severity = match finding.severity {
            Severity::Note => "note",
            Severity::Harmless => "harmless",
            Severity::Damage => "damage",
        };
        Self {
            severity,
            file: finding.file.to_string_lossy(),
            problem: &finding.what,
            consequence: &finding.means,
            remedy: &finding.advice,
        }
    }
}
