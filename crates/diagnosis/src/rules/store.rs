//! Rules for the states in which a member or its store refuses writes or holds them back.
//!
//! The matches here have no default, so that a new state of the engine needs a finding.

use basics::human_size;
use basics::settings::WhenFull;
use engine::{StopReason, WritesRefused};
use state::{AlarmType, ImportPhase, LONG_REVISIONS};
use storage::values::Pressure;
use wire::doctor::Severity::{Critical, Notice, Warning};

use crate::check::Check;
use crate::facts::{Runtime, Settings};
use crate::findings::Findings;

const LARGE_HISTORY_BYTES: u64 = 1 << 30;
/// A delete frees nothing until a compaction at or after its revision, which is not known yet.
const DELETE_AND_COMPACT: &str = "delete keys and then discard the history with \
    `etcdctl compact \"$(etcdctl endpoint status -w json | jq '.[0].Status.header.revision')\"`";

/// The states that concern this member alone.
pub(super) fn check_member(runtime: &Runtime, out: &mut Findings) {
    if runtime.is_stopping && runtime.diverged.is_none() {
        let problem = match runtime.status.stop_reason {
            None => "The member is stopping.",
            Some(StopReason::Removed) => "The member is stopping, because it was removed.",
            Some(StopReason::Overtaken) => "The member is about to load its state again.",
            Some(StopReason::Displaced) => "A newer process has started as this member.",
            Some(StopReason::Diverged | StopReason::Failed) => "The member has failed.",
        };
        let remedy = "Use another member meanwhile. The last line of its log says what to do.";
        out.add(Critical, Check::Stopping, problem, remedy);
    }

    for refused in WritesRefused::ALL.into_iter().filter(|it| it.holds(&runtime.status)) {
        match refused {
            WritesRefused::Disk | WritesRefused::Descriptors | WritesRefused::Journal => {
                let cause = refused.cause();
                let problem = format!("Writes that add data are refused, because {cause}.");
                out.add(Critical, Check::Writes, problem, refused.remedy());
            }
            // `check` has more to say about these.
            WritesRefused::Memory | WritesRefused::Quota => {}
        }
    }

    if let Some(when_full) = runtime.audit_blocked {
        let (severity, consequence) = match when_full {
            WhenFull::Wait => (Critical, "the requests that it records wait"),
            WhenFull::Refuse => (Critical, "the requests that it records are refused"),
            WhenFull::Drop => (Warning, "records are lost once its queue is full"),
        };
        let problem = format!("The audit log cannot be written, so {consequence}.");
        let remedy = "Make room at `output` of --audit-policy, or fix what reads from it.";
        out.add(severity, Check::Audit, problem, remedy);
    }
}

pub(super) fn check_checkpoint(runtime: &Runtime, out: &mut Findings) {
    if runtime.status.lacks_shared_checkpoint {
        let problem = "The backend lacks a checkpoint that reaches its journal, so a member with \
                       an empty disk could not start from it alone.";
        let remedy = "Keep the members' data directories, and the folder of --archive, until the \
                      leader has stored one, which it does by itself. If this lasts, see its log.";
        out.add(Warning, Check::SharedCheckpoint, problem, remedy);
    }

    let Some(error) = &runtime.status.checkpoint_error else { return };
    if !out.has_critical(&[Check::Writes, Check::Disk]) {
        let problem = format!("The last checkpoint has failed, so the journal grows: {error}");
        let remedy = "Fix what the error names. The member tries again by itself.";
        out.add(Warning, Check::Checkpoint, problem, remedy);
    }
}

/// The states that all members share.
pub(super) fn check(settings: &Settings, runtime: &Runtime, out: &mut Findings) {
    // A member that finds a difference names a member, which the clients of an account cannot.
    let cluster = &runtime.status.cluster;
    let names_a_member = runtime.status.alarms.iter().any(|alarm| {
        let is_member =
            cluster.members().contains_key(&alarm.member) || cluster.is_removed(alarm.member);
        alarm.alarm == AlarmType::Corrupt && is_member
    });
    if runtime.has_alarm(AlarmType::Corrupt) && settings.is_account() && !names_a_member {
        out.add(
            Critical,
            Check::ClientAlarm,
            "A client has raised the CORRUPT alarm, or a snapshot has brought it along. Requests \
             are refused meanwhile.",
            "Unless that is intended, run `etcdctl alarm disarm` in the account.",
        );
    } else if runtime.has_alarm(AlarmType::Corrupt) {
        out.add(
            Critical,
            Check::Corruption,
            "The CORRUPT alarm is raised: members disagree on the data.",
            "Stop the member that `etcdctl alarm list` names and run `meridian check DATA_DIR`.",
        );
    }
    check_import(runtime, out);
    check_quota(settings, runtime, out);
    check_history(runtime, out);
    check_memory(runtime, out);

    if runtime.status.revision >= LONG_REVISIONS {
        let problem = "Revisions have more than 14 digits. Clients in Lua, such as APISIX and \
                       others that use lua-resty-etcd, round them, so their watches miss events \
                       and their comparisons fail. Kubernetes, Patroni and clients in Go, Java, \
                       Python or JavaScript are not affected.";
        let remedy = "Without such clients, do nothing. Otherwise copy their keys into a new store \
                      with `etcdctl make-mirror`, and restart them there.";
        out.add(Notice, Check::LongRevisions, problem, remedy);
    }
}

