//! The Maintenance service: status, alarms, hashes and leadership transfer.

use std::time::{Duration, Instant};

use engine::EngineError;
use grpc::{Context, Status};
use observe::gauges::MIN_DB_SIZE;
use pb::alarm_request::AlarmAction as Action;
use state::{AlarmAction, AlarmType, Command, MemberId, Reply, Revision};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use wire::etcdserverpb as pb;
use wire::status;

use super::audience::Audience;
use super::pacing::cost;
use super::response::run_blocking;
use super::version::{ETCD_VERSION, version_of};
use super::{ServerState, authorize, cluster, translate, unexpected_reply};

const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

/// A hash reads the whole store and cannot be interrupted, so one runs at a time.
static HASHES: Semaphore = Semaphore::const_new(1);

pub(super) fn status(server: &ServerState) -> pb::StatusResponse {
    let status = server.engine.status();
    let downgrade = status.cluster.downgrade();
    let storage_version = version_of(&status.cluster);
    let mut errors = Vec::new();
    if status.leader.0 == 0 {
        errors.push("etcdserver: no leader".to_owned());
    }
    errors.extend(status.alarms.iter().map(alarm_text));
    let refused = engine::WritesRefused::of(&status);
    errors.extend(refused.filter(|it| *it != engine::WritesRefused::Quota).map(|it| it.describe()));
    pb::StatusResponse {
        header: Some(server.current_header()),
        version: ETCD_VERSION.to_owned(),
        db_size: signed(status.allocated_bytes.max(MIN_DB_SIZE)),
        leader: status.leader.0,
        raft_index: status.durable.0,
        raft_term: status.epoch.0,
        raft_applied_index: status.applied.0,
        errors,
        db_size_in_use: signed(status.in_use_bytes),
        is_learner: server.engine.cluster().is_learner(),
        storage_version: storage_version.to_string(),
        db_size_quota: status.quota.map_or(-1, signed),
        downgrade_info: Some(pb::DowngradeInfo {
            enabled: downgrade.is_some(),
            target_version: downgrade.map_or_else(String::new, |to| to.to_string()),
        }),
    }
}

pub(super) async fn alarm(
    server: &ServerState,
    audience: Audience,
    context: &Context,
    request: pb::AlarmRequest,
) -> Result<pb::AlarmResponse, Status> {
    let alarm = translate::alarm_type(request.alarm);
    let action = match Action::try_from(request.action) {
        Ok(Action::Activate) => AlarmAction::Activate,
        Ok(Action::Deactivate) => AlarmAction::Deactivate,
        Ok(Action::Get) | Err(_) => return list_alarms(server, alarm).await,
    };
    authorize::may_administer(server, context)?;
    // Alarm type NONE changes nothing, but the response is still linearizable.
    let Some(alarm) = alarm else {
        server.engine.linearizable_view().await?;
        return alarm_response(server, Vec::new());
    };

    // An alarm that names a member tells the operator that the members differ, so a tenant's own
    // names none.
    let mut member = MemberId(request.member_id);
    let is_raised = server.engine.status().alarms.contains(&state::Alarm { member, alarm });
    if !audience.sees_host() && alarm == AlarmType::Corrupt && !is_raised {
        member = MemberId(0);
    }
    let command = Command::Alarm { action, member, alarm };
    let outcome = server.commit(authorize::as_caller(server, context, command)?).await?;
    let Reply::Alarm(alarms) = outcome.result? else { return Err(unexpected_reply()) };
    alarm_response(server, alarms)
}

async fn list_alarms(
    server: &ServerState,
    only: Option<AlarmType>,
) -> Result<pb::AlarmResponse, Status> {
    server.engine.linearizable_view().await?;
    let mut alarms = server.engine.status().alarms;
    alarms.retain(|alarm| only.is_none_or(|only| alarm.alarm == only));
    alarm_response(server, alarms)
}

