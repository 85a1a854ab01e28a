//! Deletes accounts and brings them back. Both only set the phase, which the hosts then obey.

use account::{Account, Change, Contents, Phase};

use crate::accounts::{check_not_deleted, find_expected, now};
use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::views;

/// `DELETE /v1/accounts/{name}`
pub(crate) async fn delete(call: Call) -> Result<Reply, ApiError> {
    if call.switch("erase")? {
        return set_phase(&call, |account| check_unprotected(account).map(|()| Phase::Erasing))
            .await;
    }
    set_phase(&call, |account| check_unprotected(account).and_then(|()| deleted(account))).await
}

/// An erasure that has begun cannot be stopped, so to ask for it again is no mistake.
fn check_unprotected(account: &Account) -> Result<(), ApiError> {
    if !account.document.is_protected || account.phase == Phase::Erasing {
        return Ok(());
    }
    Err(ApiError::conflict(format!(
        "the account {} is protected from deletion: first apply its document with \
         'protected: false'",
        account.name()
    )))
}

/// The phase after a deletion that keeps the data.
fn deleted(account: &Account) -> Result<Phase, ApiError> {
    match account.phase {
        Phase::Active => {
            let at = now();
            let erase_at = at.saturating_add(account.document.retention.deleted_seconds);
            Ok(Phase::Deleted { at, erase_at, waited: 0 })
        }
        // An unfinished branch has nothing that could be brought back.
        Phase::Filling if !account.is_founded => Ok(Phase::Erasing),
        // To undelete it later would serve a store that is half restored.
        Phase::Filling => Err(ApiError::conflict(format!(
            "the account {name} is being restored: let 'meridian account restore {name}' finish \
             first, or give up its data with --erase",
            name = account.name()
        ))),
        Phase::Deleted { .. } | Phase::Erasing => Ok(account.phase.clone()),
    }
}

/// `POST /v1/accounts/{name}/undelete`
pub(crate) async fn undelete(call: Call) -> Result<Reply, ApiError> {
    // No data is removed before the phase is `Erasing`, so the time itself need not be looked at.
    set_phase(&call, |account| match account.phase {
        Phase::Deleted { .. } => Ok(Phase::Active),
        _ => check_not_deleted(account).map(|()| account.phase.clone()),
    })
    .await
}

async fn set_phase(
    call: &Call,
    next: impl Fn(&Account) -> Result<Phase, ApiError> + Send + Sync,
) -> Result<Reply, ApiError> {
    call.api.fresh().await?;
    let plan = |contents: &Contents| {
        let old = find_expected(contents, call.name(), call.expected_id()?)?;
        let new = Account { phase: next(old)?, ..Account::clone(old) };
        let is_changed = new.phase != old.phase;
        let changes = if is_changed { vec![Change::account(new.clone())] } else { Vec::new() };
        Ok::<_, ApiError>((changes, (new, is_changed)))
    };
    let (account, is_changed) = call.api.host.catalogue().change(plan).await?;

    if is_changed {
        let (name, by) = (account.name(), &call.caller);
        match account.phase {
            Phase::Deleted { .. } => tracing::info!(account = %name, %by, "deleted an account"),
            Phase::Erasing => tracing::info!(account = %name, %by, "gave up an account's data"),
            _ => tracing::info!(account = %name, %by, "brought an account back"),
        }
    }
    Ok(Reply::json(&views::describe(&call.api, &account).await))
}
