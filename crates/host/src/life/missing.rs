//! Finds the accounts that should have a store and have none, without loading any.
//!
//! A store exists before its record says `is_founded`, and is replaced or removed only after the
//! record has left the phase `Active`. So a store is lost if it was not found while its record was
//! founded and active, and that record has not been written since.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use account::{Account, AccountId, Contents, Phase, placement};
use boxed::boxed;
use diagnosis::Asker;
use server::hosted::StoreName;
use tokio::time::timeout;

use crate::life::context::Life;
use crate::life::store;

/// The time after which a search is given up.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

/// An account without a store.
pub struct Missing {
    /// The account.
    pub id: AccountId,
    /// Where the store should be, and what to check.
    pub why: String,
}

/// The accounts without a store that are placed first on this host and have no member here. If the
/// search takes longer than `patience`, the answer is that of the one before.
#[boxed]
pub async fn find(life: &Arc<Life>, asker: Asker, patience: Duration) -> Vec<Missing> {
    // An empty answer from before the catalogue is loaded must not be kept.
    if !life.host.catalogue().contents().accounts().any(|account| needs_store(account)) {
        return Vec::new();
    }
    let fetch = || search_in_time(Arc::clone(life));
    let found = life.missing.get(|_| asker.max_age(1, 30), patience, fetch).await.value;
    let found = found.unwrap_or_default();

    let contents = life.host.catalogue().contents();
    let loaded: BTreeSet<AccountId> = life.host.residents().iter().map(|it| it.id).collect();
    let mut missing = Vec::new();
    for account in found.iter().filter(|account| is_unwritten(account, &contents)) {
        let hosts = placement::hosts(&contents, account);
        let is_ours = hosts.first().is_some_and(|first| first.name == life.host.name());
        if is_ours && !loaded.contains(&account.id) {
            let why = store::missing::describe(&life.site, StoreName::Account(account.id.0));
            missing.push(Missing { id: account.id, why });
        }
    }
    missing
}

/// True if the account cannot serve without a store that exists already.
pub fn needs_store(account: &Account) -> bool {
    account.is_founded && account.phase == Phase::Active
}

/// Compares identities, because a restore ends with a record that equals the one before it.
fn is_unwritten(account: &Arc<Account>, contents: &Contents) -> bool {
    contents.account_by_id(account.id).is_some_and(|present| Arc::ptr_eq(present, account))
}

/// A search that fails finds nothing. The catalogue's member reports a database that is away.
async fn search_in_time(life: Arc<Life>) -> Vec<Arc<Account>> {
    let found = timeout(SEARCH_TIMEOUT, search(&life)).await;
    found.unwrap_or_else(|elapsed| Err(elapsed.to_string())).unwrap_or_else(|error| {
        tracing::debug!(error, "cannot look for missing stores");
        Vec::new()
    })
}

/// Looks at the accounts of all hosts, so that the answer still holds when one moves here.
async fn search(life: &Life) -> Result<Vec<Arc<Account>>, String> {
    let catalogue = life.host.catalogue();
    let contents = catalogue.contents();
    let store_of = |account: &Arc<Account>| StoreName::Account(account.id.0);
    let mut accounts: Vec<_> = contents.accounts().filter(|it| needs_store(it)).cloned().collect();

    let stores = accounts.iter().map(store_of).collect();
    let missing = BTreeSet::from_iter(store::missing::among(&life.site, stores).await?);
    accounts.retain(|account| missing.contains(&store_of(account)));

    // Another host may have begun a restore or an erasure of which this one has not heard yet.
    if !accounts.is_empty() {
        catalogue.fresh().await.map_err(|error| error.to_string())?;
    }
    Ok(accounts)
}

#[cfg(test)]
mod tests {
    use account::{Change, Document};

    use super::*;

    fn account(name: &str) -> Account {
        Account { is_founded: true, ..Account::new(Document::new(name.parse().unwrap()), 0) }
    }

    #[test]
    fn an_account_that_is_being_founded_restored_or_erased_needs_no_store() {
        assert!(needs_store(&account("shop")));
        assert!(!needs_store(&Account { is_founded: false, ..account("shop") }));
        for phase in [Phase::Filling, Phase::Erasing] {
            assert!(!needs_store(&Account { phase, ..account("shop") }));
        }
    }

    #[test]
    fn a_search_from_before_a_restore_does_not_count() {
        let shop = account("shop");
        let mut contents = Contents::default();
        contents.apply(&Change::account(shop.clone()));
        let searched = Arc::clone(contents.account("shop").unwrap());

        contents.apply(&Change::account(account("other")));
        assert!(is_unwritten(&searched, &contents));
        contents.apply(&Change::account(Account { phase: Phase::Filling, ..shop.clone() }));
        contents.apply(&Change::account(shop));
        assert!(!is_unwritten(&searched, &contents));
    }
}
