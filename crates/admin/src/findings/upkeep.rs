//! Rules for the schedule of a host: what its accounts wait for, and what was left unfinished.

use account::{Account, Contents, Phase};
use diagnosis::{Check, Findings, Owner, Subject};
use host::life::schedule::{self, Interruption, Task};
use wire::doctor::Severity::{Critical, Warning};

use super::observation::Observation;
use crate::jobs::JobView;

const IN_TURN: &str = "Its host loads such accounts one at a time, and does that by itself. If \
                       this lasts, fix what the other findings name.";
const DELETED: &str = "A deleted account is not loaded: undelete it until this finding is gone, or \
                       erase it.";

pub(super) fn check(
    contents: &Contents,
    host: &str,
    observation: &Observation,
    out: &mut Findings,
) {
    check_due(contents, observation, out);
    // A host without a member of the catalogue is reported as starting.
    if observation.may_have_more_stranded && observation.catalogue.is_some() {
        out.of(Owner::Host(host)).add(
            Warning,
            Check::SharedCheckpoint,
            "It has not yet checked that the backend alone could load each of its accounts.",
            "A host checks that after its start. Keep the hosts' data directories meanwhile, and \
             the archive's folder if there is one. If this lasts, check that the host reaches its \
             backends.",
        );
    }
    observation.jobs.iter().for_each(|job| check_overdue(job, out));

    for (id, why) in &observation.upkeep_failures {
        // An account that has failed has a finding with the same cause.
        let has_failed = observation.accounts.iter().any(|it| it.id == *id && it.failure.is_some());
        let Some(account) = contents.account_by_id(*id).filter(|_| !has_failed) else { continue };
        out.of(Owner::Account(account.name().as_str())).add(
            Warning,
            Check::UpkeepFailed,
            format!("Host {host} could not back it up, test it or encrypt it: {why}"),
            "Fix what the reason names; the host's log has the details. If the archive is full, \
             enlarge it or shorten the retention. The host tries again within an hour.",
        );
    }

    for (id, interruption) in &observation.interruptions {
        if let Some(account) = contents.account_by_id(*id) {
            check_interruption(account, interruption, out);
        }
    }
}

fn check_due(contents: &Contents, observation: &Observation, out: &mut Findings) {
    let mut report = |names: &[String], check: Check, problem: &str, advice: &str| {
        for account in names.iter().filter_map(|name| contents.account(name)) {
            let remedy = if account.phase == Phase::Active { IN_TURN } else { DELETED };
            let out = out.of(Owner::Account(account.name().as_str()));
            out.add(Warning, check, problem, format!("{remedy}{advice}"));
        }
    };

    report(
        &observation.stranded,
        Check::SharedCheckpoint,
        "The backend alone could not load it, because an earlier release has put its checkpoints \
         into the archive's folder.",
        " Keep that folder mounted as --archive meanwhile, and keep the hosts' data directories.",
    );
    report(
        &observation.without_backup,
        Check::Backup,
        "Its backup is missing, outdated or perhaps from a copy of the service.",
        "",
    );
    report(
        &observation.unencrypted,
        Check::Encryption,
        "It may still have data in clear text, from before the service had a key.",
        "",
    );
    report(
        &observation.untested,
        Check::ArchiveProof,
        "The restore test of its backup is overdue by a whole --archive-proof-interval.",
        " If the host cannot test all of its accounts in that time, raise the interval.",
    );
}

/// The other tasks have a finding as soon as they are due, and every failure has one too.
fn check_overdue(job: &JobView, out: &mut Findings) {
    let is_of = |tasks: &[Task]| tasks.iter().any(|task| task.as_str() == job.task);
    let is_unreported =
        is_of(&[Task::Survey(schedule::Subject::Backup), Task::Countdown, Task::Pruning])
            || (is_of(&[Task::Expiry, Task::Erasure]) && job.obstacle.is_none());
    if !job.is_overdue || !is_unreported {
        return;
    }

    let JobView { host, task, .. } = job;
    let cause = job.obstacle.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
    let out = match &job.account {
        Some(name) => out.of(Owner::Account(name)),
        None => out.of(Owner::Service).about(&Subject::Catalogue),
    };
    out.add(
        Warning,
        Check::JobOverdue,
        format!("Its {task} is overdue on host {host}{cause}."),
        "Check that the host reaches its archive and its backends. `meridian status` shows the \
         jobs that it is doing instead.",
    );
}

fn check_interruption(account: &Account, interruption: &Interruption, out: &mut Findings) {
    let name = account.name().as_str();
    let out = out.of(Owner::Account(name));
    match interruption {
        // Another job may have taken over since the host looked.
        Interruption::Filling { filler }
            if account.phase != Phase::Filling || account.filler != *filler => {}
        Interruption::Filling { .. } if account.is_founded => out.add(
            Critical,
            Check::Interrupted,
            "Its restore was interrupted. It stays stopped, since its store may be half replaced.",
            format!("Run `meridian account restore {name}` again."),
        ),
        Interruption::Filling { .. } => out.add(
            Warning,
            Check::Interrupted,
            "The branch or snapshot that was to fill it has not arrived, so it does not serve.",
            format!(
                "Run the same `meridian account branch` or `create` again, or `meridian account \
                 delete {name}`."
            ),
        ),
        Interruption::Rollback { finish, undo } if account.phase == Phase::Active => out.add(
            Warning,
            Check::Interrupted,
            "A rollback of some of its keys was interrupted, so only a part of them has gone back.",
            format!("Finish it with `{finish}`, or undo it with `{undo}`."),
        ),
        Interruption::Rollback { .. } | Interruption::Other => {}
    }
}
