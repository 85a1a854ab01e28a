//! Moves accounts to the backends that they belong in, and the whole service to a new one.
//!
//! The catalogue says what is wanted, and the host whose member leads a store moves it as a single
//! server moves its own. The seal in the old journal decides, and the catalogue only follows. So
//! nothing needs to be remembered across a crash: the next attempt loads the store, sees where it
//! has got to, and does the rest.
//!
//! `account` has the steps for one account, and `service` those for the catalogue, which goes last.

mod account;
mod service;
mod store;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use ::account::{Account, AccountId, Contents, Phase, allotment, place, placement};
use boxed::boxed;
use server::hosted::StoreName;
use tokio::time::{Instant, timeout};

pub use self::service::{begin, prepare};
use crate::life::context::Life;
use crate::life::error::LifeError;
use crate::tables::residents::ResidentState;

/// The pause between two looks while a move is wanted, because the lead changes without a word in
/// the catalogue.
const POLL: Duration = Duration::from_secs(1);
/// The pause after a failure. Each attempt holds the store's writes for a moment.
const RETRY: Duration = Duration::from_secs(10);

/// Runs on every host, until it is dropped. Without moves it has no timer.
#[boxed]
pub async fn run(life: &Life) -> Infallible {
    life.host.ready().await;
    let catalogue = life.host.catalogue();
    let mut schedule = Schedule::default();
    loop {
        let contents = catalogue.contents();
        if schedule.pass(life, &contents).await {
            drop(timeout(POLL, catalogue.records_changed(&contents)).await);
        } else {
            catalogue.records_changed(&contents).await;
        }
    }
}

/// What this process remembers, so as not to try too often.
#[derive(Default)]
struct Schedule {
    /// When a store whose move has failed is tried again.
    retries: BTreeMap<StoreName, Instant>,
    /// By account, the place that it was seen to have, and when to remove the journals that it has
    /// left. `None` once that is done.
    tidyings: BTreeMap<AccountId, (place::Place, Option<Instant>)>,
}

impl Schedule {
    /// Does all that is this host's to do now. Returns true if something remains.
    async fn pass(&mut self, life: &Life, contents: &Contents) -> bool {
        let mut wanted = Vec::new();
        if service::is_unfinished(contents) {
            wanted.push(StoreName::Catalogue);
            self.attempt(life, StoreName::Catalogue, service::advance(life, contents)).await;
        }

        self.tidyings.retain(|id, _| {
            contents.account_by_id(*id).is_some_and(|it| account::has_leftovers(it))
        });
        for account in contents.accounts() {
            let store = StoreName::Account(account.id.0);
            if allotment::destination(contents, account).is_some() {
                wanted.push(store);
                if is_responsible(life, contents, account) {
                    self.attempt(life, store, account::go(life, account.id)).await;
                    continue;
                }
            } else if let Some(due) = self.tidying_of(life, account) {
                wanted.push(store);
                if Instant::now() >= due && is_responsible(life, contents, account) {
                    if self.attempt(life, store, account::tidy(life, account)).await {
                        self.tidyings.insert(account.id, (account.place.clone(), None));
                    }
                    continue;
                }
            }
            life.moves.lock().remove(&store);
        }

        wanted.sort_unstable();
        self.retries.retain(|store, _| wanted.binary_search(store).is_ok());
        life.moves.lock().retain(|store, _| wanted.binary_search(store).is_ok());
        !wanted.is_empty()
    }

    /// A journal that was left stays for a while. Its seal leads a host on that is behind, and
    /// should the new database lose its last seconds, the store is not lost with them.
    fn tidying_of(&mut self, life: &Life, account: &Account) -> Option<Instant> {
        if account.phase != Phase::Active || !account::has_leftovers(account) {
            return None;
        }
        let new = || (account.place.clone(), Some(Instant::now() + life.unload_after));
        let known = self.tidyings.entry(account.id).or_insert_with(new);
        if known.0 != account.place {
            *known = new();
        }
        known.1
    }

    /// Returns true if `work` was due and has succeeded.
    async fn attempt(
        &mut self,
        life: &Life,
        store: StoreName,
        work: impl Future<Output = Result<(), LifeError>>,
    ) -> bool {
        if self.retries.get(&store).is_some_and(|retry| Instant::now() < *retry) {
            return false;
        }
        let Err(error) = work.await else {
            life.moves.lock().remove(&store);
            return true;
        };

        let error = error.to_string();
        let known = life.moves.lock().entry(store).or_default().obstacle.replace(error.clone());
        if known.as_ref() != Some(&error) {
            tracing::warn!(%store, error, "cannot move a store to another backend; will retry");
        }
        self.retries.insert(store, Instant::now() + RETRY);
        false
    }
}

/// The host whose member leads, or the first one if it has to load the account.
fn is_responsible(life: &Life, contents: &Contents, account: &Account) -> bool {
    match life.host.state_of(account.id) {
        Some(ResidentState::Serving(door)) => store::leads(&door),
        _ => placement::hosts(contents, account)
            .first()
            .is_some_and(|it| it.name == life.host.name()),
    }
}
