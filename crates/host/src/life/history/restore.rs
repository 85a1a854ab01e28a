//! Brings back an account whose journal is lost, is damaged, or has lost entries.
//!
//! The account is `Filling` meanwhile, so that no host runs a member of it. A restore that fails
//! before it has written anything puts the record back as it was. After a later failure or a crash
//! the account stays stopped, because its store may be half replaced, and the restore is repeated.

use std::sync::Arc;
use std::time::Duration;

use account::{Account, Change, Contents, Phase};
use backup::Selection;
use boxed::boxed;
use recovery::Difference;
pub use recovery::remains::Origin;
use server::hosted::StoreName;
use state::Revision;
use tokio::time::timeout;

use super::claim::Claim;
use super::common;
use crate::life::context::{Hosts, Life};
use crate::life::error::LifeError;
use crate::life::jobs::Step;
use crate::life::schedule::Task;
pub use crate::life::store::restore::UseOfJournal;
use crate::life::store::restore::{Recovered, RestoreOptions};
use crate::life::store::stopped::HistoryError;
use crate::tables::residents::ResidentState;

/// How long a restore waits for all hosts to stop the account.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// What a restore has done, or would do.
pub struct Report {
    /// The place whose state the account goes on with.
    pub origin: Origin,
    /// The revision of that state.
    pub kept: Revision,
    /// The revision at which the account goes on; `None` after a dry run.
    pub revision: Option<Revision>,
    /// What happens to the state in the journal; `None` if the store is left as it is.
    pub changes: Option<Difference>,
    /// Reasons to check the result.
    pub warnings: Vec<String>,
}

/// Restores an account that has passed [`check_phase`], and of which [`serves`] is false. `None` if
/// it has never been used, so that there is nothing to bring back.
#[boxed]
pub async fn run(
    life: &Arc<Life>,
    hosts: &dyn Hosts,
    account: Arc<Account>,
    selection: Selection,
    journal: UseOfJournal,
    is_dry_run: bool,
) -> Result<Option<Report>, LifeError> {
    let has_failed = matches!(life.host.state_of(account.id), Some(ResidentState::Failed(_)));
    let is_known_to_fail = has_failed || account.phase == Phase::Filling;
    let options = RestoreOptions { selection, journal, is_known_to_fail };

    let claim = Claim::take(life, hosts, account.name(), Task::Restore).await?;
    let job = async move |claim: &Claim| bring_back(claim, &account, options, is_dry_run).await;
    claim.run(job).await
}

/// The refusal to restore an account that is in this `condition`, such as "serves".
pub fn needs_rollback(name: &str, condition: &str) -> LifeError {
    LifeError::conflict(format!(
        "the account {name} {condition}, and a restore is for one that cannot serve: take it back \
         to an earlier state with 'meridian account rollback {name}'"
    ))
}

/// Refuses an account that is deleted, or is an unfinished branch.
pub fn check_phase(account: &Account) -> Result<(), LifeError> {
    let was_interrupted = account.phase == Phase::Filling && account.is_founded;
    if was_interrupted { Ok(()) } else { common::require_active(account) }
}

/// True if the account is loaded here and its journal has all that it has applied. One that is not
/// loaded is left so: on a journal that has lost entries it would begin a timeline without them.
pub async fn serves(life: &Life, account: &Account) -> bool {
    let Some(ResidentState::Serving(door)) = life.host.state_of(account.id) else { return false };
    door.services().engine.linearizable_view().await.is_ok()
}

/// The host that had the account when the database lost entries, if the account has moved since.
/// That host does not pass the request on again, because it has such a folder itself.
pub async fn other_host_with_lost_entries(
    life: &Life,
    hosts: &dyn Hosts,
    account: &Account,
) -> Option<String> {
    if life.site.keeps_lost_entries(StoreName::Account(account.id.0)) {
        return None;
    }
    let answers = hosts.progress(account.name()).await;
    let mut keepers =
        answers.into_iter().filter(|(_, it)| it.as_ref().is_some_and(|it| it.keeps_lost_entries));
    keepers.next().map(|(host, _)| host)
}

async fn bring_back(
    claim: &Claim,
    account: &Account,
    options: RestoreOptions,
    is_dry_run: bool,
) -> Result<Option<Report>, LifeError> {
    let life = &*claim.life;
    let name = account.name().to_string();
    let store = common::store_of(life, account)?;
    let room = claim.reserve_copy(account)?;
    let before = stop(claim, account).await?;

    let planned = async {
        timeout(STOP_TIMEOUT, life.host.unloaded(account.id)).await.map_err(|_| {
            HistoryError::Failed(format!(
                "nothing has changed, because a host has not stopped {name} within \
                 {STOP_TIMEOUT:?}: check the hosts with 'meridian host list'"
            ))
        })?;
        store.plan_restore(options, &mut claim.step(Step::Reading)).await
    };
    let restoration = match planned.await {
        Ok(restoration) => restoration,
        Err(error) => {
            put_back(claim, &before).await?;
            return match error {
                HistoryError::NothingLeft(_) if !before.is_founded => Ok(None),
                HistoryError::Whole => Err(needs_rollback(&name, "has lost nothing")),
                error => Err(error.into()),
            };
        }
    };

    let kept = restoration.kept;
    let origin = restoration.origin;
    let changes = restoration.difference();
    if is_dry_run {
        let warnings = restoration.warnings.clone();
        drop(restoration);
        put_back(claim, &before).await?;
        return Ok(Some(Report { origin, kept, revision: None, changes, warnings }));
    }

    claim.confirm(account.id).await?;
    let recovered = restoration.carry_out(&mut claim.step(Step::Writing)).await.map_err(|why| {
        LifeError::unavailable(format!(
            "the restore is unfinished, and {name} stays stopped until one succeeds: {why}"
        ))
    })?;
    drop(room);
    common::activate(claim, account.id).await?;

    let Recovered { revision, mut warnings } = recovered;
    warnings.extend(common::load_anew(claim, account, revision.0).await);
    Ok(Some(Report { origin, kept, revision: Some(revision), changes, warnings }))
}

/// Has all hosts stop the account. Returns its record as it was.
async fn stop(claim: &Claim, account: &Account) -> Result<Account, LifeError> {
    let plan = |contents: &Contents| {
        let old = contents.account_by_id(account.id).ok_or_else(|| {
            LifeError::not_found(format!("the account {} has been erased", account.name()))
        })?;
        check_phase(old)?;

        // A catalogue that was itself restored may not know that the store was founded. Without
        // the mark, the account would pass for an unfinished branch.
        let new = Account {
            phase: Phase::Filling,
            is_founded: true,
            filler: claim.filler,
            ..Account::clone(old)
        };
        // The state that comes may be far smaller or larger, and is measured anew.
        Ok((vec![Change::account(new), Change::Footprint(old.id, None)], Account::clone(old)))
    };
    claim.life.host.catalogue().change(plan).await
}

/// Undoes [`stop`], unless the account has been given up meanwhile.
async fn put_back(claim: &Claim, before: &Account) -> Result<(), LifeError> {
    let plan = |contents: &Contents| {
        let stopped = contents
            .account_by_id(before.id)
            .filter(|it| it.phase == Phase::Filling && it.filler == claim.filler);
        let change = stopped.map(|stopped| {
            let phase = before.phase.clone();
            Change::account(Account {
                phase,
                is_founded: before.is_founded,
                filler: None,
                ..Account::clone(stopped)
            })
        });
        Ok((Vec::from_iter(change), ()))
    };
    claim.life.host.catalogue().change(plan).await
}
