//! A status for programs. `docs/reference/output.md` explains it to users.
//!
//! Every field is always there, and null where nothing is known. Ids are hexadecimal strings,
//! because jq and JavaScript round numbers above 2^53.

use diagnosis::{Attempt, DetailJson, JobJson, WentBackJson};
use serde::Serialize;
use wire::doctor::{Backup, Detail, Finding, Journal, Summary};

use super::view::{MemberRow, View};

/// The status of a store.
#[derive(Serialize)]
pub(super) struct Document<'a> {
    /// `healthy`, `warning`, `critical` or `unknown`.
    verdict: &'static str,
    /// Every endpoint is ready.
    ready: bool,
    findings: &'a [Finding],
    /// Those that were asked.
    endpoints: Vec<EndpointJson<'a>>,
    cluster_id: Option<String>,
    /// Sorted by name. Empty if no member could be examined.
    members: Vec<MemberJson<'a>>,
    store: Option<StoreJson<'a>>,
    journal: Option<JournalJson<'a>>,
    /// Null without an archive.
    backup: Option<BackupJson<'a>>,
    /// The keys and their rotation. Empty without encryption.
    encryption: Option<Vec<DetailJson<'a>>>,
    /// Null unless the store has gone back, and the archive can still undo that.
    went_back: Option<WentBackJson>,
}

#[derive(Serialize)]
struct EndpointJson<'a> {
    url: &'a str,
    /// The name of the member there; null unless it was examined.
    member: Option<&'a str>,
    /// The member has sent its diagnosis.
    examined: bool,
    /// It passes `/readyz`.
    ready: bool,
    /// When the member started.
    started: Option<String>,
}

#[derive(Serialize)]
struct MemberJson<'a> {
    id: Option<String>,
    /// Null until it has started.
    name: Option<&'a str>,
    /// The same word as in the text, such as `leader` or `unreachable`.
    role: &'a str,
    /// The entries that it has yet to apply to be level with the most advanced member.
    lag_entries: Option<u64>,
    /// The newest revision that it has applied.
    revision: Option<i64>,
    /// Its release of Meridian.
    version: Option<&'a str>,
    client_urls: &'a [String],
    /// Its `--region`.
    region: Option<&'a str>,
    /// It never leads.
    observer: bool,
    /// It is connected to the leader, or leads.
    connected: Option<bool>,
    /// The time of a round trip to the journal.
    journal_distance_seconds: Option<f64>,
    /// The time of a round trip to the leader.
    leader_distance_seconds: Option<f64>,
    /// How much later than the leader it has an entry.
    lag_seconds: Option<f64>,
    /// The member from which it takes the entries; null if that is the leader.
    relay_id: Option<String>,
}

#[derive(Serialize)]
struct StoreJson<'a> {
    /// What counts against the quota.
    size_bytes: u64,
    /// Null without a quota.
    quota_bytes: Option<u64>,
    /// The number of keys.
    keys: u64,
    /// The number of leases.
    leases: u64,
    /// The newest revision.
    revision: i64,
    /// 0 if the store was never compacted.
    compact_revision: i64,
    /// `NOSPACE` or `CORRUPT`, each once.
    alarms: &'a [String],
    /// Null if no leader is known.
    leader_id: Option<String>,
    /// The leader's epoch.
    epoch: Option<u64>,
}

#[derive(Serialize)]
struct JournalJson<'a> {
    /// `file`, `PostgreSQL`, `Cosmos DB` or `bucket`.
    backend: &'a str,
    /// A directory, or a URL without credentials.
    place: Option<&'a str>,
    /// The mean duration of recent appends.
    append_seconds: Option<f64>,
    /// What only this backend has, such as its durability or its request charges.
    details: Vec<DetailJson<'a>>,
}

