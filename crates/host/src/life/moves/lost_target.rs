//! Gives up the target of a service's move when that is lost, so that the move can go elsewhere.
//!
//! The accounts that had arrived have lost their journals, as with any lost backend, and are
//! restored in the new target. They are stopped first. A target that was only unreachable could
//! otherwise come back, and their members would go on writing where nobody looks any more.

use std::time::Duration;

use account::place::{NEXT, Relocation};
use account::{Account, Change, Contents, Phase};
use config::backends::JournalAddress;
use tokio::time::timeout;

use super::service::{RECORDS_AT_ONCE, check_target, with_relocation};
use crate::life::context::Life;
use crate::life::error::LifeError;

/// A target that has not answered within this time may be given up.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Has the move that is under way go on to `target`, which may be an empty database at the same
/// address. `prepare_all` is that of [`super::begin`].
pub async fn replace_target<E: From<LifeError>>(
    life: &Life,
    target: &JournalAddress,
    prepare_all: impl Future<Output = Result<(), E>>,
) -> Result<(), E> {
    let lost = lost_relocation(life, target).await?;
    life.site.reserve_for_catalogue(target).await.map_err(LifeError::from)?;
    prepare_all.await?;
    stop_arrivals(life, &lost).await?;

    let relocation = Relocation { to: target.text().to_owned(), ..lost.clone() };
    let write = |contents: &Contents| {
        require(contents, &lost)?;
        Ok::<_, LifeError>((
            Vec::from_iter(with_relocation(contents, Some(relocation.clone()))),
            (),
        ))
    };
    Ok(life.host.catalogue().change(write).await?)
}

/// The move that is under way, unless its target still has it.
async fn lost_relocation(life: &Life, target: &JournalAddress) -> Result<Relocation, LifeError> {
    let contents = life.fresh().await?;
    let home = life.site.backends().home();
    let Some(relocation) = contents.relocation().filter(|it| it.from == home) else {
        return Err(LifeError::conflict(
            "the service is not moving, so it has no target to give up: leave out --target-lost",
        ));
    };
    check_target(life, target)?;

    let former = life.site.backends().address(NEXT)?;
    if let Ok(Ok(())) = timeout(ANSWER_TIMEOUT, life.site.check_reservation(&former)).await {
        return Err(LifeError::conflict(format!(
            "nothing has changed, because {former} answers and still has the move: let the move \
             end there, and then move again"
        )));
    }
    Ok(relocation.clone())
}

/// Leaves each account in the lost target as an interrupted restore does: no host runs it until a
/// restore has succeeded. An account that was never used has lost nothing.
async fn stop_arrivals(life: &Life, lost: &Relocation) -> Result<(), LifeError> {
    let plan = |contents: &Contents| {
        require(contents, lost)?;
        let arrivals = contents
            .accounts()
            .filter(|it| it.place.backend == NEXT && it.phase == Phase::Active && it.is_founded);
        let stop = |account: &Account| Account { phase: Phase::Filling, ..account.clone() };
        let changes =
            Vec::from_iter(arrivals.take(RECORDS_AT_ONCE).map(|it| Change::account(stop(it))));
        let is_last = changes.len() < RECORDS_AT_ONCE;
        Ok::<_, LifeError>((changes, is_last))
    };
    while !life.host.catalogue().change(plan).await? {}
    Ok(())
}

fn require(contents: &Contents, lost: &Relocation) -> Result<(), LifeError> {
    if contents.relocation() == Some(lost) {
        return Ok(());
    }
    Err(LifeError::conflict("the move has changed meanwhile: see `meridian host backends`"))
}
