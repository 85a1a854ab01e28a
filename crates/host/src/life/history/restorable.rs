//! Finds out which earlier states of an account its archive has, without loading the account.

use std::sync::Arc;
use std::time::Duration;

use account::Account;
use backup::Catalog;
use server::hosted::StoreName;
use services::PastRollback;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::common;
use crate::life::context::Life;
use crate::life::error::LifeError;
use crate::life::store::stopped::HistoryError;

/// How long a request waits for its listing.
pub const LISTING_TIMEOUT: Duration = Duration::from_secs(10);

/// One listing of an account's archive.
pub struct Listing {
    /// The timelines, with the period of each.
    pub catalog: Catalog,
    /// The newest first.
    pub rollbacks: Vec<PastRollback>,
}

/// Lists the archive of `account`. `None` if the service has no archive.
pub async fn list(life: &Life, account: &Account) -> Result<Option<Listing>, LifeError> {
    if life.config.archive.is_none() {
        return Ok(None);
    }
    let store = common::store_of(life, account)?.archive()?;
    let log = life.site.rollback_log(StoreName::Account(account.id.0));
    let name = account.name().to_string();
    let read = async move {
        let catalog = store.catalog().await.map_err(HistoryError::from)?;
        let revision = catalog.highest_revision().unwrap_or_default();
        let rollbacks = log.list(&store, &catalog, revision, Some(&name)).await;
        Ok::<_, LifeError>(Listing { catalog, rollbacks })
    };

    // A folder is read on the thread that polls, and its volume may hang. The thread owns the
    // permit, so requests that have given up cannot leave ever more threads behind.
    let in_turn = async {
        let permit = Arc::clone(&life.listings).acquire_owned().await;
        let runtime = Handle::current();
        let work = move || {
            let _permit = permit;
            runtime.block_on(read)
        };
        spawn_blocking(work).await
    };
    match timeout(LISTING_TIMEOUT, in_turn).await {
        Ok(Ok(listing)) => listing.map(Some),
        Ok(Err(_)) => Err(LifeError::internal("the listing has failed; the host's log says why")),
        Err(_) => Err(LifeError::unavailable(format!(
            "the archive has not answered within {LISTING_TIMEOUT:?}: check that the host reaches \
             its --archive"
        ))),
    }
}
