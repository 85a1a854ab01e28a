//! The metrics that are read from the engine at each scrape, and so need no recording.

use std::collections::BTreeSet;

use basics::histogram::Histogram;
use engine::replication::Role;
use engine::{Engine, Status, WritesRefused};
use state::ClusterVersion;

use super::exposition::Type::{Counter, Gauge};
use super::exposition::{Exposition, Labels};
use super::journal::SharedJournal;
use super::metrics::Metrics;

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
        let help = "Disk space that is held back for deletes and compaction.";
        out.single("meridian_disk_reserve_bytes", Gauge, help, status.reserved_bytes);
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
    let name = "meridian_build_info";
    info_metric(out, name, "The version of Meridian.", &[("version", env!("CARGO_PKG_VERSION"))]);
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
        (
            "meridian_checkpoint_position",
            "Slot of the newest durable checkpoint.",
            status.checkpoint.0,
        ),
        ("meridian_leases", "Number of leases.", status.leases as u64),
    ];
    for (name, help, value) in gauges {
        out.single(name, Gauge, help, value);
    }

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
    let help = "Versions of keys whose value cannot be read.";
    out.single("meridian_values_damaged", Gauge, help, report.damaged);
    let help = "Damaged values that were replaced by a good copy.";
    out.single("meridian_values_healed_total", Counter, help, report.healed);
    let help = "Bytes of values that the background check has read.";
    out.single("meridian_values_checked_bytes_total", Counter, help, report.checked_bytes);
    let help = "Times that the background check has read all value files.";
    out.single("meridian_values_check_passes_total", Counter, help, report.passes);
}

/// Exposes the backlog of apply, watch, compaction and checkpoints.
fn lags(sources: &Sources<'_>, status: &Status, out: &mut Exposition) {
    let durable = status.durable.0.max(sources.metrics.store.durable());
    let seen = sources.engine.hub().seen();
    let revision = sources.engine.view().revision();
    let gauges = [
        (
            "meridian_apply_lag_entries",
            "Entries of the journal that are durable and not applied.",
            durable - status.applied.0,
        ),
        (
            "meridian_watch_lag_revisions",
            "Published revisions not yet dispatched to watchers.",
            revision.0.saturating_sub(seen.0).unsigned_abs(),
        ),
        (
            "meridian_compaction_remaining_revisions",
            "Revisions that compaction has yet to process.",
            status.compaction_left,
        ),
        ("meridian_checkpoint_bytes", "Size of the newest checkpoint.", status.checkpoint_bytes),
        ("meridian_values_disk_bytes", "Values in value files.", status.values.on_disk),
        (
            "meridian_values_awaited_bytes",
            "Value files that are still to be fetched from the shared checkpoint.",
            status.values.awaited,
        ),
        (
            "meridian_values_memory_bytes",
            "Recent records, whole in memory.",
            status.values.in_memory,
        ),
        ("meridian_keys_memory_bytes", "All other keys, and the index.", status.values.keys),
    ];
    for (name, help, value) in gauges {
        out.single(name, Gauge, help, value);
    }

    let seconds = |at: state::Timestamp| at.0 as f64 / 1e3;
    let name = "meridian_checkpoint_time_seconds";
    let help = "When the newest checkpoint was written, in unix time; 0 if there is none.";
    out.single(name, Gauge, help, status.checkpoint_at.map_or(0.0, seconds));
    let name = "meridian_recovery_duration_seconds";
    out.single(name, Gauge, "Duration of recovery at startup.", status.recovery.as_secs_f64());
    let name = "etcd_debugging_server_lease_expired_total";
    out.single(name, Counter, "The total number of expired leases.", status.leases_expired);
}

fn journal(status: &Status, out: &mut Exposition) {
    let counters = [
        (
            "meridian_journal_body_bytes_total",
            "Bytes of entries appended to the journal, without framing.",
            status.appended_bytes,
        ),
        ("meridian_journal_batches_total", "Batches appended to the journal.", status.batches),
        ("meridian_commands_total", "Commands appended to the journal.", status.committed),
    ];
    for (name, help, value) in counters {
        out.single(name, Counter, help, value);
    }
}

/// Exposes the role, feature levels and backend metrics of a member of a shared journal.
fn cluster(sources: &Sources<'_>, status: &Status, out: &mut Exposition) {
    let Some(journal) = sources.shared_journal else { return };
    let roles = [Role::Leader, Role::Follower, Role::Detached, Role::Candidate];
    for (name, help, labels) in [
        (
            "meridian_member_role",
            "1 for the current role of this member.",
            ["leader", "follower", "detached", "candidate"],
        ),
        (
            "meridian_replica_role",
            "The older name of meridian_member_role.",
            ["writer", "follower", "guest", "claiming"],
        ),
    ] {
        out.head(name, Gauge, help);
        for (role, label) in roles.into_iter().zip(labels) {
            out.value(name, &[("role", label)], u8::from(role == status.role));
        }
    }

    let help = "The current epoch; it grows by one with each leader change.";
    out.single("meridian_epoch", Gauge, help, status.epoch.0);
    let help = "The feature level of the cluster.";
    out.single("meridian_level", Gauge, help, status.cluster.level().0);
    let help = "The lowest feature level of any member; the cluster level rises to it.";
    let lowest = status.cluster.lowest().map_or(0, |(_, lowest)| lowest.level.0);
    out.single("meridian_level_lowest_member", Gauge, help, lowest);
    let help = "The feature level that this member announces.";
    out.single("meridian_level_own", Gauge, help, sources.engine.cluster().level().0);
    let help = "Number of cluster members.";
    out.single("meridian_members", Gauge, help, status.cluster.members().len());
    if sources.shows_machine {
        journal.expose(out);
    }
}

fn refusals(status: &Status, out: &mut Exposition) {
    let name = "meridian_writes_refused";
    out.head(name, Gauge, "1 while writes that add data are refused for this reason.");
    for reason in WritesRefused::ALL {
        out.value(name, &[("reason", reason.name())], u8::from(reason.holds(status)));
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
