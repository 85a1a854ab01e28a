//! What the handlers of rollback, branch and restore share: reading a request, and passing it on.

use account::{Account, Contents, placement};
use backup::{Selection, Target, TimelineId, timestamp};
use host::life::history::wall_clock;
use serde::Serialize;
use serde_json::Value;
use state::{Revision, Timestamp};

use super::model::{Moment, TIMEOUT};
use crate::call::{Call, Caller, Reply};
use crate::error::ApiError;
use crate::request::Request;

/// The clock of the operator's machine may be this far ahead of the host's.
const CLOCK_TOLERANCE_MS: u64 = 5_000;

/// Has the account's first host do the request, and returns its answer. `None` if this host is to
/// do it.
pub(super) async fn pass_on(
    call: &Call,
    contents: &Contents,
    account: &Account,
    route: &str,
    body: &(impl Serialize + Sync),
) -> Result<Option<Reply>, ApiError> {
    let Some(first) = other_host(call, contents, account) else { return Ok(None) };

    let path = format!("/v1/accounts/{}/{route}", account.name());
    tracing::info!(path, host = first, by = %call.caller, "passing a request on");
    let request = Request::post(path).json(body).within(TIMEOUT);
    let answer: Value = call.api.ask(first, request).await?;
    Ok(Some(Reply::json(&answer)))
}

/// The host to which a request about `account` is passed on, if any. That happens only once, even
/// if the hosts disagree.
pub(super) fn other_host<'a>(
    call: &Call,
    contents: &'a Contents,
    account: &Account,
) -> Option<&'a str> {
    let is_passed_on = matches!(call.caller, Caller::Host);
    first_host(contents, account).filter(|first| !is_passed_on && *first != call.api.host.name())
}

/// The name of the host that does the jobs of `account`; `None` if no host may run it.
pub(super) fn first_host<'a>(contents: &'a Contents, account: &Account) -> Option<&'a str> {
    placement::hosts(contents, account).first().map(|host| host.name.as_str())
}

/// The route of a request that may be a dry run. A host of an earlier release refuses one.
pub(super) fn route(name: &str, is_dry_run: bool) -> String {
    if is_dry_run { format!("{name}?dry_run=true") } else { name.to_owned() }
}

/// Checks a request's choice of a state.
pub(super) fn selection(moment: &Moment) -> Result<Selection, ApiError> {
    let target = match (&moment.time, moment.revision) {
        (None, None) => Target::Latest,
        (Some(time), None) => Target::Time(past_time(time)?),
        (None, Some(revision @ 1..)) => Target::Revision(Revision(revision)),
        (None, Some(_)) => return Err(ApiError::invalid("a revision is a positive number")),
        (Some(_), Some(_)) => return Err(ApiError::invalid("give a time or a revision, not both")),
    };
    if moment.timeline == Some(0) {
        return Err(ApiError::invalid("timelines are numbered from 1"));
    }
    Ok(Selection { target, timeline: moment.timeline.map(TimelineId) })
}

fn past_time(text: &str) -> Result<Timestamp, ApiError> {
    let time = timestamp::parse_moment(text, wall_clock()).map_err(ApiError::invalid)?;
    if time.0 > wall_clock().0 + CLOCK_TOLERANCE_MS {
        return Err(ApiError::invalid("that time is in the future by the host's clock"));
    }
    Ok(time)
}
