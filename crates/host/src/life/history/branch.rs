//! Makes a new account from a state in another one's archive.
//!
//! The state is read first, so that a wrong time leaves nothing behind. The new record is `Filling`
//! until the store is whole, and no member starts on it meanwhile.

use std::sync::Arc;
use std::time::Duration;

use account::{Account, Change, Clients, Contents, Document, Name, Phase};
use backup::{Doubt, Restored, Selection, TimelineId};
use boxed::boxed;
use budget::Seat;
use recovery::{Difference, Plan, Present, Revisions, Source};
use state::{Revision, State, Timestamp};
use tokio::time::{sleep, timeout};

use super::claim::Claim;
use super::common;
use crate::life::context::{Hosts, Life};
use crate::life::error::LifeError;
use crate::life::guests;
use crate::life::jobs::Step;
use crate::life::records::{check_vacancy, new_account, rooms};
use crate::life::schedule::Task;
use crate::life::store::stopped::{HistoryError, StoppedStore};

/// How long a branch waits until the archive has the source's present state, and how often it
/// looks.
const ARCHIVE_WAIT: Duration = Duration::from_secs(30);
const ARCHIVE_POLL: Duration = Duration::from_millis(200);

/// The state that a branch begins with.
pub struct Branched {
    /// Its revision.
    pub revision: Revision,
    /// The time of its last entry.
    pub time: Timestamp,
    /// Its timeline in the source's archive.
    pub timeline: TimelineId,
    /// After a dry run, what the new account would have.
    pub changes: Option<Difference>,
    /// Reasons to check the result.
    pub warnings: Vec<String>,
}

/// Refuses a branch of `source` under `name` that no host could make.
pub fn check(
    life: &Life,
    contents: &Contents,
    source: &Account,
    name: &Name,
) -> Result<(), LifeError> {
    // The archive of an account that is deleted or half restored is as good as any.
    if source.phase == Phase::Erasing || is_unfinished(source) {
        common::require_active(source)?;
    }
    common::require_archive(life)?;
    unfinished_or_vacant(contents, name)?;
    Ok(())
}

/// Makes a branch that has passed [`check`]. A dry run only reads the state.
#[boxed]
pub async fn run(
    life: &Arc<Life>,
    hosts: &dyn Hosts,
    source: Arc<Account>,
    name: Name,
    selection: Selection,
    is_dry_run: bool,
) -> Result<Branched, LifeError> {
    let claim = Claim::take(life, hosts, &name, Task::Branch).await?;
    let job = async move |claim: &Claim| {
        let (room, plan, mut answer) = plan(claim, &source, selection).await?;
        if is_dry_run {
            return Ok(Branched { changes: Some(plan.difference()), ..answer });
        }
        let account = copy(claim, &source, name, plan).await?;
        drop(room);
        common::activate(claim, account.id).await?;
        answer.warnings.extend(common::load_anew(claim, &account, answer.revision.0).await);
        Ok(answer)
    };
    claim.run(job).await
}

/// True for a new account whose first state has yet to be stored.
pub(super) const fn is_unfinished(account: &Account) -> bool {
    matches!(account.phase, Phase::Filling) && !account.is_founded
}

/// The record that an interrupted branch has left under this name, or `None` if the name is free.
fn unfinished_or_vacant(contents: &Contents, name: &Name) -> Result<Option<Account>, LifeError> {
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
    selection: Selection,
) -> Result<(Seat, Plan, Branched), LifeError> {
    let (room, restored) = read(claim, source, selection).await?;
    let answer = Branched {
        revision: restored.state.revision(),
        time: restored.time,
        timeline: restored.timeline,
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
) -> Result<Account, LifeError> {
    let life = &*claim.life;

    // A certificate of the source must not open the copy, so its own clients are left out. Nor is a
    // copy protected, which is mostly made to be thrown away.
    let document = Document {
        name,
        clients: Clients::default(),
        is_protected: false,
        ..source.document.clone()
    };
    let account = reserve(claim, document).await?;
    let store = common::store_of(life, &account)?;
    claim.confirm(account.id).await?;
    let filled = store.fill_as_new(plan, &mut claim.step(Step::Writing)).await;
    filled.map_err(|why| {
        LifeError::unavailable(format!(
            "the branch is unfinished: {why}. Run the same command again, or delete {}",
            account.name()
        ))
    })?;
    Ok(account)
}

/// Rebuilds the selected state, once the archive has all that the source has acknowledged.
pub(super) async fn read(
    claim: &Claim,
    source: &Account,
    mut selection: Selection,
) -> Result<(Seat, Restored), LifeError> {
    let store = common::store_of(&claim.life, source)?;
    let mut is_complete = false;
    if source.phase == Phase::Active {
        let is_now = selection == Selection::default();
        match wait_for_archive(&claim.life, source, &store).await {
            Ok(timeline) if is_now => selection.timeline = Some(timeline),
            Ok(_) => is_complete = true,
            Err(why) if is_now => {
                return Err(LifeError::unavailable(format!(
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
    life: &Life,
    source: &Account,
    store: &StoppedStore,
) -> Result<TimelineId, LifeError> {
    let visit = common::open(life, source).await?;
    let engine = &visit.door().services().engine;
    let caught_up = engine.linearizable_view().await;
    let view = caught_up.map_err(|why| LifeError::unavailable(why.to_string()))?;
    let applied = engine.inspect(State::slot).await;
    let applied = applied.map_err(|why| LifeError::unavailable(why.to_string()))?;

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
    let lag = visit.door().services().archiver().map(|archiver| archiver.options().lag);
    let wait = ARCHIVE_WAIT + lag.unwrap_or_default();
    timeout(wait, has_it).await.unwrap_or_else(|_| {
        Err(LifeError::unavailable(format!(
            "its archive has not caught up within {wait:?}, and its host's log says why"
        )))
    })
}

/// Adds the record of the new account, or takes over that of an interrupted branch.
async fn reserve(claim: &Claim, document: Document) -> Result<Account, LifeError> {
    let life = &*claim.life;
    let filler = claim.filler;
    let new = Account { phase: Phase::Filling, filler, ..new_account(life, document)? };
    let plan = |contents: &Contents| {
        let account = match unfinished_or_vacant(contents, new.name())? {
            // Its id stays, so that what it has stored is replaced and not left lying.
            Some(earlier) => Account { document: new.document.clone(), filler, ..earlier },
            None => Account { place: rooms(life, contents).take(&new.document), ..new.clone() },
        };
        Ok((vec![Change::account(account.clone())], account))
    };
    life.host.catalogue().change(plan).await
}
