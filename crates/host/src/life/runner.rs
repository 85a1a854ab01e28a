//! Does the jobs that the schedule hands out. It is the only loop in the life of accounts, and has
//! the only timer that says when one begins.

use std::sync::Arc;

use account::AccountId;
use boxed::boxed;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use server::hosted::StoreName;
use tokio::time::{Instant, sleep_until};

use super::context::Life;
use super::error::LifeError;
use super::schedule::{Attempt, Ending, Lane, Observed, Subject, Task};
use super::upkeep::{survey, turn};
use super::{erasure, moves};

/// Runs on every host, until it is dropped.
#[boxed]
pub async fn run(life: &Life) -> ! {
    life.host.ready().await;
    let mut changes = life.host.catalogue().subscribe();
    let mut running = FuturesUnordered::new();
    let mut ended = None;
    loop {
        let now = Instant::now();
        let contents = Arc::clone(&changes.borrow_and_update());
        let departed = life.host.take_departed();
        let door = life.host.catalogue_door();
        let encrypts = door.is_some_and(|door| door.services().metrics.encryption.is_encrypting());

        let wake_at = {
            // What an attempt has written to the catalogue comes in before its store is planned.
            let mut schedule = life.schedule.lock();
            schedule.follow(contents, now);
            if let Some((attempt, ending)) = ended.take()
                && schedule.end(&attempt, &ending, now)
                && let Ending::Failed(error) = &ending
            {
                log_failure(life, &attempt, error);
            }

            // An account's archive may have been away when it was unloaded.
            departed.into_iter().for_each(|id| schedule.observe(id, now, Observed::outdate));
            if schedule.service().encrypts != encrypts {
                schedule.observe_service(now, |service| service.encrypts = encrypts);
            }

            loop {
                match schedule.begin(now) {
                    Ok(attempt) => running.push(make(life, attempt)),
                    Err(wake_at) => break wake_at,
                }
            }
        };

        tokio::select! {
            biased;
            Some(end) = running.next() => ended = Some(end),
            Ok(()) = changes.changed() => {}
            () = life.has_news.notified() => {}
            () = sleep_until(wake_at.unwrap_or(now)), if wake_at.is_some() => {}
        }

        // An attempt may end without having waited, and thousands can be due at once.
        tokio::task::coop::consume_budget().await;
    }
}

#[boxed]
async fn make(life: &Life, attempt: Attempt) -> (Attempt, Ending) {
    if let (Lane::Turn, StoreName::Account(id)) = (attempt.lane, attempt.store) {
        let ending = turn::take(life, &attempt, AccountId(id)).await;
        return (attempt, ending);
    }
    for task in attempt.tasks.clone() {
        if let Err(error) = work(life, &attempt, task).await {
            return (attempt, Ending::Failed(error.to_string()));
        }
    }
    (attempt, Ending::Done)
}

async fn work(life: &Life, attempt: &Attempt, task: Task) -> Result<(), LifeError> {
    let account = match attempt.store {
        StoreName::Catalogue => None,
        StoreName::Account(id) => Some(AccountId(id)),
    };
    match (task, account) {
        (Task::Survey(Subject::Service), None) => survey::service(life).await,
        (Task::Survey(Subject::Filling), Some(id)) => survey::filling(life, id).await,
        (Task::Survey(Subject::Checkpoint), Some(id)) => survey::checkpoint(life, id).await,
        (Task::Survey(Subject::Backup), Some(id)) => survey::backup(life, id).await,
        (Task::Countdown, Some(id)) => erasure::count_down(life, id).await,
        (Task::Erasure, Some(id)) => erasure::erase(life, attempt, id).await,
        (Task::Pruning, None) => erasure::prune_marks(life).await,
        (Task::Move, None) => moves::advance(life, attempt).await,
        (Task::Move, Some(id)) => moves::go(life, attempt, id).await,
        (Task::Cleanup, Some(id)) => moves::clean_up(life, id).await,
        _ => unreachable!("{} is never due a {}", attempt.store, task.as_str()),
    }
}

fn log_failure(life: &Life, attempt: &Attempt, error: &str) {
    let store = attempt.store;
    let contents = life.host.catalogue().contents();
    let account = match store {
        StoreName::Catalogue => None,
        StoreName::Account(id) => contents.account_by_id(AccountId(id)),
    };
    let account = account.map(|account| account.name().as_str());
    match attempt.lane {
        Lane::Turn => tracing::warn!(account, error, "cannot look after an account; will retry"),
        Lane::Erasure => tracing::warn!(account, error, "cannot erase an account; will retry"),
        Lane::Move => {
            tracing::warn!(%store, error, "cannot move a store to another backend; will retry");
        }
        // The outage that causes these is logged where it is found.
        Lane::Survey | Lane::Record | Lane::Request => {
            tracing::debug!(%store, tasks = ?attempt.tasks, error, "a job has failed; will retry");
        }
    }
}