fn check_import(runtime: &Runtime, out: &mut Findings) {
    let Some(intake) = &runtime.status.intake else { return };
    let (clients, remedy) = match intake.phase {
        ImportPhase::Copying => {
            ("refused", "Keep `meridian import` running until the first copy is complete.")
        }
        ImportPhase::Following => {
            ("refused", "Keep `meridian import` running, and end it with `--cut-over`.")
        }
        ImportPhase::Fencing | ImportPhase::Verified(_) => (
            "held, and the source may be fenced",
            "Finish with `meridian import --cut-over`. Without that flag, the command lifts the \
             fence and follows again.",
        ),
    };
    let problem = format!(
        "The store is being imported from {}, and is at revision {}. Clients are {clients}.",
        intake.source, runtime.status.revision
    );
    out.add(Critical, Check::Import, problem, remedy);
}

fn check_quota(settings: &Settings, runtime: &Runtime, out: &mut Findings) {
    let used = runtime.status.in_use_bytes;
    let setting = if settings.is_account() {
        "`quota` in the account's document"
    } else {
        "--quota-backend-bytes"
    };
    let make_room = format!("Raise {setting}, or {DELETE_AND_COMPACT}.");
    if runtime.has_alarm(AlarmType::NoSpace) {
        let problem = "The NOSPACE alarm is raised: the quota or a disk is full, and writes fail.";
        let remedy = make_room + " An alarm that was raised by hand needs `etcdctl alarm disarm`.";
        out.add(Critical, Check::Quota, problem, remedy);
    } else if let Some(quota) = runtime.status.quota.filter(|quota| used > quota / 5 * 4) {
        let problem =
            format!("The store uses {} of its quota of {}.", human_size(used), human_size(quota));
        out.add(Warning, Check::Quota, problem, make_room);
    }
}

fn check_history(runtime: &Runtime, out: &mut Findings) {
    let live = runtime.live_bytes;
    let history = runtime.status.in_use_bytes.saturating_sub(live);

    // A store that is compacted now and then has much history in between, so it is given more room
    // than one that has never been.
    let share = if runtime.was_compacted { 2 } else { 4 };
    let fills_quota = runtime.status.quota.is_some_and(|quota| history > live.max(quota / share));
    if fills_quota || history > LARGE_HISTORY_BYTES.max(live * 10) {
        let [history, live] = [history, live].map(human_size);
        let problem = format!("Old revisions take {history}, the current keys {live}.");
        let remedy = format!(
            "Start with --auto-compaction-retention=1h, or discard the history with `etcdctl \
             compact {}`.",
            runtime.status.revision
        );
        out.add(Warning, Check::History, problem, remedy);
    }
}

fn check_memory(runtime: &Runtime, out: &mut Findings) {
    let values = &runtime.status.values;
    match values.pressure {
        Pressure::None => {}
        Pressure::SlowDisk => {
            let problem = "Writes wait because the disk takes values more slowly than they arrive.";
            out.add(Warning, Check::Memory, problem, "Raise --memory-limit, or use a faster disk.");
        }
        Pressure::FailingDisk => {
            let problem = "Values can neither stay in memory nor go to disk, and writes fail.";
            out.add(Critical, Check::Memory, problem, "Make room in --data-dir.");
        }
        Pressure::TooManyKeys => {
            let keys = human_size(values.keys);
            let problem = format!("The keys take {keys} and get no more memory, so writes fail.");
            let remedy = format!("Raise --memory-limit, or {DELETE_AND_COMPACT}.");
            out.add(Critical, Check::Memory, problem, remedy);
        }
    }
}
