//! The steps that rollback, branch and restore have in common.

use std::time::{Duration, SystemTime};

use account::{Account, AccountId, Change, Contents, Phase, placement};
use backup::{Selection, Target, TimelineId, timestamp};
use host::Visit;
use serde::Serialize;
use serde_json::Value;
use server::hosted::{HistoryError, StoppedStore, StoreName};
use state::{Revision, Timestamp};
use tokio::time::{sleep, timeout};

use super::claim::{Claim, superseded};
use super::model::{Moment, Step, TIMEOUT};
use crate::accounts::check_not_deleted;
use crate::api::Api;
use crate::call::{Call, Caller, Reply};
use crate::error::ApiError;
use crate::request::Request;

/// How long a job waits for an account to be loaded.
const LOAD_TIMEOUT: Duration = Duration::from_secs(10 * 60);
const LOAD_PAUSE: Duration = Duration::from_millis(20);
/// The clock of the operator's machine may be this far ahead of the host's.
const CLOCK_TOLERANCE_MS: u64 = 5_000;

/// Has the account's first host do the request, and returns its answer. `None` if this host is to
/// do it. A request is passed on only once, even if the hosts disagree.
pub(super) async fn pass_on(
    call: &Call,
    contents: &Contents,
    account: &Account,
    route: &str,
    body: &(impl Serialize + Sync),
) -> Result<Option<Reply>, ApiError> {
    if matches!(call.caller, Caller::Host) {
        return Ok(None);
    }
    let hosts = placement::hosts(contents, account);
    let Some(first) = hosts.first().filter(|first| first.name != call.api.host.name()) else {
        return Ok(None);
    };

    let path = format!("/v1/accounts/{}/{route}", account.name());
    tracing::info!(path, host = first.name, by = %call.caller, "passing a request on");
    let request = Request::post(path).json(body).within(TIMEOUT);
    let answer: Value = call.api.ask(&first.name, request).await?;
    Ok(Some(Reply::json(&answer)))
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

pub(super) fn wall_clock() -> Timestamp {
    let since_1970 = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    Timestamp(since_1970.as_millis().try_into().unwrap_or(u64::MAX))
}

pub(super) fn require_archive(api: &Api) -> Result<(), ApiError> {
    match api.config.archive {
        Some(_) => Ok(()),
        None => Err(HistoryError::NoArchive.into()),
    }
}

/// Refuses an account that no member may run.
pub(super) fn require_active(account: &Account) -> Result<(), ApiError> {
    check_not_deleted(account)?;
    let name = account.name();
    match account.phase {
        Phase::Filling if account.is_founded => Err(ApiError::conflict(format!(
            "the account {name} is being restored: if that was interrupted, run 'meridian account \
             restore {name}' again"
        ))),
        Phase::Filling => Err(ApiError::conflict(format!(
            "the account {name} is an unfinished branch: if that was interrupted, run the same \
             'meridian account branch' again, or delete {name}"
        ))),
        _ => Ok(()),
    }
}

/// The way to an account's journal and archive.
pub(super) fn store_of(api: &Api, account: &Account) -> Result<StoppedStore, ApiError> {
    Ok(api.site.stopped(StoreName::Account(account.id.0), &host::keys_of(account))?)
}

/// Lets an account serve whose store has been filled, unless it was deleted meanwhile.
pub(super) async fn activate(claim: &Claim, id: AccountId) -> Result<(), ApiError> {
    let api = &*claim.api;
    let plan = |contents: &Contents| {
        let Some(old) = contents.account_by_id(id).filter(|it| it.phase != Phase::Erasing) else {
            return Ok::<_, ApiError>((Vec::new(), false));
        };
        if old.filler != claim.filler {
            return Err(superseded());
        }
        let phase = if old.phase == Phase::Filling { Phase::Active } else { old.phase.clone() };
        let new = Account { phase, is_founded: true, filler: None, ..Account::clone(old) };
        Ok((vec![Change::account(new)], true))
    };
    if api.host.catalogue().change(plan).await? {
        return Ok(());
    }

    // The erasure may have ended before the last of the writing did.
    let erased = api.site.erase(StoreName::Account(id.0)).await;
    erased.map_err(|why| ApiError::unavailable(format!("the account was deleted, but {why}")))?;
    Err(ApiError::conflict("the account was deleted meanwhile, and has been erased"))
}

/// Loads an account on this host.
pub(super) async fn open(api: &Api, account: &Account) -> Result<Visit, ApiError> {
    let name = account.name();
    match timeout(LOAD_TIMEOUT, api.host.open(account.id)).await {
        Ok(Ok(visit)) => Ok(visit),
        Ok(Err(why)) => Err(ApiError::unavailable(format!("{name} does not serve: {why}"))),
        Err(_) => Err(ApiError::unavailable(format!(
            "{name} was not loaded within {LOAD_TIMEOUT:?}: see what its host's log says"
        ))),
    }
}

/// Loads an account that has just got a new state, which also begins the backup of that state.
/// Returns a warning unless it then serves `revision` or a later one.
pub(super) async fn load_anew(claim: &Claim, account: &Account, revision: i64) -> Option<String> {
    claim.begin(Step::Loading);
    let serves = async {
        // The member that a rollback has ended may be there for another moment.
        while open(&claim.api, account).await?.door().services().engine.view().revision().0
            < revision
        {
            sleep(LOAD_PAUSE).await;
        }
        Ok::<(), ApiError>(())
    };
    match timeout(LOAD_TIMEOUT, serves).await {
        Ok(served) => served.err().map(|error| error.message),
        Err(_) => Some(format!("{} has not been loaded yet", account.name())),
    }
}

impl From<HistoryError> for ApiError {
    fn from(error: HistoryError) -> Self {
        match error {
            HistoryError::Failed(why) => Self::unavailable(why),
            refusal => Self::conflict(refusal.to_string()),
        }
    }
}
