//! Rules for a running member and its store.

use std::time::Duration;

use basics::human_size;
use engine::replication::Role;
use engine::{Pressure, WritesRefused};
use state::AlarmType;
use wire::doctor::Severity::{Critical, Warning};

use super::format::period;
use crate::facts::{Gauges, Journal, Runtime};
use crate::findings::Findings;

const SLOW_READ: Duration = Duration::from_secs(2);
/// A mean over fewer appends says little.
const MIN_APPENDS: f64 = 100.0;
const LARGE_HISTORY_BYTES: u64 = 1 << 30;

pub(super) fn check_member(runtime: &Runtime, journal: &Journal, out: &mut Findings) {
    check_replication(runtime, out);
    let gauges = &runtime.gauges;
    check_appends(gauges, journal, out);
    check_archive(gauges, out);
    for refused in [WritesRefused::Disk, WritesRefused::Descriptors, WritesRefused::Journal] {
        if refused.holds(&runtime.status) {
            let problem = format!("Writes that add data are refused, because {}.", refused.cause());
            out.add(Critical, "writes", problem, refused.remedy());
        }
    }
    let open = gauges.open_files;
    let max = gauges.max_files;
    if max > 0.0 && open > 0.8 * max {
        let remedy = "Find the client with `ss -tn`, or raise LimitNOFILE in the systemd unit.";
        out.add(
            Warning,
            "open-files",
            format!("{open} of {max} file descriptors are in use."),
            remedy,
        );
    }
    if gauges.encryption_problems > 0.0 {
        let problem = "The KMS, the key file or the key rotation is failing.";
        out.add(Warning, "encryption", problem, "`meridian status URL` shows the error.");
    }
}

fn check_replication(runtime: &Runtime, out: &mut Findings) {
    let remedy = "Check the journal's storage and this member's log: `journalctl -u meridian`.";
    match &runtime.read {
        Err(why) => {
            out.add(Critical, "read", format!("A linearizable read failed: {why}."), remedy)
        }
        Ok(took) if *took > SLOW_READ => {
            let problem = format!("Catching up with the journal for a read took {took:.1?}.");
            out.add(Warning, "lag", problem, remedy);
        }
        Ok(_) => {}
    }
    if runtime.status.role == Role::Detached {
        out.add(
            Warning,
            "leader",
            "This member cannot reach the leader, so its writes are slow.",
            "Check the firewall and the certificates for the peer URLs in `etcdctl member list`.",
        );
    } else if runtime.status.leader.0 == 0 {
        out.add(Critical, "leader", "This member has no leader, so writes wait.", remedy);
    }
}

fn check_appends(gauges: &Gauges, journal: &Journal, out: &mut Findings) {
    let (limit_ms, remedy) = match journal {
        Journal::File => (50.0, "Give the data directory a faster disk; see `iostat -x 1`."),
        Journal::Postgres(_) => (100.0, "Check the database's disk, standbys and distance."),
        _ => (500.0, "Run the members in the region of the journal's storage."),
    };
    let mean_ms = 1000.0 * gauges.append_seconds / gauges.appends;
    if gauges.appends >= MIN_APPENDS && mean_ms > limit_ms {
        let problem = format!("Appends have taken {mean_ms:.0} ms on average since the start.");
        out.add(Warning, "latency", problem, remedy);
    }
    let throttled = gauges.throttled_requests;
    if throttled > gauges.appends.max(MIN_APPENDS) / 20.0 {
        out.add(
            Warning,
            "throttling",
            format!("Cosmos DB has throttled {throttled} requests since the start."),
            "Buy more with `az cosmosdb sql container throughput update`.",
        );
    }
}

fn check_archive(gauges: &Gauges, out: &mut Findings) {
    let lag = gauges.archive_lag_seconds;
    let failures = gauges.archive_failures;
    if lag > if failures > 0.0 { 10.0 } else { 60.0 } {
        out.add(
            if lag > 3600.0 { Critical } else { Warning },
            "archive-lag",
            format!(
                "The archive is {} behind, and {failures} operations on it have failed. Newer \
                 writes have no backup, and the journal cannot be trimmed.",
                period(lag as u64)
            ),
            "Test the archive with `meridian backup list URL`; this member's log has the error.",
        );
    }
}

pub(super) fn check_store(runtime: &Runtime, out: &mut Findings) {
    let status = &runtime.status;
    let raised = |kind| status.alarms.iter().any(|alarm| alarm.alarm == kind);
    if raised(AlarmType::Corrupt) {
        out.add(
            Critical,
            "corruption",
            "The CORRUPT alarm is raised: members disagree on the data.",
            "Stop the member that `etcdctl alarm list` names and run `meridian check DATA_DIR`.",
        );
    }
    let compact = format!("discard the history with `etcdctl compact {}`", status.revision.0);
    let make_room = format!("Raise --quota-backend-bytes, or delete keys and {compact}.");
    let used = status.in_use_bytes;
    if raised(AlarmType::NoSpace) {
        let problem = "The NOSPACE alarm is raised: the quota or a disk is full, and writes fail.";
        out.add(Critical, "quota", problem, make_room);
    } else if let Some(quota) = status.quota.filter(|quota| used > quota / 5 * 4) {
        let problem =
            format!("The store uses {} of its quota of {}.", human_size(used), human_size(quota));
        out.add(Warning, "quota", problem, make_room);
    }
    let keys = human_size(status.values.keys);
    match status.values.pressure {
        Pressure::None => {}
        Pressure::SlowDisk => {
            let problem = "Writes wait because the disk takes values more slowly than they arrive.";
            out.add(Warning, "memory", problem, "Raise --memory-limit, or use a faster disk.");
        }
        Pressure::FailingDisk => {
            let problem = "Values can neither stay in memory nor go to disk, and writes fail.";
            out.add(Critical, "memory", problem, "Make room in --data-dir.");
        }
        Pressure::TooManyKeys => {
            let problem = format!("The keys fill the memory limit with {keys}, and writes fail.");
            let remedy = format!("Raise --memory-limit, or delete keys and {compact}.");
            out.add(Critical, "memory", problem, remedy);
        }
    }
    let history = used.saturating_sub(runtime.live_bytes);
    if history > LARGE_HISTORY_BYTES.max(runtime.live_bytes * 10) {
        let [history, live] = [history, runtime.live_bytes].map(human_size);
        let problem = format!("Old revisions take {history}, the current keys {live}.");
        let remedy = format!("Start with --auto-compaction-retention=1h, or {compact}.");
        out.add(Warning, "history", problem, remedy);
    }
}
