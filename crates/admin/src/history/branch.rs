//! The handler that makes a new account from a state of another one.

use std::sync::Arc;

use account::Name;
use backup::timestamp;
use config::grants::Access;
use host::life::history::branch::{self, Branched};
use host::life::records::find;

use super::common;
use super::model::{ArchivedState, Branch, BranchRequest};
use crate::call::{Call, Reply};
use crate::error::ApiError;

/// `POST /v1/accounts/{name}/branch`
pub(crate) async fn branch(call: Call) -> Result<Reply, ApiError> {
    let body: BranchRequest = call.json()?;
    let name = body.name.parse::<Name>().map_err(|why| ApiError::invalid(why.to_string()))?;
    call.rights.check(Access::Write, Some(name.as_str()))?;
    let selection = common::selection(&body.at)?;
    let is_dry_run = call.switch("dry_run")?;
    let contents = call.api.fresh().await?;
    let source = find(&contents, call.name())?.clone();
    branch::check(&call.api.life, &contents, &source, &name)?;

    let route = common::route("branch", is_dry_run);
    if let Some(reply) = common::pass_on(&call, &contents, &source, &route, &body).await? {
        return Ok(reply);
    }

    let made = branch::run(
        &call.api.life,
        &*call.api,
        Arc::clone(&source),
        name.clone(),
        selection,
        is_dry_run,
    );
    let Branched { revision, time, timeline, changes, warnings } = made.await?;
    let answer = Branch {
        name: name.to_string(),
        source: source.name().to_string(),
        at: ArchivedState {
            revision: revision.0,
            time: timestamp::format(time),
            timeline: timeline.0,
        },
        changes,
        warnings,
    };
    if is_dry_run {
        return Ok(Reply::json(&answer));
    }

    tracing::info!(
        account = answer.name,
        source = answer.source,
        revision = answer.at.revision,
        by = %call.caller,
        "branched an account"
    );
    Ok(Reply::json(&answer))
}
