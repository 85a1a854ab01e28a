//! Says what a store is due, and when.

use std::collections::BTreeSet;
use std::time::Duration;

use account::place::NEXT;
use account::{Account, AccountId, Contents, Phase, allotment};
use tokio::time::Instant;

use super::observed::{Backup, Checkpoint, Observed, Role, Service};
use super::task::{Subject, Task};

/// The longest time for which a survey that is cheap, or has left a doubt, is believed.
const SOON: Duration = Duration::from_mins(1);
/// The same for one whose requests may be charged for, and the time for which all hosts must have
/// seen the mark of an erased account.
const DAY: Duration = Duration::from_hours(24);
/// A retention is counted in this many steps, unless they would be longer than [`LONGEST_STEP`].
const STEPS: u64 = 8;
/// In seconds. Each step is a write to the catalogue.
const LONGEST_STEP: u64 = 60 * 60;

/// The settings of a host that say when something is due.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings {
    pub(crate) host: String,
    /// A listing of the archive is charged for.
    pub(crate) has_bucket_archive: bool,
    pub(crate) test_interval: Option<Duration>,
    /// How long a journal stays that an account has left. Its seal leads a host on that is behind,
    /// and should the new database lose its last seconds, the store is not lost with them.
    pub(crate) keeps_former_journal: Duration,
}

impl Settings {
    /// The longest time for which a comparison of a journal with its backup is believed.
    pub(crate) const COMPARISON_INTERVAL: Duration = DAY;
}

/// A task, and the time from which it is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Due {
    pub(super) task: Task,
    pub(super) at: Instant,
    /// It may not begin, for example because it needs a member and none may run. It is only
    /// reported.
    pub(super) is_held: bool,
}

/// What the catalogue declares and a host has observed, apart from single accounts.
#[derive(Clone, Copy)]
pub(super) struct Situation<'a> {
    pub(super) contents: &'a Contents,
    pub(super) service: &'a Service,
    pub(super) settings: &'a Settings,
}

/// All that this host owes an account, or with `None` the catalogue.
pub(super) fn next(situation: Situation<'_>, account: Option<&Observed>, now: Instant) -> Vec<Due> {
    let mut tasks = Vec::new();
    match account {
        None => of_service(situation, now, &mut tasks),
        Some(observed) => {
            of_deletion(observed, now, &mut tasks);
            of_place(situation, observed, now, &mut tasks);
            of_store(situation, observed, now, &mut tasks);
        }
    }

    let may_load = account.is_some_and(|observed| observed.record.phase == Phase::Active);
    let due = |(task, at)| Due { task, at, is_held: !may_load && Task::OF_MEMBER.contains(&task) };
    tasks.into_iter().map(due).collect()
}

type Tasks = Vec<(Task, Instant)>;

fn of_service(Situation { contents, service, .. }: Situation<'_>, now: Instant, tasks: &mut Tasks) {
    // A start that finds an empty archive begins a timeline within seconds.
    let survey = service.surveyed_at.map_or(now, |last| ever_later(service.since, last));
    tasks.push((Task::Survey(Subject::Service), survey));

    if contents.relocation().is_some() || contents.accounts().any(|it| has_trace_of_move(it)) {
        tasks.push((Task::Move, now));
    }
    if let Some((_, seen_since)) = service.marks
        && !basics::planted("erased-marks-stay")
    {
        tasks.push((Task::Pruning, seen_since + DAY));
    }
}

/// The account's first host erases it. If no host of its regions runs, any does.
fn of_deletion(observed: &Observed, now: Instant, tasks: &mut Tasks) {
    if observed.role == Role::Another {
        return;
    }
    if let Some(Step { length, .. }) = step(&observed.record.phase) {
        tasks.push((Task::Countdown, observed.phase_since + length));
    } else if is_to_be_erased(&observed.record) {
        tasks.push((Task::Erasure, now));
    }
}

/// Only the leader can move a store, and the lead changes without a word in the catalogue. So these
/// are due on every host, and end at once on the others.
fn of_place(situation: Situation<'_>, observed: &Observed, now: Instant, tasks: &mut Tasks) {
    let account = &observed.record;
    if allotment::destination(situation.contents, account).is_some() {
        tasks.push((Task::Move, now));
    } else if let Some(since) = observed.place_since
        && account.phase == Phase::Active
        && has_leftovers(account)
    {
        tasks.push((Task::Cleanup, since + situation.settings.keeps_former_journal));
    }
}

/// A deleted account can still be brought back, so its store is surveyed too.
pub(super) fn is_surveyed(account: &Account) -> bool {
    account.is_founded && account.phase != Phase::Filling && !is_to_be_erased(account)
}

