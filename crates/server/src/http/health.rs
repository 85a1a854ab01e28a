//! The health endpoints: `/health`, `/livez` and `/readyz`.

use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use engine::WritesRefused;
use grpc::Status;
use http::{HeaderValue, Response, StatusCode, header};
use services::Services;
use state::AlarmType;

use super::query::Query;
use super::{PLAIN, error, page};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    DataCorruption,
    SerializableRead,
    LinearizableRead,
    NonLearner,
}

/// The checks that a path selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Checks {
    kind: &'static str,
    checks: &'static [Check],
    /// The path names a single check.
    single: bool,
}

const LIVEZ: &[Check] = &[Check::SerializableRead];
const READYZ: &[Check] =
    &[Check::DataCorruption, Check::SerializableRead, Check::LinearizableRead, Check::NonLearner];

impl Check {
    const fn name(self) -> &'static str {
        match self {
            Self::DataCorruption => "data_corruption",
            Self::SerializableRead => "serializable_read",
            Self::LinearizableRead => "linearizable_read",
            Self::NonLearner => "non_learner",
        }
    }

    async fn run(self, services: &Services) -> Result<(), String> {
        match self {
            Self::DataCorruption => {
                let alarms = services.engine.status().alarms;
                let corrupt = alarms.iter().any(|alarm| alarm.alarm == AlarmType::Corrupt);
                if corrupt { Err("alarm activated: CORRUPT".to_owned()) } else { Ok(()) }
            }
            Self::SerializableRead => read(services, true).await,
            // The read would fail too, but only after longer than a probe waits.
            Self::LinearizableRead if services.engine.cluster().awaits_leader() => {
                Err("etcdserver: no leader".to_owned())
            }
            Self::LinearizableRead => read(services, false).await,
            Self::NonLearner if services.engine.cluster().is_learner() => {
                Err("not supported for learner".to_owned())
            }
            Self::NonLearner => Ok(()),
        }
    }
}

/// Returns the checks for `/livez`, `/readyz` or `/readyz/<check>`.
pub(super) fn find(path: &str) -> Option<Checks> {
    let (kind, all, rest) = match path.strip_prefix("/livez") {
        Some(rest) => ("livez", LIVEZ, rest),
        None => ("readyz", READYZ, path.strip_prefix("/readyz")?),
    };
    if rest.is_empty() {
        return Some(Checks { kind, checks: all, single: false });
    }
    let name = rest.strip_prefix('/')?;
    let nth = all.iter().position(|check| check.name() == name)?;
    Some(Checks { kind, checks: &all[nth..=nth], single: true })
}

/// Runs the checks and responds with `ok` or the failures.
pub(super) async fn run(services: &Services, checks: Checks, query: &Query<'_>) -> Response<Bytes> {
    warn_about_unknown_excludes(checks, query);
    let mut healthy = true;
    let mut report = String::new();
    for check in checks.checks {
        let name = check.name();
        if !checks.single && query.contains("exclude", name) {
            continue;
        }
        let result = check.run(services).await;
        services.metrics.health.record(checks.kind, name, result.is_ok());
        match result {
            Ok(()) => report.push_str(&format!("[+]{name} ok\n")),
            Err(why) => {
                healthy = false;
                report.push_str(&format!("[-]{name} failed: {why}\n"));
            }
        }
    }
    if !healthy {
        tracing::error!(path = checks.kind, reason = report, "Health check error");
        return error(StatusCode::SERVICE_UNAVAILABLE, &report);
    }
    if checks.kind == "readyz" && !checks.single {
        // No check fails for this: the deletes that end it need a member that is ready, and not
        // restarted. The alarm exists in etcd too, whose page does not mention it.
        if let Some(refused) = WritesRefused::of(&services.engine.status())
            && refused != WritesRefused::Quota
        {
            report.push_str(&format!("[i]{}\n", refused.describe()));
        }
        if services.audience().sees_host() {
            report.push_str(&cluster_info(services));
            report.push_str(&services.metrics.encryption.lines());
        }
    }
    let body = if query.has("verbose") { format!("{report}ok\n") } else { "ok\n".to_owned() };
    let mut response = page(StatusCode::OK, PLAIN, body);
    let sniff = HeaderValue::from_static("nosniff");
    response.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, sniff);
    response
}

