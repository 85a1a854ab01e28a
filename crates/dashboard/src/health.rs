//! The member's diagnosis as JSON. The rules are those of `meridian doctor`, in the crate
//! `diagnosis`.
//!
//! A field that has no comment here is that of the same name in `wire/proto/doctor.proto`. Ids are
//! hexadecimal strings, because they do not fit into JavaScript's numbers.

use diagnosis::{Asker, DetailJson, JobJson, Verdict};
use grpc::Status;
use serde::Serialize;
use serde_json::Value;
use services::RollbackLog;
use state::Revision;
use wire::doctor::{Detail, Diagnosis, Finding, Member, Standing, Summary};

use super::backups::Point;
use super::call::to_json;
use super::caller::Caller;

#[derive(Serialize)]
struct Health<'a> {
    /// `healthy`, `warning` or `critical`.
    verdict: &'static str,
    findings: &'a [Finding],
    members: Vec<MemberJson<'a>>,
    /// The cluster has regions, observers or distances to show.
    spread: bool,
    summary: Option<SummaryJson<'a>>,
}

#[derive(Serialize)]
struct MemberJson<'a> {
    id: String,
    /// The id, until the member has started.
    name: String,
    /// Its client URLs.
    urls: &'a [String],
    /// It is the member that answers.
    local: bool,
    role: Option<&'a str>,
    revision: Option<i64>,
    /// In entries.
    lag: Option<u64>,
    /// Why it does not respond.
    error: Option<&'a str>,
    version: Option<&'a str>,
    region: Option<&'a str>,
    observer: bool,
    standing: Option<StandingJson>,
}

#[derive(Serialize)]
struct StandingJson {
    connected: bool,
    journal_distance_seconds: Option<f64>,
    leader_distance_seconds: Option<f64>,
    lag_seconds: Option<f64>,
    /// Null if the entries come from the leader.
    relay_id: Option<String>,
}

#[derive(Serialize)]
struct SummaryJson<'a> {
    went_back: Option<WentBackJson>,
    ready: bool,
    version: &'a str,
    since_ms: i64,
    /// Null if no leader is known.
    leader_id: Option<String>,
    epoch: u64,
    revision: i64,
    compact_revision: i64,
    keys: u64,
    leases: u64,
    size_bytes: u64,
    quota_bytes: u64,
    alarms: &'a [String],
    journal: Option<JournalJson<'a>>,
    backup: Option<BackupJson<'a>>,
    encryption: Vec<DetailJson<'a>>,
}

#[derive(Serialize)]
struct JournalJson<'a> {
    backend: &'a str,
    place: &'a str,
    append_seconds: Option<f64>,
    append_limit_seconds: f64,
    details: Vec<DetailJson<'a>>,
}

#[derive(Serialize)]
struct BackupJson<'a> {
    place: &'a str,
    lag_seconds: Option<f64>,
    proven_ms: i64,
    proven_revision: i64,
    jobs: Vec<JobJson<'a>>,
}

#[derive(Serialize)]
struct WentBackJson {
    time_ms: i64,
    from_revision: i64,
    /// The state that it went to; null unless this process has done the rollback.
    to: Option<Point>,
    /// Only some keys went back.
    partial: bool,
    /// The command that undoes it, with the endpoints; null if the user may not see it.
    undo: Option<String>,
    /// The command that writes the keys that are not back yet, if there are any.
    finish: Option<String>,
}

/// Every user gets the verdict, but only root the texts that name paths, addresses and keys.
pub(super) async fn describe(caller: &Caller<'_>, log: &RollbackLog) -> Result<Value, Status> {
    caller.require_user().await?;
    let mut found = caller.services.diagnose(Asker::Page).await;
    if caller.services.may_administer(&caller.context).is_err() {
        found = diagnosis::redacted(found);
    }

    Ok(to_json(&Health {
        verdict: Verdict::of(&found.findings).name(),
        findings: &found.findings,
        members: found.members.iter().map(|it| member(it, &found)).collect(),
        spread: diagnosis::is_spread(&found.members),
        summary: found.summary.as_ref().map(|it| summary(it, &found, log)),
    }))
}

fn member<'a>(member: &'a Member, found: &Diagnosis) -> MemberJson<'a> {
    let id = format!("{:x}", member.id);
    let progress = member.progress.as_ref();
    let role = if member.learner { Some("learner") } else { progress.map(|it| it.role.as_str()) };
    MemberJson {
        name: non_empty(&member.name).unwrap_or(&id).to_owned(),
        id,
        urls: &member.client_urls,
        local: member.id == found.member_id,
        role,
        revision: progress.map(|it| it.revision),
        lag: progress.map(|it| it.lag_entries),
        error: non_empty(&member.unreachable),
        version: progress.and_then(|it| non_empty(&it.version)),
        region: non_empty(&member.region),
        observer: member.observer,
        standing: member.standing.as_ref().map(standing),
    }
}

fn standing(standing: &Standing) -> StandingJson {
    StandingJson {
        connected: standing.connected,
        journal_distance_seconds: standing.journal_distance_seconds,
        leader_distance_seconds: standing.leader_distance_seconds,
        lag_seconds: standing.lag_seconds,
        relay_id: (standing.relay_id != 0).then(|| format!("{:x}", standing.relay_id)),
    }
}

fn summary<'a>(summary: &'a Summary, found: &'a Diagnosis, log: &RollbackLog) -> SummaryJson<'a> {
    let journal = summary.journal.as_ref().map(|journal| JournalJson {
        backend: &journal.backend,
        place: &journal.place,
        append_seconds: journal.append_seconds,
        append_limit_seconds: journal.append_limit_seconds,
        details: details(&journal.details),
    });
    let backup = summary.backup.as_ref().map(|backup| BackupJson {
        place: &backup.place,
        lag_seconds: backup.lag_seconds,
        proven_ms: backup.proven_ms,
        proven_revision: backup.proven_revision,
        jobs: backup.jobs.iter().map(JobJson::from).collect(),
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
        WentBackJson {
            time_ms: went_back.time_ms,
            from_revision: went_back.from_revision,
            to: log.destination(Revision(went_back.from_revision)).map(Point::from),
            partial: went_back.is_partial,
            undo: command(&went_back.undo),
            finish: command(&went_back.finish),
        }
    });
    SummaryJson {
        went_back,
        ready: summary.ready,
        version: &found.version,
        since_ms: summary.since_ms,
        leader_id: (summary.leader_id != 0).then(|| format!("{:x}", summary.leader_id)),
        epoch: summary.epoch,
        revision: summary.revision,
        compact_revision: summary.compact_revision,
        keys: summary.keys,
        leases: summary.leases,
        size_bytes: summary.size_bytes,
        quota_bytes: summary.quota_bytes,
        alarms: &summary.alarms,
        journal,
        backup,
        encryption: details(&summary.encryption),
    }
}

fn details(details: &[Detail]) -> Vec<DetailJson<'_>> {
    details.iter().map(DetailJson::from).collect()
}

fn non_empty(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}