fn of_store(situation: Situation<'_>, observed: &Observed, now: Instant, tasks: &mut Tasks) {
    let account = &observed.record;
    let is_ours = observed.role == Role::ThisHost;
    if account.phase == Phase::Filling && is_ours {
        let last = observed.filling.filter(|stamp| observed.is_current(*stamp));
        let at = last.map_or(now, |last| ever_later(observed.phase_since, last.at));
        tasks.push((Task::Survey(Subject::Filling), at));
    }
    if !is_surveyed(account) {
        return;
    }

    // The host that has an account's cache may be the only one that can load it.
    match observed.checkpoint {
        Checkpoint::Whole => {}
        Checkpoint::Doubted => tasks.push((Task::Survey(Subject::Checkpoint), now)),
        Checkpoint::LackingAt(at) => {
            tasks.push((Task::Checkpoint, at));
            tasks.push((Task::Survey(Subject::Checkpoint), at + SOON));
        }
    }
    if !is_ours {
        return;
    }

    if situation.service.encrypts && account.may_have_clear_text() {
        tasks.push((Task::Encryption, now));
    }
    if let Some(backup) = observed.backup.as_ref().filter(|backup| !backup.is_attended) {
        of_backup(account, backup, tasks);
    }
    if situation.service.archive.is_some() {
        let last = observed.backup.as_ref().filter(|backup| observed.is_current(backup.stamp));
        let at = last.map_or(now, |last| next_survey(situation.settings, observed, last));
        tasks.push((Task::Survey(Subject::Backup), at));
    }
}

/// Only what a survey has found due is. A time that has come since calls for another survey first,
/// because a member may have done the work meanwhile.
fn of_backup(account: &Account, backup: &Backup, tasks: &mut Tasks) {
    let found = backup.stamp.at;
    if !backup.is_complete && !basics::planted("idle-backup-forgotten") {
        tasks.push((Task::Backup, found));
    }
    if account.phase != Phase::Active {
        return;
    }
    if backup.test_at.is_some_and(|at| at <= found) {
        tasks.push((Task::RestoreTest, found));
    }
    if backup.expiry_at.is_some_and(|at| at <= found) && !basics::planted("idle-never-expires") {
        tasks.push((Task::Expiry, found));
    }
}

fn next_survey(settings: &Settings, observed: &Observed, last: &Backup) -> Instant {
    let found = last.stamp.at;
    let is_in_doubt = !last.is_listed || observed.interruption.is_some();
    let regular = found + if settings.has_bucket_archive && !is_in_doubt { DAY } else { SOON };
    if observed.record.phase != Phase::Active {
        return regular;
    }

    // A member that was at work may come to rest before it has done what was due.
    let again = |at: Instant| match at > found {
        true => Some(at),
        false => last.is_attended.then_some(found + SOON),
    };
    [last.test_at, last.expiry_at].into_iter().flatten().filter_map(again).fold(regular, Ord::min)
}

/// The pauses between the surveys of something that began at `since` double, up to [`SOON`].
fn ever_later(since: Instant, last: Instant) -> Instant {
    last + last.duration_since(since).min(SOON)
}

/// A part of a deleted account's retention.
///
/// A wall clock can be wrong at the deletion, at a later start or all the time, so none is read.
/// A host lets a step pass on its monotonic clock, and then adds that step to the account's record,
/// if the record still is as it was when the step began. So no time counts twice, whichever hosts
/// measure it. A restart loses the step that was under way, and so only delays.
pub(crate) struct Step {
    length: Duration,
    /// The account's phase since the step began.
    pub(crate) before: Phase,
    /// Its phase once the step is over.
    pub(crate) after: Phase,
}

/// The step that this host has let pass by `now`, if any.
pub(crate) fn step_over(observed: &Observed, now: Instant) -> Option<Step> {
    step(&observed.record.phase).filter(|step| observed.phase_since + step.length <= now)
}

/// `None` unless the account is deleted and has retention left.
fn step(phase: &Phase) -> Option<Step> {
    let Phase::Deleted { at, erase_at, waited } = *phase else { return None };
    let retention = erase_at.saturating_sub(at);
    let left = retention.saturating_sub(waited);
    if left == 0 {
        return None;
    }

    let seconds = retention.div_ceil(STEPS).min(LONGEST_STEP).min(left);
    let length = if basics::planted("retention-not-awaited") { 0 } else { seconds };
    let after = Phase::Deleted { at, erase_at, waited: waited + seconds };
    Some(Step { length: Duration::from_secs(length), before: phase.clone(), after })
}

/// The marks of erased accounts that no host needs any more.
pub(crate) fn marks_seen(service: &Service, now: Instant) -> BTreeSet<AccountId> {
    let seen = service.marks.as_ref().filter(|(_, since)| *since + DAY <= now);
    seen.map(|(marks, _)| marks.clone()).unwrap_or_default()
}

/// True if the account's data is to be removed now.
pub(crate) fn is_to_be_erased(account: &Account) -> bool {
    match account.phase {
        Phase::Filling | Phase::Active => false,
        // A host of an earlier release deletes a protected account when it is asked to.
        Phase::Deleted { .. } if account.document.is_protected => false,
        Phase::Deleted { at, erase_at, waited } => waited >= erase_at.saturating_sub(at),
        Phase::Erasing => true,
    }
}

/// True if a backend that stays with the service may have a former journal of the account.
fn has_leftovers(account: &Account) -> bool {
    !account.place.others.is_empty() && account.place.backend != NEXT
}

/// True if a move of the whole service has begun to take the account along.
pub(crate) fn has_trace_of_move(account: &Account) -> bool {
    account.place.all().any(|backend| backend == NEXT)
}
