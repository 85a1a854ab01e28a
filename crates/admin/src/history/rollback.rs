//! Takes one account back in time, with the code behind `meridian rollback`.

use account::Account;
use backup::Target;
use observe::logs::account_span;
use recovery::partial::Scope;
use tracing::Instrument;
use wire::grpc::{Code, Status};
use wire::timeline as pb;
use wire::timeline::rollback_response::Step as Response;

use super::claim::Claim;
use super::common;
use super::model::{Rollback, RollbackRequest, RolledBack, Step};
use crate::accounts::find;
use crate::call::{Call, Reply};
use crate::error::ApiError;

/// `POST /v1/accounts/{name}/rollback`
pub(crate) async fn rollback(call: Call) -> Result<Reply, ApiError> {
    let body: RollbackRequest = call.json()?;
    let is_preview = call.switch("dry_run")?;
    let selection = common::selection(&body.to)?;
    if selection.target == Target::Latest {
        return Err(ApiError::invalid("give a time or a revision to go back to"));
    }
    let scope =
        Scope::new(body.prefix.clone(), body.namespace.clone()).map_err(ApiError::invalid)?;
    let request = body.for_member(selection, !is_preview);

    let contents = call.api.fresh().await?;
    let account = find(&contents, call.name())?.clone();
    common::require_active(&account)?;
    common::require_archive(&call.api)?;

    let route = common::route("rollback", is_preview);
    if let Some(reply) = common::pass_on(&call, &contents, &account, &route, &body).await? {
        return Ok(reply);
    }

    let claim = Claim::take(&call.api, account.name()).await?;
    let job = async move |claim: &Claim| roll_back(claim, &account, request, scope).await;
    let answer = claim.run(job).await?;
    if let Some(RolledBack { revision, undo_revision, .. }) = answer.done {
        let (account, by) = (call.name(), &call.caller);
        tracing::info!(account, %by, revision, undo_revision, "rolled an account back");
    }
    Ok(Reply::json(&answer))
}

async fn roll_back(
    claim: &Claim,
    account: &Account,
    request: pb::RollbackKeysRequest,
    scope: Option<Scope>,
) -> Result<Rollback, ApiError> {
    let carry_out = request.rollback.is_some_and(|it| it.carry_out);
    let visit = common::open(&claim.api, account).await?;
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

    let Some(preview) = preview.filter(|_| done.is_some() == carry_out) else {
        return Err(ApiError::internal("the rollback has ended without a result: see the log"));
    };
    let mut answer = Rollback::from(preview);
    if let Some(done) = done {
        let not_loaded = match scope {
            None => common::load_anew(claim, account, done.first_revision).await,
            Some(_) => None,
        };
        answer.complete(done, not_loaded.is_none());
        answer.warnings.extend(not_loaded);
    }
    Ok(answer)
}

/// The member's own message says whether anything has changed.
fn error_of(status: Status) -> ApiError {
    match status.code {
        Code::FailedPrecondition => ApiError::conflict(status.message),
        Code::InvalidArgument => ApiError::invalid(status.message),
        _ => ApiError::unavailable(status.message),
    }
}
