//! The health checks of the overview, as sentences with a remedy. `meridian doctor` looks deeper.

use std::time::Duration;

use engine::{Clock, Status, SystemClock, WritesRefused};
use serde_json::{Value, json};
use services::Services;
use state::AlarmType;

use super::members::Member;

const READ_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_LAG_ENTRIES: u64 = 1000;
const MAX_QUOTA_PERCENT: u64 = 80;
const MAX_ARCHIVE_LAG: Duration = Duration::from_secs(60);
const FREE_SPACE: &str = "Delete keys and compact, or raise --quota-backend-bytes.";

fn ok(text: &str) -> Value {
    json!({ "level": "ok", "text": text })
}

fn warning(text: &str, remedy: &str) -> Value {
    json!({ "level": "warning", "text": text, "remedy": remedy })
}

fn critical(text: &str, remedy: &str) -> Value {
    json!({ "level": "critical", "text": text, "remedy": remedy })
}

/// Runs all checks. Costs one linearizable read.
pub(super) async fn checks(services: &Services, members: &[Member]) -> Vec<Value> {
    let status = services.engine.status();
    let mut checks = vec![reads(services).await, writes(&status)];
    checks.extend(cluster(members));
    checks.extend(quota(&status));
    checks.extend(archive(services, &status));
    checks.extend(proof(services, &status));
    checks.push(match services.engine.hub().counts().slow_watchers {
        0 => ok("No watcher is behind"),
        count => warning(
            &format!("Watchers that are behind: {count}"),
            "They began in the past, or their clients read slowly.",
        ),
    });
    let encryption = &services.metrics.encryption;
    let problems = encryption.problems();
    checks.extend(problems.iter().map(|it| warning("Encryption keys need attention", it)));
    if encryption.is_rotating() {
        checks.push(warning("A key rotation is in progress", "Keep all keys until it ends."));
    }
    checks
}

async fn reads(services: &Services) -> Value {
    let cause = match tokio::time::timeout(READ_TIMEOUT, services.engine.linearizable_view()).await
    {
        Ok(Ok(_)) => return ok("Reads are up to date"),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("the journal did not respond within {READ_TIMEOUT:?}"),
    };
    critical(&format!("Linearizable reads fail: {cause}"), "Run meridian doctor.")
}

fn writes(status: &Status) -> Value {
    let has = |kind| status.alarms.iter().any(|alarm| alarm.alarm == kind);
    if has(AlarmType::Corrupt) {
        critical("Writes are refused: alarm CORRUPT", "Run meridian doctor.")
    } else if has(AlarmType::NoSpace) {
        let remedy = format!("{FREE_SPACE} Then run etcdctl alarm disarm.");
        critical("Writes are refused: alarm NOSPACE", &remedy)
    } else if let Some(refused) = WritesRefused::of(status) {
        critical(&format!("Writes are refused: {}", refused.cause()), refused.remedy())
    } else if status.leader.0 == 0 {
        critical("No leader is known", "Run meridian doctor if no election ends this.")
    } else {
        ok("A leader is known and no alarm is on")
    }
}

fn cluster(members: &[Member]) -> Vec<Value> {
    let problem = |Member { name, progress, lag, .. }: &Member| match progress {
        Err(error) => Some(warning(
            &format!("Member {name} is unreachable: {error}"),
            "Start it, or remove it with etcdctl member remove.",
        )),
        Ok(_) => lag.filter(|lag| *lag > MAX_LAG_ENTRIES).map(|lag| {
            let text = format!("Member {name} is {lag} entries behind");
            warning(&text, "Check its processor load and its network.")
        }),
    };
    let problems: Vec<_> = members.iter().filter_map(problem).collect();
    if problems.is_empty() && members.len() > 1 {
        return vec![ok(&format!("All {} members respond", members.len()))];
    }
    problems
}

fn quota(status: &Status) -> Option<Value> {
    let percent = status.in_use_bytes * 100 / status.quota?.max(1);
    let text = format!("{percent} % of the quota is used");
    Some(if percent < MAX_QUOTA_PERCENT { ok(&text) } else { warning(&text, FREE_SPACE) })
}

/// Only the leader archives.
fn archive(services: &Services, status: &Status) -> Option<Value> {
    let archiver = services.metrics.archive.archiver()?;
    if status.leader != status.member {
        return None;
    }

    let lag = archiver.lag();
    let text = format!("The archive is {} s behind", lag.as_secs());
    Some(if lag < MAX_ARCHIVE_LAG { ok(&text) } else { warning(&text, "The log has the cause.") })
}

/// A proof that is missing is a problem only once an attempt has failed: a new leader may not have
/// got to it yet.
fn proof(services: &Services, status: &Status) -> Option<Value> {
    let archiver = services.metrics.archive.archiver()?;
    if status.leader != status.member {
        return None;
    }

    let interval = archiver.options().proof_interval?;
    let stats = archiver.stats();
    let age = |time: state::Timestamp| SystemClock::new().wall().0.saturating_sub(time.0);
    let is_overdue =
        stats.proof.is_none_or(|it| Duration::from_millis(age(it.time)) > interval * 2);
    if is_overdue && stats.proof_failures > 0 {
        return Some(warning("The backup cannot be proved to restore", "The log has the cause."));
    }
    let time = backup::timestamp::format(stats.proof?.time);
    Some(ok(&format!("The backup was restored and compared at {time}")))
}
