//! Erases deleted accounts when their retention has passed, as `countdown` measures it.
//!
//! The phase `Erasing` is written before any data is removed, and the record goes last. So an
//! account that can still be brought back is whole, and whichever host is responsible after a crash
//! finds the record and does the erasure again. Two hosts that do it at once do no harm.

use std::convert::Infallible;
use std::time::Duration;

use account::{Account, AccountId, Change, Contents, Phase, placement};
use boxed::boxed;
use server::hosted::StoreName;
use tokio::time::{Instant, sleep_until, timeout};

use crate::life::context::Life;
use crate::life::countdown::{Countdown, Step, is_due};
use crate::life::error::LifeError;
use crate::life::store;
use crate::recorder::remove_tallies;

/// The pause after a failure.
const RETRY: Duration = Duration::from_secs(10);
/// How long an attempt waits for all hosts to stop the account.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs on every host, until it is dropped. Without deleted accounts it has no timer.
#[boxed]
pub async fn run(life: &Life) -> Infallible {
    life.host.ready().await;
    let catalogue = life.host.catalogue();
    let mut countdown = Countdown::default();
    loop {
        let contents = catalogue.contents();
        countdown.follow(&contents, Instant::now());
        life.obstacles.retain(|id| {
            let due = contents.account_by_id(id).filter(|it| is_due(it));
            due.is_some_and(|account| is_responsible(&contents, account, life.host.name()))
        });

        let mut next = None;
        for account in contents.accounts() {
            let step = countdown.step(account.id);
            let has_work = step.is_some() || is_due(account);
            if !has_work || !is_responsible(&contents, account, life.host.name()) {
                continue;
            }
            let again = match step {
                Some(step) if Instant::now() < step.end => Some(step.end),
                Some(step) => record(life, account, step).await,
                None => attempt(life, account).await,
            };
            next = next.into_iter().chain(again).min();
        }

        tokio::select! {
            () = catalogue.records_changed(&contents) => {}
            () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
        }
    }
}

/// Adds a step that is over to the account's record. Returns when to try again, if that is needed.
async fn record(life: &Life, account: &Account, step: &Step) -> Option<Instant> {
    let plan = |contents: &Contents| {
        let unchanged = contents.account_by_id(account.id).filter(|it| it.phase == step.before);
        let change = unchanged.map(|stored| {
            Change::account(Account { phase: step.after.clone(), ..Account::clone(stored) })
        });
        Ok::<_, LifeError>((Vec::from_iter(change), ()))
    };
    let error = life.host.catalogue().change(plan).await.err()?;
    tracing::debug!(account = %account.name(), %error, "cannot count a deleted account's time");
    Some(Instant::now() + RETRY)
}

/// The account's first host erases it. If no host of its regions runs, any does.
fn is_responsible(contents: &Contents, account: &Account, host: &str) -> bool {
    placement::hosts(contents, account).first().is_none_or(|first| first.name == host)
}

/// Returns the time of another attempt, if one is needed.
async fn attempt(life: &Life, account: &Account) -> Option<Instant> {
    let error = erase(life, account.id).await.err()?;
    tracing::warn!(account = %account.name(), %error, "cannot erase an account; will retry");
    life.obstacles.fail(account.id, error.to_string());
    Some(Instant::now() + RETRY)
}

async fn erase(life: &Life, id: AccountId) -> Result<(), LifeError> {
    let catalogue = life.host.catalogue();
    // This host's view may be old, and the account brought back since.
    let begin = |contents: &Contents| {
        let due = contents.account_by_id(id).filter(|it| is_due(it));
        let change = due.filter(|it| it.phase != Phase::Erasing).map(|account| {
            Change::account(Account { phase: Phase::Erasing, ..Account::clone(account) })
        });
        Ok::<_, LifeError>((Vec::from_iter(change), due.map(|it| it.name().clone())))
    };
    life.obstacles.wait_for(id, "a write to the catalogue");
    let Some(name) = catalogue.change(begin).await? else { return Ok(()) };

    // A member that still ran would write its last entries to the archive afterwards.
    life.obstacles.wait_for(id, "all hosts to stop the account");
    let stopped = timeout(STOP_TIMEOUT, life.host.unloaded(id)).await;
    stopped.map_err(|_| LifeError::unavailable("a host has not stopped it yet"))?;

    life.obstacles.wait_for(id, "the removal of its journal and its archive");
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
    life.obstacles.wait_for(id, "a write to the catalogue");
    catalogue.change(finish).await?;
    tracing::info!(account = %name, %id, "erased an account");
    Ok(())
}
