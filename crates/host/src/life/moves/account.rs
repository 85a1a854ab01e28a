//! Takes one account to its backend, and later removes the journal that it has left.

use std::sync::Arc;
use std::time::Duration;

use account::place::Place;
use account::{Account, AccountId, Change, Contents, allotment};
use config::backends::JournalAddress;
use server::hosted::StoreName;
use tokio::time::timeout;

use super::store::{leads, move_store};
use crate::life::context::Life;
use crate::life::error::LifeError;
use crate::life::records::now;
use crate::life::schedule::{Attempt, Role};
use crate::tables::residents::{ResidentState, Unavailable};

/// How long an attempt waits for the account to be loaded. It goes on loading for the next one.
const LOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// Moves the account if it is not where it belongs, and if this host leads it.
pub(in crate::life) async fn go(
    life: &Life,
    attempt: &Attempt,
    id: AccountId,
) -> Result<(), LifeError> {
    if !is_responsible(life, id) {
        return Ok(());
    }
    with_member(life, id, async {
        let store = StoreName::Account(id.0);
        let Some(account) = record_arrival(life, id).await? else { return Ok(()) };
        let contents = life.host.catalogue().contents();
        let Some(to) = allotment::destination(&contents, &account) else { return Ok(()) };

        check_available(life, to)?;
        let target = life.site.backends().reach(to).await?;
        if !target.place().is_shared() {
            return Err(LifeError::conflict("an account cannot move into the files of a host"));
        }

        // Two names can stand for one database, as in a copy of the service.
        if !life.site.runs_in(store, &target) {
            update(life, id, |place| place.others.extend([to.to_owned()])).await?;
            remove_former_journal(life, &account, to, &target).await?;
            let pause_ms = move_store(life, attempt, &target).await?;
            let name = account.name();
            tracing::info!(account = %name, to = %target, pause_ms, "moved an account's journal");
        }
        update(life, id, |place| place.arrive(to)).await
    })
    .await
}

/// Removes the journals that the account has left. What an unfinished move has copied stays until
/// the account moves there or is erased, because the seal that leads to it may still be on its way.
pub(in crate::life) async fn clean_up(life: &Life, id: AccountId) -> Result<(), LifeError> {
    let account = life.observed(id, |observed| Arc::clone(&observed.record));
    let Some(account) = account.filter(|_| is_responsible(life, id)) else { return Ok(()) };

    // Only the leader does this, and only between its moves. So the account is not coming back to a
    // backend while its journal there is being removed.
    with_member(life, account.id, async {
        let store = StoreName::Account(account.id.0);
        let present = record_arrival(life, account.id).await?;
        if present.is_none_or(|present| present.place != account.place) {
            return Ok(());
        }

        for name in &account.place.others {
            check_available(life, name)?;
            let backend = life.site.backends().reach(name).await?;
            let is_gone = !backend.place().is_shared()
                || life.site.runs_in(store, &backend)
                || remove_former_journal(life, &account, name, &backend).await?;
            if is_gone {
                update(life, account.id, |place| place.others.retain(|it| it != name)).await?;
            }
        }
        Ok(())
    })
    .await?;

    life.observe(id, |observed| {
        observed.place_since.take_if(|_| observed.record.place == account.place);
    });
    Ok(())
}

/// Returns true if the backend `name`, which is at `address`, has nothing of the account then.
async fn remove_former_journal(
    life: &Life,
    account: &Account,
    name: &str,
    address: &JournalAddress,
) -> Result<bool, LifeError> {
    let store = StoreName::Account(account.id.0);
    let has_left = account.place.stays.iter().any(|stay| stay.backend == name);
    if has_left && life.site.remove_outdated_journal(store, address).await? {
        return Ok(true);
    }
    Ok(life.site.remove_former_journal(store, address).await?)
}

/// The host whose member leads, or the first one if it has to load the account.
fn is_responsible(life: &Life, id: AccountId) -> bool {
    match life.host.state_of(id) {
        Some(ResidentState::Serving(door)) => leads(&door),
        _ => life.observed(id, |observed| observed.role) == Some(Role::ThisHost),
    }
}

/// Waiting for a backend that is away would hold up the moves between the others.
fn check_available(life: &Life, backend: &str) -> Result<(), LifeError> {
    match life.site.backends().outages().get(backend) {
        Some(why) => {
            Err(LifeError::unavailable(format!("the backend {backend} is unavailable: {why}")))
        }
        None => Ok(()),
    }
}

/// Does `work` while the account is loaded here, unless another host leads it.
async fn with_member(
    life: &Life,
    id: AccountId,
    work: impl Future<Output = Result<(), LifeError>>,
) -> Result<(), LifeError> {
    let was_loaded = life.host.state_of(id).is_some();
    let visit = match timeout(LOAD_TIMEOUT, life.host.open(id)).await {
        Ok(Ok(visit)) => visit,
        Ok(Err(Unavailable::Inactive | Unavailable::Stopping)) => return Ok(()),
        Ok(Err(why)) => return Err(LifeError::unavailable(why.to_string())),
        Err(_) => return Err(LifeError::unavailable("the account is still loading")),
    };

    let done = if leads(visit.door()) { work.await } else { Ok(()) };
    if !was_loaded {
        visit.dismiss();
    }
    done
}

/// Has the catalogue say where the member is, if a crash came between a seal and its record.
/// Returns the account as it is then.
///
/// Nothing else is done to an account before that. The seals between the recorded backend and the
/// real one are the only way to it, and a further move or a removal could break that way.
async fn record_arrival(life: &Life, id: AccountId) -> Result<Option<Arc<Account>>, LifeError> {
    let Some(account) = life.fresh().await?.account_by_id(id).cloned() else { return Ok(None) };
    let has_member = |name: &&String| {
        let backend = life.site.backends().address(name);
        backend.is_ok_and(|backend| life.site.runs_in(StoreName::Account(id.0), &backend))
    };
    let Some(present) = account.place.all().find(has_member) else {
        return Err(LifeError::unavailable(format!(
            "its journal is in none of the backends {:?} as this host knows them: check --backends",
            Vec::from_iter(account.place.all())
        )));
    };

    if *present != account.place.backend {
        update(life, id, |place| place.arrive(present)).await?;
    }
    Ok(life.host.catalogue().contents().account_by_id(id).cloned())
}

async fn update(
    life: &Life,
    id: AccountId,
    edit: impl Fn(&mut Place) + Sync,
) -> Result<(), LifeError> {
    let plan = |contents: &Contents| {
        let stored = contents.account_by_id(id);
        let stored = stored.ok_or_else(|| LifeError::not_found("the account has been erased"))?;
        let mut account = Account::clone(stored);
        edit(&mut account.place);
        account.place.note_stay(&stored.place.backend, now());
        let change = (account != **stored).then(|| Change::account(account));
        Ok((Vec::from_iter(change), ()))
    };
    life.host.catalogue().change(plan).await
}
