//! Loads or wakes an account, and waits until its member has done what is due.

use std::time::Duration;

use account::{Account, AccountId, Change, Contents, Phase};
use backup::Point;
use server::hosted::StoreName;
use services::Services;
use state::Revision;
use tokio::time::{Instant, sleep, timeout};

use super::backups::Backups;
use crate::catalogue::CatalogueError;
use crate::life::context::Life;
use crate::life::schedule::{Attempt, Ending, Observed, Task};
use crate::tables::residents::Unavailable;

/// The shortest and the longest pause between two looks at a member's progress.
const SHORTEST_POLL: Duration = Duration::from_millis(200);
const LONGEST_POLL: Duration = Duration::from_secs(10);
/// A member replaces a backup that has failed two tests, so the third can still succeed.
const MAX_FAILED_TESTS: u64 = 3;
/// An archiver that has stored nothing since an error of this age holds up no other account. A
/// bucket's client repeats one request for less.
const FAILING_FOR: Duration = Duration::from_secs(15);

pub(in crate::life) async fn take(life: &Life, turn: &Attempt, id: AccountId) -> Ending {
    life.report(turn, "loading");
    let was_loaded = life.host.state_of(id).is_some();
    let visit = match timeout(turn.limit, life.host.open(id)).await {
        Ok(Ok(visit)) => visit,
        Err(_) | Ok(Err(Unavailable::Inactive | Unavailable::Stopping)) => {
            return Ending::OutOfTime;
        }
        Ok(Err(why)) => return Ending::Failed(format!("it cannot be loaded: {why}")),
    };

    let services = visit.door().services();
    let ending =
        timeout(turn.limit, await_tasks(life, turn, id, services)).await.unwrap_or_else(|_| {
            let error = services.archiver().and_then(|archiver| archiver.last_error());
            error.map_or(Ending::OutOfTime, Ending::Failed)
        });

    // Otherwise it would stay for --unload-after, and hundreds could be in memory at once.
    if !was_loaded {
        visit.dismiss();
    }
    ending
}

async fn await_tasks(life: &Life, turn: &Attempt, id: AccountId, services: &Services) -> Ending {
    life.report(turn, "running");
    let engine = &services.engine;
    if turn.tasks.contains(&Task::Backup) || *engine.resting().borrow() {
        // This entry wakes the leader, wherever that is. It also shows that the account has gone on
        // beside an abandoned timeline.
        drop(engine.commit_nothing().await);
    }
    if let Some(archiver) = services.archiver() {
        archiver.inspect();
    }
    let status = engine.status();
    let goal = Goal { life, id, services, slot: status.applied.0, revision: status.revision };
    let failed_tests = || services.archiver().map_or(0, |it| it.stats().proof_failures);
    let failed_before = failed_tests();

    let began = Instant::now();
    let mut worked_at = began;
    for task in &turn.tasks {
        while !goal.is_reached(*task).await {
            // The account is moving, or was deleted or rolled back.
            if engine.stopping() {
                return Ending::OutOfTime;
            }
            if *task == Task::RestoreTest && failed_tests() >= failed_before + MAX_FAILED_TESTS {
                return Ending::Failed("its restore test has failed; the log says why".to_owned());
            }

            let needs_archive = matches!(task, Task::Backup | Task::RestoreTest | Task::Expiry);
            match services.archiver().filter(|_| needs_archive).and_then(|it| it.last_error()) {
                Some(why) if worked_at.elapsed() >= FAILING_FOR => return Ending::Failed(why),
                Some(_) => {}
                None => worked_at = Instant::now(),
            }

            let work = services.archiver().and_then(|it| it.uploading().or_else(|| it.testing()));
            let work = work.unwrap_or_default();
            life.report_bytes(turn, "running", work.done_bytes, work.total_bytes);
            sleep((began.elapsed() / 4).clamp(SHORTEST_POLL, LONGEST_POLL)).await;
        }
        life.observe(id, |observed| observed.note_done(*task));
    }

    // The next survey tells when the account is due again.
    life.observe(id, Observed::outdate);
    Ending::Done
}

/// What a turn waits for. It reads the backend and the archive rather than the member, because
/// the leader that does the work may be on another host.
struct Goal<'a> {
    life: &'a Life,
    id: AccountId,
    services: &'a Services,
    /// The slot that the backup must have.
    slot: u64,
    /// Its revision. After a restore the slots begin anew, so the earlier timeline may have more.
    revision: Revision,
}

impl Goal<'_> {
    async fn is_reached(&self, task: Task) -> bool {
        let Self { life, id, .. } = *self;
        match task {
            Task::Checkpoint => {
                matches!(life.site.is_whole_in_backend(StoreName::Account(id.0)).await, Ok(true))
            }
            Task::Backup => self.backups().await.is_some_and(|backups| {
                let has_all =
                    |end: &Point| end.link.slot.0 >= self.slot && end.revision >= self.revision;
                backups.ends().iter().any(has_all)
            }),
            Task::Expiry => {
                self.backups().await.is_some_and(|it| it.until_expiry(life) != Some(Duration::ZERO))
            }
            Task::Encryption => {
                let status = &self.services.metrics.encryption;
                let is_rewritten = status.is_encrypting() && status.rotating().is_none();
                is_rewritten && mark_as_rewritten(life, id).await.is_ok()
            }
            Task::RestoreTest => {
                let interval = life.config.archive.as_ref().and_then(|it| it.proof_interval);
                let Some(interval) = interval else { return true };
                self.backups().await.is_some_and(|it| !it.until_test(interval).is_zero())
            }
            _ => unreachable!("no member does a {}", task.as_str()),
        }
    }

    async fn backups(&self) -> Option<Backups> {
        let account = self.life.host.catalogue().contents().account_by_id(self.id).cloned()?;
        Backups::list(self.life, account).await
    }
}

/// Nothing else could tell, without loading the account, that its clear text is gone.
async fn mark_as_rewritten(life: &Life, id: AccountId) -> Result<(), CatalogueError> {
    let plan = |contents: &Contents| {
        let account = contents.account_by_id(id).filter(|it| it.phase == Phase::Active);
        let marked = account.map(|it| Account { is_rewritten: true, ..Account::clone(it) });
        Ok((Vec::from_iter(marked.map(Change::account)), ()))
    };
    life.host.catalogue().change(plan).await
}
