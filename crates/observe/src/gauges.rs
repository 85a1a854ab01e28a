//! The metrics that are read from the engine at each scrape, and so need no recording.

use std::collections::BTreeSet;

use basics::histogram::Histogram;
use engine::replication::Role;
use engine::{Engine, Status, WritesRefused};
use state::ClusterVersion;

use super::exposition::{Exposition, Labels};
use super::journal::SharedJournal;
use super::metrics::Metrics;
use super::series;
use super::series::Type::{Counter, Gauge};

/// Lower bound of the reported size: etcdctl and dashboards divide by it, and etcd's is never 0.
pub const MIN_DB_SIZE: u64 = 4096;

/// The parts of a running member from which its gauges are read.
pub struct Sources<'a> {
    /// The member's engine.
    pub engine: &'a Engine,
    /// What the member has recorded.
    pub metrics: &'a Metrics,
    /// The backend, if members share the journal.
    pub shared_journal: Option<&'a dyn SharedJournal>,
    /// The id of this member.
    pub member_id: u64,
    /// The version of etcd that this member reports.
    pub etcd_version: &'a str,
    /// The version that the cluster reports.
    pub cluster_version: ClusterVersion,
    /// False for the clients of an account, who do not see the disk and the backend that it shares
    /// with others.
    pub shows_machine: bool,
}

/// Writes the gauges of a running member, and the metrics of its peers and its backend.
pub fn expose(sources: &Sources<'_>, out: &mut Exposition) {
    identity(sources, out);
    server_status(sources, out);
    let status = sources.engine.status();
    refusals(&status, out);
    if sources.shows_machine {
        out.write(series::DISK_RESERVE_BYTES, status.reserved_bytes);
    }
    store(sources.engine, out);
    watches(sources.engine, out);
    always_zero(out);
}

/// Writes the gauges of a member that has no store yet. Those of the store are left out, because
/// zeros would be untrue.
pub fn expose_while_starting(etcd_version: &str, out: &mut Exposition) {
    versions(etcd_version, out);
    leadership(&Status::default(), out);
}

fn versions(etcd_version: &str, out: &mut Exposition) {
    let help = "Which version is running.";
    info_metric(out, "etcd_server_version", help, &[("server_version", etcd_version)]);
    out.begin(series::BUILD_INFO);
    out.sample(series::BUILD_INFO, [env!("CARGO_PKG_VERSION")], 1);
}

fn leadership(status: &Status, out: &mut Exposition) {
    let has_leader = status.leader.0 != 0;
    let help = "Whether or not a leader exists. 1 is existence, 0 is not.";
    out.single("etcd_server_has_leader", Gauge, help, u8::from(has_leader));

    let is_leader = has_leader && status.leader == status.member;
    let help = "Whether or not this member is a leader. 1 if is, 0 otherwise.";
    out.single("etcd_server_is_leader", Gauge, help, u8::from(is_leader));
}

fn info_metric(out: &mut Exposition, name: &str, help: &str, labels: Labels<'_>) {
    out.head(name, Gauge, help);
    out.value(name, labels, 1);
}

fn identity(sources: &Sources<'_>, out: &mut Exposition) {
    let id = format!("{:x}", sources.member_id);
    info_metric(
        out,
        "etcd_server_id",
        "Server or member ID in hexadecimal format. 1 for 'server_id' label with current ID.",
        &[("server_id", &id)],
    );
    versions(sources.etcd_version, out);
    let help = "Which cluster version is running.";
    let cluster = sources.cluster_version;
    let cluster = format!("{}.{}", cluster.major, cluster.minor);
    info_metric(out, "etcd_cluster_version", help, &[("cluster_version", &cluster)]);

    // As in etcd, the known peers include this member.
    let name = "etcd_network_known_peers";
    out.head(name, Gauge, "The current number of known peers.");
    let cluster = sources.engine.status().cluster;
    let mut known: BTreeSet<u64> = cluster.members().keys().map(|member| member.0).collect();
    known.insert(sources.member_id);
    for remote in &known {
        let remote = &format!("{remote:x}");
        out.value(name, &[("Local", &id), ("Remote", remote)], 1);
    }
    sources.metrics.peers.expose(out, &id);
}

