//! The member's diagnosis as JSON. The rules are those of `meridian doctor`, in the crate
//! `diagnosis`.

use diagnosis::{Asker, FindingJson, Verdict};
use grpc::Status;
use serde_json::{Value, json};
use wire::doctor::{Detail, Diagnosis, Member, Standing, Summary};

use super::caller::Caller;

/// Every user gets the verdict, but only root the texts that name paths, addresses and keys.
pub(super) async fn describe(caller: &Caller<'_>) -> Result<Value, Status> {
    caller.require_user().await?;
    let mut found = caller.services.diagnose(Asker::Page).await;
    if caller.services.may_administer(&caller.context).is_err() {
        found = diagnosis::redacted(found);
    }

    Ok(json!({
        "verdict": Verdict::of(&found.findings).name(),
        "findings": found.findings.iter().map(FindingJson::from).collect::<Vec<_>>(),
        "members": found.members.iter().map(|it| member(it, &found)).collect::<Value>(),
        "spread": diagnosis::is_spread(&found.members),
        "summary": found.summary.as_ref().map(|it| summary(it, &found)),
    }))
}

fn member(member: &Member, found: &Diagnosis) -> Value {
    let id = format!("{:x}", member.id);
    let progress = member.progress.as_ref();
    let role = if member.learner { Some("learner") } else { progress.map(|it| it.role.as_str()) };
    json!({
        "id": id,
        "name": non_empty(&member.name).unwrap_or(&id),
        "urls": member.client_urls,
        "local": member.id == found.member_id,
        "role": role,
        "revision": progress.map(|it| it.revision),
        "lag": progress.map(|it| it.lag_entries),
        "error": non_empty(&member.unreachable),
        "version": progress.and_then(|it| non_empty(&it.version)),
        "region": non_empty(&member.region),
        "observer": member.observer,
        "standing": member.standing.as_ref().map(standing),
    })
}

fn standing(standing: &Standing) -> Value {
    json!({
        "connected": standing.connected,
        "journal_distance_seconds": standing.journal_distance_seconds,
        "leader_distance_seconds": standing.leader_distance_seconds,
        "lag_seconds": standing.lag_seconds,
        "relay_id": (standing.relay_id != 0).then(|| format!("{:x}", standing.relay_id)),
    })
}

fn summary(summary: &Summary, found: &Diagnosis) -> Value {
    let journal = summary.journal.as_ref().map(|journal| {
        json!({
            "backend": journal.backend,
            "place": journal.place,
            "append_seconds": journal.append_seconds,
            "append_limit_seconds": journal.append_limit_seconds,
            "details": details(&journal.details),
        })
    });
    let backup = summary.backup.as_ref().map(|backup| {
        json!({
            "place": backup.place,
            "lag_seconds": backup.lag_seconds,
            "proven_ms": backup.proven_ms,
            "proven_revision": backup.proven_revision,
        })
    });
    let went_back = summary.went_back.as_ref().map(|went_back| {
        // The page does not know the certificates of its reader.
        let urls = found.members.iter().flat_map(|member| &member.client_urls);
        let urls = Vec::from_iter(urls.map(String::as_str)).join(",");
        let connection = match went_back.is_account || urls.is_empty() {
            true => String::new(),
            false => format!(" --endpoints {}", basics::shell_word(&urls)),
        };
        let command = |text: &str| (!text.is_empty()).then(|| format!("{text}{connection}"));
        json!({
            "time_ms": went_back.time_ms,
            "from_revision": went_back.from_revision,
            "partial": went_back.is_partial,
            "undo": command(&went_back.undo),
            "finish": command(&went_back.finish),
        })
    });
    json!({
        "went_back": went_back,
        "ready": summary.ready,
        "version": found.version,
        "since_ms": summary.since_ms,
        // An id does not fit into one of JavaScript's numbers.
        "leader_id": (summary.leader_id != 0).then(|| format!("{:x}", summary.leader_id)),
        "epoch": summary.epoch,
        "revision": summary.revision,
        "compact_revision": summary.compact_revision,
        "keys": summary.keys,
        "leases": summary.leases,
        "size_bytes": summary.size_bytes,
        "quota_bytes": summary.quota_bytes,
        "alarms": summary.alarms,
        "journal": journal,
        "backup": backup,
        "encryption": details(&summary.encryption),
    })
}

fn details(details: &[Detail]) -> Value {
    details.iter().map(|Detail { name, text }| json!({ "name": name, "text": text })).collect()
}

fn non_empty(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}
