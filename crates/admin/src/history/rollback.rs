//! The handler that takes an account back in time.

use backup::Target;
use host::life::history::rollback::{self, Report};
use host::life::records::find;
use recovery::partial::Scope;

use super::common;
use super::model::{Rollback, RollbackRequest, RolledBack};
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
    rollback::check(&call.api.life, &account)?;

    let route = common::route("rollback", is_preview);
    if let Some(reply) = common::pass_on(&call, &contents, &account, &route, &body).await? {
        return Ok(reply);
    }

    let Report { preview, done, not_loaded } =
        rollback::run(&call.api.life, &*call.api, account, request, scope).await?;
    let mut answer = Rollback::from(preview);
    if let Some(done) = done {
        answer.complete(done, not_loaded.is_none());
        answer.warnings.extend(not_loaded);
    }

    if let Some(RolledBack { revision, undo_revision, .. }) = answer.done {
        let account = call.name();
        let by = &call.caller;
        tracing::info!(account, %by, revision, undo_revision, "rolled an account back");
    }
    Ok(Reply::json(&answer))
}