/// Exposes etcd series that are always zero here, because dashboards and alerts treat an absent
/// series as a failure.
fn always_zero(out: &mut Exposition) {
    let never = [
        (
            "etcd_server_heartbeat_send_failures_total",
            Counter,
            "Always 0: there are no Raft heartbeats.",
        ),
        (
            "etcd_server_snapshot_apply_in_progress_total",
            Gauge,
            "Always 0: members do not send snapshots.",
        ),
        ("etcd_server_slow_read_indexes_total", Counter, "Always 0: there is no Raft read index."),
        ("etcd_disk_defrag_inflight", Gauge, "Always 0: there is no defragmentation."),
    ];
    for (name, kind, help) in never {
        out.single(name, kind, help, 0);
    }

    let latency = || Histogram::seconds(0.001, 14);
    let histograms = [
        ("etcd_snap_db_fsync_duration_seconds", "No other member sends snapshots.", latency()),
        (
            "etcd_snap_db_save_total_duration_seconds",
            "No other member sends snapshots.",
            Histogram::seconds(0.1, 10),
        ),
    ];
    for (name, help, histogram) in histograms {
        out.lone_histogram(name, help, &histogram);
    }
}

fn server_status(sources: &Sources<'_>, out: &mut Exposition) {
    let help = "The current revision of auth store.";
    let revision = sources.engine.auth().revision().0;
    out.single("etcd_debugging_auth_revision", Gauge, help, revision);
    let status = sources.engine.status();
    leadership(&status, out);
    let gauges = [
        (
            "etcd_server_is_learner",
            "Whether or not this member is a learner. 1 if is, 0 otherwise.",
            u64::from(sources.engine.cluster().is_learner()),
        ),
        (
            "etcd_server_proposals_pending",
            "The current number of pending proposals to commit.",
            status.pending as u64,
        ),
        (
            "etcd_server_proposals_committed_total",
            "The total number of consensus proposals committed.",
            status.durable.0.max(sources.metrics.store.durable()),
        ),
        (
            "etcd_server_proposals_applied_total",
            "The total number of consensus proposals applied.",
            status.applied.0,
        ),
        (
            "etcd_mvcc_db_total_size_in_bytes",
            "Total size of the underlying database physically allocated in bytes.",
            status.allocated_bytes.max(MIN_DB_SIZE),
        ),
        (
            "etcd_mvcc_db_total_size_in_use_in_bytes",
            "Total size of the underlying database logically in use in bytes.",
            status.in_use_bytes,
        ),
    ];
    for (name, help, value) in gauges {
        out.single(name, Gauge, help, value);
    }
    out.write(series::CHECKPOINT_POSITION, status.checkpoint.0);
    out.write(series::LEASES, status.leases);

    // Alerts divide by it: without a limit it must not be zero.
    let quota = status.quota.map_or(-1.0, |quota| quota as f64);
    let help = "Current backend storage quota size in bytes.";
    out.single("etcd_server_quota_backend_bytes", Gauge, help, quota);
    let name = "etcd_server_leader_changes_seen_total";
    out.single(name, Counter, "The number of leader changes seen.", status.leader_changes);

    journal(&status, out);
    cluster(sources, &status, out);
    lags(sources, &status, out);
    alarms(&status, out);
    damage(&status.damage, out);
}

fn damage(report: &storage::values::DamageReport, out: &mut Exposition) {
    out.write(series::VALUES_DAMAGED, report.damaged);
    out.write(series::VALUES_HEALED_TOTAL, report.healed);
    out.write(series::VALUES_CHECKED_BYTES_TOTAL, report.checked_bytes);
    out.write(series::VALUES_CHECK_PASSES_TOTAL, report.passes);
}

/// Exposes the backlog of apply, watch, compaction and checkpoints.
fn lags(sources: &Sources<'_>, status: &Status, out: &mut Exposition) {
    let durable = status.durable.0.max(sources.metrics.store.durable());
    let seen = sources.engine.hub().seen();
    let revision = sources.engine.view().revision();
    out.write(series::APPLY_LAG_ENTRIES, durable - status.applied.0);
    out.write(series::WATCH_LAG_REVISIONS, revision.0.saturating_sub(seen.0).unsigned_abs());
    out.write(series::COMPACTION_REMAINING_REVISIONS, status.compaction_left);
    out.write(series::CHECKPOINT_BYTES, status.checkpoint_bytes);
    out.write(series::VALUES_DISK_BYTES, status.values.on_disk);
    out.write(series::VALUES_AWAITED_BYTES, status.values.awaited);
    out.write(series::VALUES_MEMORY_BYTES, status.values.in_memory);
    out.write(series::KEYS_MEMORY_BYTES, status.values.keys);

    let seconds = |at: state::Timestamp| at.0 as f64 / 1e3;
    out.write(series::CHECKPOINT_TIME_SECONDS, status.checkpoint_at.map_or(0.0, seconds));
    out.write(series::RECOVERY_DURATION_SECONDS, status.recovery.as_secs_f64());
    let name = "etcd_debugging_server_lease_expired_total";
    out.single(name, Counter, "The total number of expired leases.", status.leases_expired);
}

