//! The handler that takes an account back in time.

use account::Contents;
use backup::Target;
use host::life::history::rollback::{self, Report};
use host::life::records::find;
use recovery::partial::Scope;

use super::common;
use super::model::{Rollback, RollbackRequest, RolledBack};
use crate::call::{Call, Caller, Reply};
use crate::error::{ApiError, Code};

/// How often a request follows its account to another host.
const MAX_MOVES: usize = 3;

/// `POST /v1/accounts/{name}/rollback`
///
/// A move stops the member that does the rollback, which then refuses. A refusal has changed
/// nothing, so the host that the client has asked repeats the request where the account has gone.
pub(crate) async fn rollback(call: Call) -> Result<Reply, ApiError> {
    let mut moves = 0;
    let mut contents = call.api.fresh().await?;
    loop {
        let refusal = match attempt(&call, &contents).await {
            Err(error) if error.code == Code::Conflict => error,
            result => return result,
        };
        if matches!(call.caller, Caller::Host) || moves == MAX_MOVES {
            return Err(refusal);
        }

        let Ok(newer) = call.api.fresh().await else { return Err(refusal) };
        if !has_moved(call.name(), &contents, &newer) {
            return Err(refusal);
        }
        contents = newer;
        moves += 1;
    }
}

/// True if the account has another first host. A new account of the same name is not the same one.
fn has_moved(name: &str, before: &Contents, after: &Contents) -> bool {
    let (Some(old), Some(new)) = (before.account(name), after.account(name)) else { return false };
    old.id == new.id && common::first_host(before, old) != common::first_host(after, new)
}

async fn attempt(call: &Call, contents: &Contents) -> Result<Reply, ApiError> {
    let body: RollbackRequest = call.json()?;
    let is_preview = call.switch("dry_run")?;
    let selection = common::selection(&body.to)?;
    if selection.target == Target::Latest {
        return Err(ApiError::invalid("give a time or a revision to go back to"));
    }
    let scope =
        Scope::new(body.prefix.clone(), body.namespace.clone()).map_err(ApiError::invalid)?;
    let request = body.for_member(selection, !is_preview);

    let account = find(contents, call.name())?.clone();
    call.rights.check_open(&account)?;
    rollback::check(&call.api.life, &account)?;

    let route = common::route("rollback", is_preview);
    if let Some(reply) = common::pass_on(call, contents, &account, &route, &body).await? {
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