/// Describes the cluster's feature level and the member that limits it.
fn level(services: &Services, status: &engine::Status) -> String {
    let now = status.cluster.level();
    let own = services.engine.cluster().level();
    let held = engine::replication::held_back(&status.cluster, state::Level::NEWEST);
    let held = held.map_or_else(String::new, |by| format!(", held back by {by}"));
    format!("{now}; this member supports up to {own}{held}")
}

/// Returns informational lines on a shared journal and the leader. They are not checks.
fn cluster_info(services: &Services) -> String {
    let Some(journal) = services.journal() else { return String::new() };
    let status = services.engine.status();
    let leader = match status.leader.0 {
        0 => "unknown".to_owned(),
        leader => format!("{leader:x} since epoch {}, {:?} here", status.epoch, status.role),
    };
    let level = level(services, &status);
    format!("[i]journal: {}\n[i]writer: {leader}\n[i]level: {level}\n", journal.guarantee())
}

/// Warns about `exclude` parameters that name no check.
fn warn_about_unknown_excludes(checks: Checks, query: &Query<'_>) {
    let known = |name: &str| checks.checks.iter().any(|check| check.name() == name);
    let missing = query.all("exclude").filter(|name| !name.is_empty() && !known(name));
    let missing: Vec<String> = missing.map(|name| format!("{name:?}")).collect();
    if !missing.is_empty() && !checks.single {
        tracing::warn!(
            "missing-health-checks" = missing.join(","),
            "some health checks cannot be excluded"
        );
    }
}

/// Serves `/health`.
pub(super) async fn health(services: &Services, query: &Query<'_>) -> Response<Bytes> {
    match reason(services, query).await {
        None => {
            services.metrics.health.success.fetch_add(1, Relaxed);
            page(StatusCode::OK, PLAIN, "{\"health\":\"true\",\"reason\":\"\"}")
        }
        Some(reason) => {
            services.metrics.health.failures.fetch_add(1, Relaxed);
            tracing::warn!(reason, "/health error");
            unhealthy(&reason)
        }
    }
}

pub(super) fn unhealthy(reason: &str) -> Response<Bytes> {
    let body = serde_json::json!({"health": "false", "reason": reason}).to_string();
    error(StatusCode::SERVICE_UNAVAILABLE, &body)
}

async fn reason(services: &Services, query: &Query<'_>) -> Option<String> {
    let status = services.engine.status();
    for alarm in &status.alarms {
        let name = match alarm.alarm {
            AlarmType::NoSpace => "NOSPACE",
            AlarmType::Corrupt => "CORRUPT",
        };
        if !query.contains("exclude", name) {
            return Some(format!("ALARM {name}"));
        }
    }
    // Clients get the error of the NOSPACE alarm, so a probe that excludes the alarm excludes this
    // too.
    if let Some(refused) = WritesRefused::of(&status)
        && !query.contains("exclude", "NOSPACE")
    {
        return Some(format!("NOSPACE: {}", refused.describe()));
    }
    let serializable = query.is("serializable", "true");
    if !serializable && status.leader.0 == 0 {
        return Some("RAFT NO LEADER".to_owned());
    }
    read(services, serializable).await.err().map(|why| format!("RANGE ERROR:{why}"))
}

/// Checks that the member can serve a read.
async fn read(services: &Services, serializable: bool) -> Result<(), String> {
    let message = |error| services.audience().tell(Status::from(error)).message.into_owned();
    services.engine.serializable_view().map_err(message)?;
    // The member is alive meanwhile, and its liveness is a serializable read.
    if !serializable && services.engine.is_importing() {
        return Err(wire::status::IMPORTING.message.into_owned());
    }
    if services.engine.stopping() {
        return Err(message(engine::EngineError::Stopped));
    }
    if serializable {
        return Ok(());
    }
    services.engine.linearizable_view().await.map(drop).map_err(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths() {
        assert_eq!(find("/livez").unwrap().checks, LIVEZ);
        assert_eq!(find("/readyz").unwrap().checks, READYZ);
        assert_eq!(find("/readyz/non_learner").unwrap().checks, [Check::NonLearner]);
        for unknown in ["/livez/non_learner", "/readyz/", "/readyzx", "/live", "/"] {
            assert_eq!(find(unknown), None, "{unknown}");
        }
    }
}
