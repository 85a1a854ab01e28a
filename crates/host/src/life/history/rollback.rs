//! Takes one account back in time, with the code behind `meridian rollback`.

use std::sync::Arc;

use account::Account;
use boxed::boxed;
use observe::logs::account_span;
use recovery::partial::Scope;
use tracing::Instrument;
use wire::grpc::{Code, Status};
use wire::timeline as pb;
use wire::timeline::rollback_response::Step as Response;

use super::claim::Claim;
use super::common;
use crate::life::context::{Hosts, Life};
use crate::life::error::LifeError;
use crate::life::jobs::Step;
use crate::life::schedule::Task;

/// What the account's member has answered.
pub struct Report {
    /// What going back does.
    pub preview: pb::Preview,
    /// `None` if only the preview was asked for.
    pub done: Option<pb::Done>,
    /// Why the account does not serve its new timeline yet.
    pub not_loaded: Option<String>,
}

/// Refuses a rollback that no host could do.
pub fn check(life: &Life, account: &Account) -> Result<(), LifeError> {
    common::require_active(account)?;
    common::require_archive(life)
}

/// Does a rollback that has passed [`check`], or its preview. `scope` is that of `request`.
#[boxed]
pub async fn run(
    life: &Arc<Life>,
    hosts: &dyn Hosts,
    account: Arc<Account>,
    request: pb::RollbackKeysRequest,
    scope: Option<Scope>,
) -> Result<Report, LifeError> {
    let claim = Claim::take(life, hosts, account.name(), Task::Rollback).await?;
    let job = async move |claim: &Claim| roll_back(claim, &account, request, scope).await;
    claim.run(job).await
}

async fn roll_back(
    claim: &Claim,
    account: &Account,
    request: pb::RollbackKeysRequest,
    scope: Option<Scope>,
) -> Result<Report, LifeError> {
    let carry_out = request.rollback.is_some_and(|it| it.carry_out);
    let visit = common::open(&claim.life, account).await?;
    let room = claim.reserve_copy(account)?;
    let begun = visit.door().services().begin_rollback(request);
    let begun = begun.instrument(account_span(account.name().as_str())).await;
    let mut responses = begun.map_err(error_of)?;

    let mut report = claim.step(Step::Reading);
    let mut preview = None;
    let mut done = None;
    while let Some(response) = responses.recv().await {
        match response.map_err(error_of)? {
            Response::Progress(progress) => report(progress.done, progress.total),
            Response::Preview(found) => {
                preview = Some(found);
                report = claim.step(Step::Writing);
            }
            Response::Done(result) => done = Some(result),
        }
    }
    // The visit keeps the old member's keys in memory, beside those of the new one.
    drop(visit);
    drop(room);

    let preview = match preview {
        Some(preview) if done.is_some() == carry_out => preview,
        _ => {
            return Err(LifeError::internal(
                "the rollback has ended without a result: see the log",
            ));
        }
    };
    let not_loaded = match (&done, scope) {
        (Some(done), None) => common::load_anew(claim, account, done.first_revision).await,
        _ => None,
    };
    Ok(Report { preview, done, not_loaded })
}

/// The member's own message says whether anything has changed.
fn error_of(status: Status) -> LifeError {
    match status.code {
        Code::FailedPrecondition => LifeError::conflict(status.message),
        Code::InvalidArgument => LifeError::invalid(status.message),
        _ => LifeError::unavailable(status.message),
    }
}
