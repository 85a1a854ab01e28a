//! Makes a new account from a state in another one's archive.
//!
//! The state is read first, so that a wrong time leaves nothing behind. The new record is `Filling`
//! until the store is whole, and no member starts on it meanwhile.

use std::time::Duration;

use account::{Account, Change, Clients, Contents, Document, Name, Phase};
use backup::{Doubt, Restored, Selection, TimelineId, timestamp};
use budget::Seat;
use recovery::{Plan, Present, Revisions, Source};
use server::hosted::{HistoryError, StoppedStore};
use state::State;
use tokio::time::{sleep, timeout};

use super::claim::Claim;
use super::common;
use super::model::{ArchivedState, Branch, BranchRequest, Step};
use crate::accounts::{check_vacancy, find, new_account};
use crate::api::Api;
use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::guests;

/// How long a branch waits until the archive has the source's present state, and how often it
/// looks.
const ARCHIVE_WAIT: Duration = Duration::from_secs(30);
const ARCHIVE_POLL: Duration = Duration::from_millis(200);

/// `POST /v1/accounts/{name}/branch`
pub(crate) async fn branch(call: Call) -> Result<Reply, ApiError> {
    let body: BranchRequest = call.json()?;
    let name = body.name.parse::<Name>().map_err(|why| ApiError::invalid(why.to_string()))?;
    let selection = common::selection(&body.at)?;
    let is_dry_run = call.switch("dry_run")?;
    let contents = call.api.fresh().await?;
    let source = find(&contents, call.name())?.clone();
    // The archive of an account that is deleted or half restored is as good as any.
    if source.phase == Phase::Erasing || is_unfinished(&source) {
        common::require_active(&source)?;
    }
    common::require_archive(&call.api)?;
    unfinished_or_vacant(&contents, &name)?;

    let route = common::route("branch", is_dry_run);
    if let Some(reply) = common::pass_on(&call, &contents, &source, &route, &body).await? {
        return Ok(reply);
    }

    let claim = Claim::take(&call.api, &name).await?;
    let job = async move |claim: &Claim| {
        let (room, plan, mut answer) = plan(claim, &source, &name, selection).await?;
        if is_dry_run {
            return Ok(Branch { changes: Some(plan.difference()), ..answer });
        }
        let account = copy(claim, &source, name, plan).await?;
        drop(room);
        common::activate(claim, account.id).await?;
        answer.warnings.extend(common::load_anew(claim, &account, answer.at.revision).await);
        Ok(answer)
    };
    let answer = claim.run(job).await?;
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

const fn is_unfinished(account: &Account) -> bool {
    matches!(account.phase, Phase::Filling) && !account.is_founded
}

/// The record that an interrupted branch has left under this name, or `None` if the name is free.
fn unfinished_or_vacant(contents: &Contents, name: &Name) -> Result<Option<Account>, ApiError> {
    match contents.account(name.as_str()) {
        Some(account) if is_unfinished(account) => Ok(Some(Account::clone(account))),
        _ => {
            check_vacancy(contents, name)?;
            guests::check_unclaimed(contents.accounts().map(|it| &**it), |it| it == name)?;
            Ok(None)
        }
    }
}

async fn plan(
    claim: &Claim,
    source: &Account,
    name: &Name,
    selection: Selection,
) -> Result<(Seat, Plan, Branch), ApiError> {
    let (room, restored) = read(claim, source, selection).await?;
    let answer = Branch {
        name: name.to_string(),
        source: source.name().to_string(),
        at: ArchivedState {
            revision: restored.state.revision().0,
            time: timestamp::format(restored.time),
            timeline: restored.timeline.0,
        },
        changes: None,
        warnings: restored.warnings(common::wall_clock()),
    };
    let plan = recovery::plan(Source::copy_of(restored.state), Present::Nothing, Revisions::Kept);
    Ok((room, plan.map_err(HistoryError::from)?, answer))
}

/// Returns the new account, which is whole and not yet active.
async fn copy(
    claim: &Claim,
    source: &Account,
    name: Name,
    plan: Plan,
) -> Result<Account, ApiError> {
    let api = &*claim.api;

    // A certificate of the source must not open the copy, so its own clients are left out. Nor is a
    // copy protected, which is mostly made to be thrown away.
    let document = Document {
        name,
        clients: Clients::default(),
        is_protected: false,
        ..source.document.clone()
    };
    let account = reserve(claim, document).await?;
    let store = common::store_of(api, &account)?;
    claim.confirm(account.id).await?;
    let filled = store.fill_as_branch(plan, &mut claim.step(Step::Writing)).await;
    filled.map_err(|why| {
        ApiError::unavailable(format!(
            "the branch is unfinished: {why}. Run the same command again, or delete {}",
            account.name()
        ))
    })?;
    Ok(account)
}

/// Rebuilds the selected state, once the archive has all that the source has acknowledged.
async fn read(
    claim: &Claim,
    source: &Account,
    mut selection: Selection,
) -> Result<(Seat, Restored), ApiError> {
    let store = common::store_of(&claim.api, source)?;
    let mut is_complete = false;
    if source.phase == Phase::Active {
        let is_now = selection == Selection::default();
        match wait_for_archive(&claim.api, source, &store).await {
            Ok(timeline) if is_now => selection.timeline = Some(timeline),
            Ok(_) => is_complete = true,
            Err(why) if is_now => {
                return Err(ApiError::unavailable(format!(
                    "the present state of {} cannot be copied: {why}. With --at, the branch takes \
                     what the archive has",
                    source.name()
                )));
            }
            // An earlier state of an account that has failed is worth a look most of all.
            Err(_) => {}
        }
    }

    let room = claim.reserve_copy(source)?;
    let mut restored = store.rebuild(selection, &mut claim.step(Step::Reading)).await?;
    // A time after the last entry then only means that nothing was written since.
    if is_complete {
        restored.doubts.retain(|doubt| !matches!(doubt, Doubt::PastEnd { .. }));
    }
    Ok((room, restored))
}

/// Waits until a timeline of the archive has every entry that was acknowledged before this call.
/// The revision alone would not do, because a change of users takes none.
async fn wait_for_archive(
    api: &Api,
    source: &Account,
    store: &StoppedStore,
) -> Result<TimelineId, ApiError> {
    let visit = common::open(api, source).await?;
    let engine = &visit.door().services().engine;
    let caught_up = engine.linearizable_view().await;
    let view = caught_up.map_err(|why| ApiError::unavailable(why.to_string()))?;
    let applied = engine.inspect(State::slot).await;
    let applied = applied.map_err(|why| ApiError::unavailable(why.to_string()))?;

    let archive = store.archive()?;
    let has_it = async {
        loop {
            let catalog = archive.catalog().await.map_err(HistoryError::from)?;
            let mut ends = catalog.timelines().rev().map(|timeline| timeline.end());
            let found =
                ends.find(|end| end.link.slot.0 >= applied.0 && end.revision >= view.revision());
            match found {
                Some(end) => return Ok(end.timeline),
                None => sleep(ARCHIVE_POLL).await,
            }
        }
    };
    timeout(ARCHIVE_WAIT, has_it).await.unwrap_or_else(|_| {
        Err(ApiError::unavailable(format!(
            "its archive has not caught up within {ARCHIVE_WAIT:?}, and its host's log says why"
        )))
    })
}

/// Adds the record of the new account, or takes over that of an interrupted branch.
async fn reserve(claim: &Claim, document: Document) -> Result<Account, ApiError> {
    let api = &*claim.api;
    let filler = claim.filler;
    let new = Account { phase: Phase::Filling, filler, ..new_account(api, document)? };
    let plan = |contents: &Contents| {
        let account = match unfinished_or_vacant(contents, new.name())? {
            // Its id stays, so that what it has stored is replaced and not left lying.
            Some(earlier) => Account { document: new.document.clone(), filler, ..earlier },
            None => new.clone(),
        };
        Ok((vec![Change::account(account.clone())], account))
    };
    api.host.catalogue().change(plan).await
}