fn journal(status: &Status, out: &mut Exposition) {
    out.write(series::JOURNAL_BODY_BYTES_TOTAL, status.appended_bytes);
    out.write(series::JOURNAL_BATCHES_TOTAL, status.batches);
    out.write(series::COMMANDS_TOTAL, status.committed);
}

/// Exposes the role, feature levels and backend metrics of a member of a shared journal.
fn cluster(sources: &Sources<'_>, status: &Status, out: &mut Exposition) {
    let Some(journal) = sources.shared_journal else { return };
    let roles = [Role::Leader, Role::Follower, Role::Detached, Role::Candidate];
    for (series, labels) in [
        (series::MEMBER_ROLE, ["leader", "follower", "detached", "candidate"]),
        (series::REPLICA_ROLE, ["writer", "follower", "guest", "claiming"]),
    ] {
        out.begin(series);
        for (role, label) in roles.into_iter().zip(labels) {
            out.sample(series, [label], u8::from(role == status.role));
        }
    }

    out.write(series::EPOCH, status.epoch.0);
    out.write(series::LEVEL, status.cluster.level().0);
    let lowest = status.cluster.lowest().map_or(0, |(_, lowest)| lowest.level.0);
    out.write(series::LEVEL_LOWEST_MEMBER, lowest);
    out.write(series::LEVEL_OWN, sources.engine.cluster().level().0);
    out.write(series::MEMBERS, status.cluster.members().len());
    if sources.shows_machine {
        journal.expose(out);
    }
}

fn refusals(status: &Status, out: &mut Exposition) {
    out.begin(series::WRITES_REFUSED);
    for reason in WritesRefused::ALL {
        out.sample(series::WRITES_REFUSED, [reason.name()], u8::from(reason.holds(status)));
    }
}

fn alarms(status: &Status, out: &mut Exposition) {
    let name = "etcd_debugging_server_alarms";
    out.head(name, Gauge, "Alarms for every member in cluster.");
    for alarm in &status.alarms {
        let member = format!("{:x}", alarm.member.0);
        let kind = match alarm.alarm {
            state::AlarmType::NoSpace => "NOSPACE",
            state::AlarmType::Corrupt => "CORRUPT",
        };
        out.value(name, &[("alarm_type", kind), ("server_id", &member)], 1);
    }
}

fn store(engine: &Engine, out: &mut Exposition) {
    let view = engine.view();
    let gauges = [
        ("etcd_debugging_mvcc_keys_total", "Total number of keys.", view.len() as i64),
        (
            "etcd_debugging_mvcc_current_revision",
            "The current revision of store.",
            view.revision().0,
        ),
        (
            "etcd_debugging_mvcc_compact_revision",
            "The revision of the last compaction in store.",
            view.compact_revision().0,
        ),
    ];
    for (name, help, value) in gauges {
        out.single(name, Gauge, help, value);
    }
}

fn watches(engine: &Engine, out: &mut Exposition) {
    let counts = engine.hub().counts();
    let gauges = [
        (
            "etcd_debugging_mvcc_watch_stream_total",
            "Total number of watch streams.",
            counts.streams as u64,
        ),
        ("etcd_debugging_mvcc_watcher_total", "Total number of watchers.", counts.watchers as u64),
        (
            "etcd_debugging_mvcc_slow_watcher_total",
            "Total number of unsynced slow watchers.",
            counts.slow_watchers as u64,
        ),
        (
            "etcd_debugging_mvcc_pending_events_total",
            "Total number of pending events to be sent.",
            counts.pending,
        ),
    ];
    for (name, help, value) in gauges {
        out.single(name, Gauge, help, value);
    }
    let name = "etcd_debugging_mvcc_events_total";
    out.single(name, Counter, "Total number of events sent by this member.", counts.events_sent);
}
