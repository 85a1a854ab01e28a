//! Rules for the archive. The leader writes it, and the other members repeat what it tells them.

use std::time::Duration;

use wire::doctor::Severity::{Critical, Notice, Warning};

use super::format::period;
use crate::check::Check;
use crate::facts::{Facts, Runtime, Settings};
use crate::findings::Findings;
use crate::subject::Subject;

const MAX_LAG: Duration = Duration::from_secs(60);
/// Once an operation has failed, the lag is not just a large upload.
const MAX_LAG_WHEN_FAILING: Duration = Duration::from_secs(10);
const CRITICAL_LAG: Duration = Duration::from_secs(3600);

pub(super) fn check_settings(facts: &Facts, out: &mut Findings) {
    if facts.settings.archive.is_none() {
        let remedy = "Start with --archive=URL, or schedule `etcdctl snapshot save FILE`.";
        out.add(Notice, Check::Backup, "No continuous backup is configured.", remedy);
    } else if facts.files.as_ref().is_some_and(|files| files.contains_archive) {
        let problem = "The archive is inside the data directory, and would be lost with it.";
        let remedy = "Stop the process, move the archive's folder to another volume, and start \
                      with that as --archive.";
        out.add(Warning, Check::ArchivePlace, problem, remedy);
    }
}

pub(super) fn check(settings: &Settings, runtime: &Runtime, member: &Subject, out: &mut Findings) {
    let status = &runtime.status;
    match status.cluster.members().get(&status.leader) {
        Some(leader) => out.about(&Subject::Member(leader.name.clone())),
        None => out.about(member),
    };
    let Some(archive) = runtime.archive() else {
        return check_leader_has_one(settings, runtime, out);
    };

    if let Some([own, other]) = archive.fork {
        let problem = format!(
            "The archive has forked: this store writes timeline {own}, and another store, such as \
             a restored copy, has written timeline {other}. A restore asks which one counts."
        );
        let remedy = "`meridian backup list URL` shows both. Stop the store that does not count, \
                      and run `meridian backup abandon URL --timeline N` for its timeline.";
        out.add(Warning, Check::ArchiveForked, problem, remedy);
    }

    if archive.lag > if archive.is_failing { MAX_LAG_WHEN_FAILING } else { MAX_LAG } {
        let mut problem = format!(
            "The archive has not been up to date for {}. Whatever is written meanwhile has no \
             backup, and the journal cannot be trimmed.",
            period(archive.lag.as_secs())
        );
        if let Some(error) = &runtime.archive_error
            && status.leader == status.member
        {
            problem += &format!(" The last error: {error}");
        }
        let severity = if archive.lag > CRITICAL_LAG { Critical } else { Warning };
        let remedy = "Fix the error, which the leader logs. If the archive is full, enlarge it. \
                      A shorter retention helps too, unless each backup has only one checkpoint.";
        out.add(severity, Check::ArchiveLag, problem, remedy);
    } else if archive.is_proof_failing {
        let problem = "A restore test of the backup has failed, and none has succeeded lately.";
        let remedy = "The log has the error, which may be a lack of memory or disk for a second \
                      copy. If the archive was unavailable, wait: the member tries again, at first \
                      after a minute. Otherwise run `meridian backup verify URL`.";
        out.add(Warning, Check::ArchiveProof, problem, remedy);
    }
}

/// Only the leader writes the archive, so this member's own `--archive` backs nothing up.
fn check_leader_has_one(settings: &Settings, runtime: &Runtime, out: &mut Findings) {
    // A release that does not tell its version does not tell of its archive either.
    let leader = runtime.survey.position(runtime.status.leader);
    let lacks_it = leader.is_some_and(|it| it.role == "leader" && !it.version.is_empty());
    if settings.archive.is_some() && lacks_it {
        let problem = "It leads and has no --archive, so whatever is written has no backup.";
        let remedy = "Restart it with the --archive of the other members.";
        out.add(Warning, Check::ArchiveLag, problem, remedy);
    }
}
