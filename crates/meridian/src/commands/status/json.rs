//! A status for programs. `docs/reference/output.md` documents the fields.
//!
//! Every field is always there, and null where nothing is known. Ids are hexadecimal strings,
//! because jq and JavaScript round numbers above 2^53.

use backup::timestamp;
use diagnosis::Attempt;
use serde_json::{Value, json};
use state::Timestamp;
use wire::doctor::{Backup, Detail, Journal, Summary, WentBack};

use super::view::{MemberRow, View};

pub(super) fn document(view: &View<'_>) -> Value {
    let summary = view.summary();
    let diagnosis = view.source.and_then(Attempt::diagnosis);
    json!({
        "verdict": view.report.verdict_name(),
        "ready": view.attempts.iter().all(Attempt::is_ready),
        "findings": view.report.findings.iter().map(diagnosis::finding_json).collect::<Value>(),
        "endpoints": view.attempts.iter().map(endpoint).collect::<Value>(),
        "cluster_id": diagnosis.and_then(|diagnosis| id(diagnosis.cluster_id)),
        "members": view.members.iter().map(member).collect::<Value>(),
        "store": summary.map(store),
        "journal": summary.and_then(|summary| summary.journal.as_ref()).map(journal),
        "backup": summary.and_then(|summary| summary.backup.as_ref()).map(backup),
        "encryption": summary.map(|summary| details(&summary.encryption)),
        "went_back": summary.and_then(|it| it.went_back.as_ref()).map(|it| went_back(view, it)),
    })
}

fn went_back(view: &View<'_>, went_back: &WentBack) -> Value {
    json!({
        "time": timestamp::format(Timestamp(went_back.time_ms.unsigned_abs())),
        "from_revision": went_back.from_revision,
        "partial": went_back.is_partial,
        "undo": view.command(went_back, &went_back.undo),
        "finish": view.command(went_back, &went_back.finish),
    })
}

fn endpoint(attempt: &Attempt) -> Value {
    json!({
        "url": attempt.endpoint,
        "member": attempt.diagnosis().map(|diagnosis| &diagnosis.name),
        "examined": attempt.diagnosis().is_some(),
        "ready": attempt.is_ready(),
        "started": attempt.summary().and_then(|summary| time(summary.since_ms)),
    })
}

fn member(row: &MemberRow<'_>) -> Value {
    json!({
        "id": id(row.member.id),
        "name": text(&row.member.name),
        "role": row.role,
        "lag_entries": row.progress.map(|progress| progress.lag_entries),
        "revision": row.progress.map(|progress| progress.revision),
        "version": row.version,
        "client_urls": row.member.client_urls,
        "region": text(&row.member.region),
        "observer": row.member.observer,
        "connected": row.standing.map(|standing| standing.connected),
        "journal_distance_seconds": row.standing.and_then(|it| it.journal_distance_seconds),
        "leader_distance_seconds": row.standing.and_then(|it| it.leader_distance_seconds),
        "lag_seconds": row.standing.and_then(|standing| standing.lag_seconds),
        "relay_id": row.standing.and_then(|standing| id(standing.relay_id)),
    })
}

fn store(summary: &Summary) -> Value {
    json!({
        "size_bytes": summary.size_bytes,
        "quota_bytes": (summary.quota_bytes > 0).then_some(summary.quota_bytes),
        "keys": summary.keys,
        "leases": summary.leases,
        "revision": summary.revision,
        "compact_revision": summary.compact_revision.max(0),
        "alarms": summary.alarms,
        "leader_id": id(summary.leader_id),
        "epoch": (summary.epoch > 0).then_some(summary.epoch),
    })
}

fn journal(journal: &Journal) -> Value {
    json!({
        "backend": journal.backend,
        "place": text(&journal.place),
        "append_seconds": journal.append_seconds,
        "details": details(&journal.details),
    })
}

fn backup(backup: &Backup) -> Value {
    json!({
        "place": text(&backup.place),
        "lag_seconds": backup.lag_seconds,
        "proven": time(backup.proven_ms),
        "proven_revision": (backup.proven_revision > 0).then_some(backup.proven_revision),
    })
}

fn details(details: &[Detail]) -> Value {
    details.iter().map(|detail| json!({ "name": detail.name, "text": detail.text })).collect()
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
