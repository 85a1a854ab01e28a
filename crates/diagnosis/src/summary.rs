//! The parts of a diagnosis that describe and do not judge: the members, and the store at a glance.

use engine::level::held_back;
use state::{AlarmType, Level, MemberId};
use wire::doctor::{Backup, Detail, Job, Journal, Member, Progress, Standing, Summary};

use crate::facts::{Runtime, Settings};
use crate::gather::Running;
use crate::peers::JobProgress;
use crate::peers::Position;
use crate::rules::SLOW_READ;

/// All members by name. A file journal lists none, and has this one.
pub(super) fn members(local: &Running<'_>, settings: &Settings, runtime: &Runtime) -> Vec<Member> {
    let Runtime { status, survey, .. } = runtime;
    let progress = |position: &Position| Progress {
        role: position.role.clone(),
        revision: position.revision.0,
        lag_entries: survey.lag(position),
        version: position.version.clone(),
    };

    let others = status.cluster.members().iter().filter(|(id, _)| **id != status.member);
    let mut members: Vec<_> = others
        .map(|(id, member)| Member {
            id: id.0,
            name: member.name.clone(),
            client_urls: member.client_urls.clone(),
            progress: survey.position(*id).map(progress),
            unreachable: survey.unreachable(*id).unwrap_or_default().to_owned(),
            learner: member.learner,
            region: runtime.place(*id).map(|place| place.region.clone()).unwrap_or_default(),
            observer: runtime.is_observer(*id),
            standing: standing(runtime, *id),
        })
        .collect();
    members.push(Member {
        id: status.member.0,
        name: local.name.to_owned(),
        client_urls: local.client_urls.to_vec(),
        progress: Some(progress(&runtime.position)),
        unreachable: String::new(),
        learner: local.engine.cluster().is_learner(),
        // The engine of a single server knows no region.
        region: if status.cluster.members().is_empty() {
            settings.region.clone()
        } else {
            runtime.position.place.region.clone()
        },
        observer: runtime.is_observer(status.member),
        standing: standing(runtime, status.member),
    });
    members.sort_by(|one, other| one.name.cmp(&other.name));
    members
}

fn standing(runtime: &Runtime, member: MemberId) -> Option<Standing> {
    let found = runtime.standing(member)?;
    Some(Standing {
        connected: found.is_connected,
        journal_distance_seconds: found.journal_distance.map(|it| it.as_secs_f64()),
        leader_distance_seconds: found.leader_distance.map(|it| it.as_secs_f64()),
        lag_seconds: found.lag.map(|it| it.as_secs_f64()),
        relay_id: found.relay.map_or(0, |relay| relay.0),
    })
}

pub(super) fn summary(member: &Running<'_>, settings: &Settings, runtime: &Runtime) -> Summary {
    let status = &runtime.status;
    let view = member.engine.view();
    let alarms = [(AlarmType::NoSpace, "NOSPACE"), (AlarmType::Corrupt, "CORRUPT")];
    let alarms = alarms.into_iter().filter(|(kind, _)| runtime.has_alarm(*kind));

    Summary {
        ready: is_ready(member, runtime),
        since_ms: member.metrics.started.since_1970().as_millis() as i64,
        leader_id: status.leader.0,
        epoch: status.epoch.0,
        revision: view.revision().0,
        compact_revision: view.compact_revision().0,
        keys: view.len() as u64,
        leases: status.leases as u64,
        size_bytes: status.in_use_bytes,
        quota_bytes: status.quota.unwrap_or(0),
        alarms: alarms.map(|(_, name)| name.to_owned()).collect(),
        journal: Some(journal(member, settings, runtime)),
        backup: settings.archive.clone().map(|place| backup(place, runtime)),
        encryption: member.metrics.encryption.details(),
        went_back: None,
    }
}

/// The checks of `/readyz`. A read that is slow counts as failed, as it does for a probe.
fn is_ready(member: &Running<'_>, runtime: &Runtime) -> bool {
    let reads = runtime.outage.is_none() && runtime.read.as_ref().is_ok_and(|it| *it < SLOW_READ);
    reads
        && runtime.status.leader != MemberId(0)
        && !runtime.is_stopping
        && !runtime.has_alarm(AlarmType::Corrupt)
        && !member.engine.cluster().is_learner()
}

fn journal(member: &Running<'_>, settings: &Settings, runtime: &Runtime) -> Journal {
    let mut details = Vec::new();
    if let Some(journal) = member.journal.as_deref() {
        details.push(Detail { name: "durability".to_owned(), text: journal.guarantee() });
        details.push(Detail { name: "level".to_owned(), text: level(runtime) });
        details.extend(journal.details());
    }
    Journal {
        backend: settings.backend.name().to_owned(),
        place: settings.journal.clone(),
        append_seconds: runtime.recent.mean_append_seconds(),
        details,
        append_limit_seconds: runtime.append_limit_seconds(settings.backend),
    }
}

fn level(runtime: &Runtime) -> String {
    let cluster = &runtime.status.cluster;
    let held = held_back(cluster, Level::NEWEST);
    let held = held.map_or_else(String::new, |by| format!(", held back by {by}"));
    format!("{}; this member supports up to {}{held}", cluster.level(), runtime.level)
}

fn backup(place: String, runtime: &Runtime) -> Backup {
    let Some(archive) = runtime.archive() else { return Backup { place, ..Backup::default() } };
    let upload = job("checkpoint", archive.uploading, false);
    let test = job("restore_test", archive.testing, archive.is_proof_failing);
    Backup {
        place,
        lag_seconds: Some(archive.lag.as_secs_f64()),
        proven_ms: i64::try_from(archive.proven_ms).unwrap_or(i64::MAX),
        proven_revision: archive.proven_revision.0,
        jobs: [upload, test].into_iter().flatten().collect(),
    }
}

/// `None` unless it runs or is overdue.
fn job(task: &str, progress: Option<JobProgress>, is_overdue: bool) -> Option<Job> {
    let JobProgress { done_bytes, total_bytes, .. } = progress.unwrap_or_default();
    let seconds = progress.map(|progress| progress.age.as_secs());
    let job = Job { task: task.to_owned(), seconds, overdue: is_overdue, done_bytes, total_bytes };
    (progress.is_some() || is_overdue).then_some(job)
}
