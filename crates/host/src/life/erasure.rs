//! Erases deleted accounts when their retention has passed.
//!
//! The phase `Erasing` is written before any data is removed, and the record goes last. So an
//! account that can still be brought back is whole, and whichever host is responsible after a crash
//! finds the record and does the erasure again. Two hosts that do it at once do no harm.

use std::time::Duration;

use account::{Account, AccountId, Change, Contents, Phase};
use server::hosted::StoreName;
use tokio::time::{Instant, timeout};

use crate::life::context::Life;
use crate::life::error::LifeError;
use crate::life::schedule::{Attempt, is_to_be_erased, marks_seen, step_over};
use crate::life::store;
use crate::recorder::remove_tallies;

/// How long an attempt waits for all hosts to stop the account.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// The marks that one change of the catalogue removes.
const MARKS_AT_ONCE: usize = 100;

/// Adds a step of its retention that is over to the account's record.
pub(super) async fn count_down(life: &Life, id: AccountId) -> Result<(), LifeError> {
    let step = life.observed(id, |observed| step_over(observed, Instant::now()));
    let Some(step) = step.flatten() else { return Ok(()) };

    let plan = |contents: &Contents| {
        let unchanged = contents.account_by_id(id).filter(|it| it.phase == step.before);
        let change = unchanged.map(|stored| {
            Change::account(Account { phase: step.after.clone(), ..Account::clone(stored) })
        });
        Ok((Vec::from_iter(change), ()))
    };
    life.host.catalogue().change(plan).await
}

/// Removes marks of erased accounts that every host has had the time to obey.
pub(super) async fn prune_marks(life: &Life) -> Result<(), LifeError> {
    let seen = marks_seen(life.schedule.lock().service(), Instant::now());
    let plan = |contents: &Contents| {
        let marks = seen.intersection(contents.erased()).take(MARKS_AT_ONCE);
        Ok((marks.map(|id| Change::RemoveErased(*id)).collect(), ()))
    };
    life.host.catalogue().change(plan).await
}

pub(super) async fn erase(life: &Life, attempt: &Attempt, id: AccountId) -> Result<(), LifeError> {
    let catalogue = life.host.catalogue();
    // This host's view may be old, and the account brought back since.
    let begin = |contents: &Contents| {
        let due = contents.account_by_id(id).filter(|it| is_to_be_erased(it));
        let change = due.filter(|it| it.phase != Phase::Erasing).map(|account| {
            Change::account(Account { phase: Phase::Erasing, ..Account::clone(account) })
        });
        Ok::<_, LifeError>((Vec::from_iter(change), due.map(|it| it.name().clone())))
    };
    life.report(attempt, "a write to the catalogue");
    let Some(name) = catalogue.change(begin).await? else { return Ok(()) };

    // A member that still ran would write its last entries to the archive afterwards.
    life.report(attempt, "all hosts to stop the account");
    let stopped = timeout(STOP_TIMEOUT, life.host.unloaded(id)).await;
    stopped.map_err(|_| LifeError::unavailable("a host has not stopped it yet"))?;

    life.report(attempt, "the removal of its journal and its archive");
    let erased = store::erase::erase(&life.site, StoreName::Account(id.0)).await;
    erased.map_err(|why| LifeError::unavailable(why.to_string()))?;

    // Another host may have been faster, and the name may be that of a new account by now.
    let finish = |contents: &Contents| {
        let mut changes = Vec::new();
        if contents.account_by_id(id).is_some() {
            changes = vec![Change::RemoveAccount(name.clone()), Change::Erased(id)];
            changes.extend(remove_tallies(catalogue, id));
        }
        Ok::<_, LifeError>((changes, ()))
    };
    life.report(attempt, "a write to the catalogue");
    catalogue.change(finish).await?;
    tracing::info!(account = %name, %id, "erased an account");
    Ok(())
}
