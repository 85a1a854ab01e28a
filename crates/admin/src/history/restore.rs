//! Brings back an account whose journal is lost, is damaged, or has lost entries.
//!
//! The account is `Filling` meanwhile, so that no host runs a member of it. A restore that fails
//! before it has written anything puts the record back as it was. After a later failure or a crash
//! the account stays stopped, because its store may be half replaced, and the restore is repeated.

use std::time::Duration;

use account::{Account, Change, Contents, Phase};
use host::ResidentState;
use server::hosted::{HistoryError, Origin, Recovered, RestoreOptions, StoreName, UseOfJournal};
use tokio::time::timeout;

use super::claim::Claim;
use super::common;
use super::model::{Outcome, Place, Progress, Restore, RestoreRequest, Step, TIMEOUT};
use crate::accounts::find;
use crate::api::Api;
use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::request::Request;

/// How long a restore waits for all hosts to stop the account.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// `POST /v1/accounts/{name}/restore`
pub(crate) async fn restore(call: Call) -> Result<Reply, ApiError> {
    let body: RestoreRequest = call.json()?;
    let selection = common::selection(&body.at)?;
    let is_dry_run = call.switch("dry_run")?;
    let route = common::route("restore", is_dry_run);
    let contents = call.api.fresh().await?;
    let account = find(&contents, call.name())?.clone();
    check_phase(&account)?;
    if let Some(reply) = common::pass_on(&call, &contents, &account, &route, &body).await? {
        return Ok(reply);
    }

    let name = account.name().to_string();
    if serves(&call.api, &account).await {
        if body != RestoreRequest::default() {
            return Err(needs_rollback(&name, "serves"));
        }
        return Ok(Reply::json(&unchanged(name, Outcome::Serves)));
    }

    if let Some(host) = other_host_with_lost_entries(&call.api, &account).await {
        let request = Request::post(format!("/v1/accounts/{name}/{route}")).json(&body);
        let answer: Restore = call.api.ask(&host, request.within(TIMEOUT)).await?;
        return Ok(Reply::json(&answer));
    }

    let journal = if body.discard_journal { UseOfJournal::Discard } else { UseOfJournal::Compare };
    let has_failed = matches!(call.api.host.state_of(account.id), Some(ResidentState::Failed(_)));
    let is_known_to_fail = has_failed || account.phase == Phase::Filling;
    let options = RestoreOptions { selection, journal, is_known_to_fail };

    let claim = Claim::take(&call.api, account.name()).await?;
    let job = async move |claim: &Claim| bring_back(claim, &account, options, is_dry_run).await;
    let answer = claim.run(job).await?;
    if let Outcome::Restored { from, kept_revision, revision } = answer.outcome {
        let by = &call.caller;
        tracing::info!(account = name, %by, ?from, kept_revision, revision, "restored an account");
    }
    Ok(Reply::json(&answer))
}

fn needs_rollback(name: &str, condition: &str) -> ApiError {
    ApiError::conflict(format!(
        "the account {name} {condition}, and a restore is for one that cannot serve: take it back \
         to an earlier state with 'meridian account rollback {name}'"
    ))
}

const fn unchanged(name: String, outcome: Outcome) -> Restore {
    Restore { name, outcome, changes: None, warnings: Vec::new() }
}

fn check_phase(account: &Account) -> Result<(), ApiError> {
    let was_interrupted = account.phase == Phase::Filling && account.is_founded;
    if was_interrupted { Ok(()) } else { common::require_active(account) }
}

/// True if the account is loaded here and its journal has all that it has applied. One that is not
/// loaded is left so: on a journal that has lost entries it would begin a timeline without them.
async fn serves(api: &Api, account: &Account) -> bool {
    let Some(ResidentState::Serving(door)) = api.host.state_of(account.id) else { return false };
    door.services().engine.linearizable_view().await.is_ok()
}

/// The host that had the account when the database lost entries, if the account has moved since.
/// That host does not pass the request on again, because it has such a folder itself.
async fn other_host_with_lost_entries(api: &Api, account: &Account) -> Option<String> {
    if api.site.keeps_lost_entries(StoreName::Account(account.id.0)) {
        return None;
    }
    let path = format!("/v1/accounts/{}/progress", account.name());
    let answers = api.ask_all::<Progress>(&path).await;
    let mut keepers =
        answers.into_iter().filter(|(_, it)| it.as_ref().is_ok_and(|it| it.keeps_lost_entries));
    keepers.next().map(|(host, _)| host)
}

async fn bring_back(
    claim: &Claim,
    account: &Account,
    options: RestoreOptions,
    is_dry_run: bool,
) -> Result<Restore, ApiError> {
    let api = &*claim.api;
    let name = account.name().to_string();
    let store = common::store_of(api, account)?;
    let room = claim.reserve_copy(account)?;
    let before = stop(claim, account).await?;

    let planned = async {
        timeout(STOP_TIMEOUT, api.host.unloaded(account.id)).await.map_err(|_| {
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
                HistoryError::NothingLeft(_) if !before.is_founded => {
                    Ok(unchanged(name, Outcome::Unused))
                }
                HistoryError::Whole => Err(needs_rollback(&name, "has lost nothing")),
                error => Err(error.into()),
            };
        }
    };

    let kept_revision = restoration.kept.0;
    let from = match restoration.origin {
        Origin::Journal => Place::Journal,
        Origin::Member => Place::Host,
        Origin::Archive => Place::Archive,
    };
    let changes = restoration.difference();
    if is_dry_run {
        let warnings = restoration.warnings.clone();
        drop(restoration);
        put_back(claim, &before).await?;
        let planned = Outcome::Planned { from, kept_revision };
        let outcome = if changes.is_some() { planned } else { Outcome::Whole };
        return Ok(Restore { name, outcome, changes, warnings });
    }

    claim.confirm(account.id).await?;
    let recovered = restoration.carry_out(&mut claim.step(Step::Writing)).await.map_err(|why| {
        ApiError::unavailable(format!(
            "the restore is unfinished, and {name} stays stopped until one succeeds: {why}"
        ))
    })?;
    drop(room);
    common::activate(claim, account.id).await?;

    let Recovered { revision, mut warnings } = recovered;
    warnings.extend(common::load_anew(claim, account, revision.0).await);
    let restored = Outcome::Restored { from, kept_revision, revision: revision.0 };
    let outcome = if changes.is_some() { restored } else { Outcome::Whole };
    Ok(Restore { name, outcome, changes, warnings })
}

/// Has all hosts stop the account. Returns its record as it was.
async fn stop(claim: &Claim, account: &Account) -> Result<Account, ApiError> {
    let plan = |contents: &Contents| {
        let old = contents.account_by_id(account.id).ok_or_else(|| {
            ApiError::not_found(format!("the account {} has been erased", account.name()))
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
    claim.api.host.catalogue().change(plan).await
}

/// Undoes [`stop`], unless the account has been given up meanwhile.
async fn put_back(claim: &Claim, before: &Account) -> Result<(), ApiError> {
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
    claim.api.host.catalogue().change(plan).await
}