#[derive(Serialize)]
struct BackupJson<'a> {
    /// A URL without credentials.
    place: Option<&'a str>,
    /// The age of the oldest write that the archive lacks.
    lag_seconds: Option<f64>,
    /// The time of the last restore test.
    proven: Option<String>,
    /// The revision that it has restored.
    proven_revision: Option<i64>,
    /// What the leader is doing with the archive, or is late with.
    jobs: Vec<JobJson<'a>>,
}

pub(super) fn document<'a>(view: &View<'a>) -> Document<'a> {
    let summary = view.summary();
    let diagnosis = view.source.and_then(Attempt::diagnosis);
    Document {
        verdict: view.report.verdict_name(),
        ready: view.attempts.iter().all(Attempt::is_ready),
        findings: &view.report.findings,
        endpoints: view.attempts.iter().map(endpoint).collect(),
        cluster_id: diagnosis.and_then(|diagnosis| id(diagnosis.cluster_id)),
        members: view.members.iter().map(member).collect(),
        store: summary.map(store),
        journal: summary.and_then(|summary| summary.journal.as_ref()).map(journal),
        backup: summary.and_then(|summary| summary.backup.as_ref()).map(backup),
        encryption: summary.map(|summary| details(&summary.encryption)),
        went_back: view.went_back(),
    }
}

fn endpoint(attempt: &Attempt) -> EndpointJson<'_> {
    EndpointJson {
        url: &attempt.endpoint,
        member: attempt.diagnosis().map(|diagnosis| diagnosis.name.as_str()),
        examined: attempt.diagnosis().is_some(),
        ready: attempt.is_ready(),
        started: attempt.summary().and_then(|summary| time(summary.since_ms)),
    }
}

fn member<'a>(row: &MemberRow<'a>) -> MemberJson<'a> {
    MemberJson {
        id: id(row.member.id),
        name: text(&row.member.name),
        role: row.role,
        lag_entries: row.progress.map(|progress| progress.lag_entries),
        revision: row.progress.map(|progress| progress.revision),
        version: row.version,
        client_urls: &row.member.client_urls,
        region: text(&row.member.region),
        observer: row.member.observer,
        connected: row.standing.map(|standing| standing.connected),
        journal_distance_seconds: row.standing.and_then(|it| it.journal_distance_seconds),
        leader_distance_seconds: row.standing.and_then(|it| it.leader_distance_seconds),
        lag_seconds: row.standing.and_then(|standing| standing.lag_seconds),
        relay_id: row.standing.and_then(|standing| id(standing.relay_id)),
    }
}

fn store(summary: &Summary) -> StoreJson<'_> {
    StoreJson {
        size_bytes: summary.size_bytes,
        quota_bytes: (summary.quota_bytes > 0).then_some(summary.quota_bytes),
        keys: summary.keys,
        leases: summary.leases,
        revision: summary.revision,
        compact_revision: summary.compact_revision.max(0),
        alarms: &summary.alarms,
        leader_id: id(summary.leader_id),
        epoch: (summary.epoch > 0).then_some(summary.epoch),
    }
}

fn journal(journal: &Journal) -> JournalJson<'_> {
    JournalJson {
        backend: &journal.backend,
        place: text(&journal.place),
        append_seconds: journal.append_seconds,
        details: details(&journal.details),
    }
}

fn backup(backup: &Backup) -> BackupJson<'_> {
    BackupJson {
        place: text(&backup.place),
        lag_seconds: backup.lag_seconds,
        proven: time(backup.proven_ms),
        proven_revision: (backup.proven_revision > 0).then_some(backup.proven_revision),
        jobs: backup.jobs.iter().map(JobJson::from).collect(),
    }
}

fn details(details: &[Detail]) -> Vec<DetailJson<'_>> {
    details.iter().map(DetailJson::from).collect()
}

fn id(id: u64) -> Option<String> {
    (id != 0).then(|| format!("{id:x}"))
}

fn time(ms: i64) -> Option<String> {
    (ms > 0).then(|| tls::format_time(ms / 1000))
}

fn text(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}
