//! The Maintenance service: status, alarms, hashes and leadership transfer.

use std::time::{Duration, Instant};

use engine::EngineError;
use engine::etcd::STORAGE_VERSION;
use state::{AlarmAction, AlarmType, Cluster, ClusterVersion, Command, MemberId, Reply, Revision};

use tokio::time::timeout;

use super::{Services, mismatched, range, status, translate};
use crate::grpc::{Context, Status};
use crate::wire::etcdserverpb as pb;
use pb::alarm_request::AlarmAction as Action;

/// The etcd version reported to clients.
pub const ETCD_VERSION: &str = "3.7.1";
/// The matching cluster and storage version, unless a downgrade or an older member lowers it.
pub const VERSION: ClusterVersion = STORAGE_VERSION;
/// Lower bound of the reported size: etcdctl and dashboards divide by it, and etcd's is never 0.
pub(crate) const SMALLEST_SIZE: u64 = 4096;
const HANDING_OVER: Duration = Duration::from_secs(5);

pub(super) fn version_of(cluster: &Cluster) -> ClusterVersion {
    let spoken = cluster.version().unwrap_or(VERSION).min(VERSION);
    cluster.downgrade().map_or(spoken, |to| to.min(spoken))
}

impl Services {
    pub(super) fn status(&self) -> pb::StatusResponse {
        let status = self.engine.status();
        let downgrade = status.cluster.downgrade();
        let storage_version = version_of(&status.cluster);
        let mut errors = Vec::new();
        if status.leader.0 == 0 {
            errors.push("etcdserver: no leader".to_owned());
        }
        errors.extend(status.alarms.iter().map(alarm_text));
        pb::StatusResponse {
            header: Some(self.header_now()),
            version: ETCD_VERSION.to_owned(),
            db_size: signed(status.allocated_bytes.max(SMALLEST_SIZE)),
            leader: status.leader.0,
            raft_index: status.durable.0,
            raft_term: status.epoch.0,
            raft_applied_index: status.applied.0,
            errors,
            db_size_in_use: signed(status.in_use_bytes),
            is_learner: self.engine.cluster().is_learner(),
            storage_version: storage_version.to_string(),
            db_size_quota: status.quota.map_or(-1, signed),
            downgrade_info: Some(pb::DowngradeInfo {
                enabled: downgrade.is_some(),
                target_version: downgrade.map_or_else(String::new, |to| to.to_string()),
            }),
        }
    }

    pub(super) async fn alarm(
        &self,
        context: &Context,
        request: pb::AlarmRequest,
    ) -> Result<pb::AlarmResponse, Status> {
        let alarm = translate::alarm_type(request.alarm);
        let action = match Action::try_from(request.action) {
            Ok(Action::Activate) => AlarmAction::Activate,
            Ok(Action::Deactivate) => AlarmAction::Deactivate,
            Ok(Action::Get) | Err(_) => return self.alarms(alarm).await,
        };
        self.may_administer(context)?;
        // Alarm type NONE changes nothing, but the response is still linearizable.
        let Some(alarm) = alarm else {
            self.engine.linearizable_view().await?;
            return self.alarm_reply(Vec::new());
        };
        let command = Command::Alarm { action, member: MemberId(request.member_id), alarm };
        let outcome = self.commit(self.by(context, command)?).await?;
        let Reply::Alarm(alarms) = outcome.result? else { return Err(mismatched()) };
        self.alarm_reply(alarms)
    }

    async fn alarms(&self, only: Option<AlarmType>) -> Result<pb::AlarmResponse, Status> {
        self.engine.linearizable_view().await?;
        let mut alarms = self.engine.status().alarms;
        alarms.retain(|alarm| only.is_none_or(|only| alarm.alarm == only));
        self.alarm_reply(alarms)
    }

    #[allow(clippy::unnecessary_wraps)]
    fn alarm_reply(&self, alarms: Vec<state::Alarm>) -> Result<pb::AlarmResponse, Status> {
        let alarms = alarms.iter().map(translate::alarm_member).collect();
        Ok(pb::AlarmResponse { header: Some(self.header_now()), alarms })
    }

    /// A no-op with etcd's log lines and metric: space is reclaimed continuously.
    pub(super) fn defragment(&self) -> pb::DefragmentResponse {
        let began = Instant::now();
        tracing::info!("starting defragment");
        tracing::info!("finished defragment");
        self.metrics.store.defragment.observe(began.elapsed());
        pb::DefragmentResponse { header: None }
    }

    /// Transfers leadership. A transfer to the current leader succeeds without effect.
    pub(super) async fn move_leader(
        &self,
        request: pb::MoveLeaderRequest,
    ) -> Result<pb::MoveLeaderResponse, Status> {
        let engine = self.engine.status();
        if engine.leader != engine.member {
            return Err(status::NOT_LEADER);
        }
        let target = MemberId(request.target_id);
        let members = engine.cluster.members();
        if members.is_empty() {
            self.known(target.0).map_err(|_| status::BAD_TRANSFEREE)?;
        } else if members.get(&target).is_none_or(|member| member.learner) {
            return Err(status::BAD_TRANSFEREE);
        }
        if target != engine.member {
            tracing::info!(to = %format_args!("{:x}", target.0), "leadership transfer starting");
            let moved =
                timeout(HANDING_OVER, self.engine.cluster().transfer_leadership(Some(target)))
                    .await;
            let moved = moved.unwrap_or(Err(EngineError::Timeout));
            moved.map_err(|reason| {
                tracing::warn!(%reason, "leadership transfer failed");
                status::TRANSFER_TOO_LONG
            })?;
            tracing::info!("leadership transfer finished");
        }
        Ok(pb::MoveLeaderResponse { header: None })
    }

    pub(super) async fn hash(&self) -> Result<pb::HashResponse, Status> {
        let began = Instant::now();
        let view = self.engine.serializable_view()?;
        let header = Some(self.header(view.revision()));
        let hashed = range::aside(move || view.hash(Revision(0))).await??;
        self.metrics.store.hash.observe(began.elapsed());
        Ok(pb::HashResponse { header, hash: hashed.hash })
    }

    pub(super) async fn hash_kv(
        &self,
        request: pb::HashKvRequest,
    ) -> Result<pb::HashKvResponse, Status> {
        let began = Instant::now();
        let view = self.engine.serializable_view()?;
        let header = Some(self.header(view.revision()));
        let revision = Revision(request.revision);
        let hashed = range::aside(move || view.hash(revision)).await??;
        self.metrics.store.hash_revision.observe(began.elapsed());
        Ok(pb::HashKvResponse {
            header,
            hash: hashed.hash,
            compact_revision: hashed.compact_revision.0,
            hash_revision: hashed.revision.0,
        })
    }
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