#[allow(clippy::unnecessary_wraps)]
fn alarm_response(
    server: &ServerState,
    alarms: Vec<state::Alarm>,
) -> Result<pb::AlarmResponse, Status> {
    let alarms = alarms.iter().map(translate::alarm_member).collect();
    Ok(pb::AlarmResponse { header: Some(server.current_header()), alarms })
}

/// A no-op with etcd's log lines and metric: space is reclaimed continuously.
pub(super) fn defragment(server: &ServerState) -> pb::DefragmentResponse {
    let started = Instant::now();
    tracing::info!("starting defragment");
    tracing::info!("finished defragment");
    server.metrics.store.defragment.observe(started.elapsed());
    pb::DefragmentResponse { header: None }
}

/// Transfers leadership. A transfer to the current leader succeeds without effect.
pub(super) async fn move_leader(
    server: &ServerState,
    request: pb::MoveLeaderRequest,
) -> Result<pb::MoveLeaderResponse, Status> {
    let engine = server.engine.status();
    if engine.leader != engine.member {
        return Err(status::NOT_LEADER);
    }
    let target = MemberId(request.target_id);
    let members = engine.cluster.members();
    if members.is_empty() {
        cluster::check_is_local(server, target.0).map_err(|_| status::BAD_TRANSFEREE)?;
    } else if members.get(&target).is_none_or(|member| member.learner) {
        return Err(status::BAD_TRANSFEREE);
    } else if is_observer(server, target) {
        return Err(status::TRANSFEREE_IS_OBSERVER);
    }
    if target != engine.member {
        tracing::info!(to = %target, "leadership transfer starting");
        let moved =
            timeout(TRANSFER_TIMEOUT, server.engine.cluster().transfer_leadership(Some(target)))
                .await;
        let moved = moved.unwrap_or(Err(EngineError::Timeout));
        moved.map_err(|reason| {
            tracing::warn!(%reason, "leadership transfer failed");
            status::TRANSFER_TIMED_OUT
        })?;
        tracing::info!("leadership transfer finished");
    }
    Ok(pb::MoveLeaderResponse { header: None })
}

/// The list of members does not record who runs with `--observer`.
fn is_observer(server: &ServerState, member: MemberId) -> bool {
    let overview = server.engine.cluster().overview();
    overview.iter().any(|standing| standing.member == member && standing.place.is_observer)
}

pub(super) async fn hash(server: &ServerState) -> Result<pb::HashResponse, Status> {
    pay_for_hash(server).await;
    let started = Instant::now();
    let view = server.engine.serializable_view()?;
    let header = Some(server.header(view.revision()));
    let hashed = run_blocking(&HASHES, move || view.hash(Revision(0))).await??;
    server.metrics.store.hash.observe(started.elapsed());
    Ok(pb::HashResponse { header, hash: hashed.hash })
}

pub(super) async fn hash_kv(
    server: &ServerState,
    request: pb::HashKvRequest,
) -> Result<pb::HashKvResponse, Status> {
    pay_for_hash(server).await;
    let started = Instant::now();
    let view = server.engine.serializable_view()?;
    let header = Some(server.header(view.revision()));
    let revision = Revision(request.revision);
    let hashed = run_blocking(&HASHES, move || view.hash(revision)).await??;
    server.metrics.store.hash_revision.observe(started.elapsed());
    Ok(pb::HashKvResponse {
        header,
        hash: hashed.hash,
        compact_revision: hashed.compact_revision.0,
        hash_revision: hashed.revision.0,
    })
}

/// A hash cannot pause, so an account pays for all of it before it begins.
async fn pay_for_hash(server: &ServerState) {
    let bytes = server.engine.status().in_use_bytes;
    server.pacing().proceed(cost::of_hashing(bytes)).await;
}

/// Formats an alarm as in etcd's `StatusResponse.errors`.
fn alarm_text(alarm: &state::Alarm) -> String {
    let name = match alarm.alarm {
        AlarmType::NoSpace => "NOSPACE",
        AlarmType::Corrupt => "CORRUPT",
    };
    match alarm.member.0 {
        0 => format!("alarm:{name}"),
        member => format!("memberID:{member} alarm:{name}"),
    }
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
