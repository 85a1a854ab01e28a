//! The steps that rollback, branch and restore have in common.

use std::time::{Duration, SystemTime};

use account::{Account, AccountId, Change, Contents, Phase};
use server::hosted::StoreName;
use state::Timestamp;
use tokio::time::{sleep, timeout};

use super::claim::{Claim, superseded};
use crate::accounts::tenant::keys_of;
use crate::life::context::Life;
use crate::life::error::LifeError;
use crate::life::jobs::Step;
use crate::life::records::check_not_deleted;
use crate::life::store::erase::erase;
use crate::life::store::stopped::{HistoryError, StoppedStore};
use crate::tables::residents::Visit;

/// How long a job waits for an account to be loaded.
const LOAD_TIMEOUT: Duration = Duration::from_secs(10 * 60);
const LOAD_PAUSE: Duration = Duration::from_millis(20);

/// The present time by this host's clock.
pub fn wall_clock() -> Timestamp {
    let since_1970 = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    Timestamp(since_1970.as_millis().try_into().unwrap_or(u64::MAX))
}

pub(super) fn require_archive(life: &Life) -> Result<(), LifeError> {
    match life.config.archive {
        Some(_) => Ok(()),
        None => Err(HistoryError::NoArchive.into()),
    }
}

/// Refuses an account that no member may run.
pub(super) fn require_active(account: &Account) -> Result<(), LifeError> {
    check_not_deleted(account)?;
    let name = account.name();
    match account.phase {
        Phase::Filling if account.is_founded => Err(LifeError::conflict(format!(
            "the account {name} is being restored: if that was interrupted, run 'meridian account \
             restore {name}' again"
        ))),
        Phase::Filling => Err(LifeError::conflict(format!(
            "the account {name} has not got its first state: if that was interrupted, run the same \
             'meridian account branch' or 'meridian account create' again, or delete {name}"
        ))),
        _ => Ok(()),
    }
}

/// The way to an account's journal and archive.
pub(super) fn store_of(life: &Life, account: &Account) -> Result<StoppedStore, LifeError> {
    Ok(StoppedStore::new(&life.site, StoreName::Account(account.id.0), &keys_of(account))?)
}

/// Lets an account serve whose store has been filled, unless it was deleted meanwhile.
pub(super) async fn activate(claim: &Claim, id: AccountId) -> Result<(), LifeError> {
    let life = &*claim.life;
    let plan = |contents: &Contents| {
        let Some(old) = contents.account_by_id(id).filter(|it| it.phase != Phase::Erasing) else {
            return Ok::<_, LifeError>((Vec::new(), false));
        };
        if old.filler != claim.filler {
            return Err(superseded());
        }
        let phase = if old.phase == Phase::Filling { Phase::Active } else { old.phase.clone() };
        let new = Account { phase, is_founded: true, filler: None, ..Account::clone(old) };
        Ok((vec![Change::account(new)], true))
    };
    if life.host.catalogue().change(plan).await? {
        return Ok(());
    }

    // The erasure may have ended before the last of the writing did.
    let erased = erase(&life.site, StoreName::Account(id.0)).await;
    erased.map_err(|why| LifeError::unavailable(format!("the account was deleted, but {why}")))?;
    Err(LifeError::conflict("the account was deleted meanwhile, and has been erased"))
}

/// Loads an account on this host.
pub(super) async fn open(life: &Life, account: &Account) -> Result<Visit, LifeError> {
    let name = account.name();
    match timeout(LOAD_TIMEOUT, life.host.open(account.id)).await {
        Ok(Ok(visit)) => Ok(visit),
        Ok(Err(why)) => Err(LifeError::unavailable(format!("{name} does not serve: {why}"))),
        Err(_) => Err(LifeError::unavailable(format!(
            "{name} was not loaded within {LOAD_TIMEOUT:?}: see what its host's log says"
        ))),
    }
}

/// Loads an account that has just got a new state, which also begins the backup of that state.
/// Returns a warning unless it then serves `revision` or a later one.
pub(super) async fn load_anew(claim: &Claim, account: &Account, revision: i64) -> Option<String> {
    claim.begin(Step::Loading);
    let serves = async {
        // The member that a rollback has ended may be there for another moment.
        while open(&claim.life, account).await?.door().services().engine.view().revision().0
            < revision
        {
            sleep(LOAD_PAUSE).await;
        }
        Ok::<(), LifeError>(())
    };
    match timeout(LOAD_TIMEOUT, serves).await {
        Ok(served) => served.err().map(|error| error.to_string()),
        Err(_) => Some(format!("{} has not been loaded yet", account.name())),
    }
}
