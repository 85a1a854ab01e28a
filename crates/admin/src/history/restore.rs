//! The handler that brings back an account which cannot serve.

use host::life::history::restore::{self, Origin, Report, UseOfJournal};
use host::life::records::find;

use super::common;
use super::model::{Outcome, Place, Restore, RestoreRequest, TIMEOUT};
use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::request::Request;

/// `POST /v1/accounts/{name}/restore`
pub(crate) async fn restore(call: Call) -> Result<Reply, ApiError> {
    let body: RestoreRequest = call.json()?;
    let selection = common::selection(&body.at)?;
    let is_dry_run = call.switch("dry_run")?;
    let route = common::route("restore", is_dry_run);
    let contents = call.api.fresh().await?;
    let account = find(&contents, call.name())?.clone();
    restore::check_phase(&account)?;
    if let Some(reply) = common::pass_on(&call, &contents, &account, &route, &body).await? {
        return Ok(reply);
    }

    let life = &call.api.life;
    let name = account.name().to_string();
    if restore::serves(life, &account).await {
        if body != RestoreRequest::default() {
            return Err(restore::needs_rollback(&name, "serves").into());
        }
        return Ok(Reply::json(&unchanged(name, Outcome::Serves)));
    }

    if let Some(host) = restore::other_host_with_lost_entries(life, &*call.api, &account).await {
        let request = Request::post(format!("/v1/accounts/{name}/{route}")).json(&body);
        let answer: Restore = call.api.ask(&host, request.within(TIMEOUT)).await?;
        return Ok(Reply::json(&answer));
    }

    let journal = if body.discard_journal { UseOfJournal::Discard } else { UseOfJournal::Compare };
    let report = restore::run(life, &*call.api, account, selection, journal, is_dry_run).await?;
    let answer = match report {
        Some(report) => answer_of(name.clone(), report),
        None => unchanged(name.clone(), Outcome::Unused),
    };
    if let Outcome::Restored { from, kept_revision, revision } = answer.outcome {
        let by = &call.caller;
        tracing::info!(account = name, %by, ?from, kept_revision, revision, "restored an account");
    }
    Ok(Reply::json(&answer))
}

const fn unchanged(name: String, outcome: Outcome) -> Restore {
    Restore { name, outcome, changes: None, warnings: Vec::new() }
}

fn answer_of(name: String, report: Report) -> Restore {
    let Report { origin, kept, revision, changes, warnings } = report;
    let kept_revision = kept.0;
    let from = match origin {
        Origin::Journal | Origin::Checkpoint => Place::Journal,
        Origin::Member => Place::Host,
        Origin::Archive => Place::Archive,
    };
    let outcome = match revision {
        _ if changes.is_none() => Outcome::Whole,
        None => Outcome::Planned { from, kept_revision },
        Some(revision) => Outcome::Restored { from, kept_revision, revision: revision.0 },
    };
    Restore { name, outcome, changes, warnings }
}
