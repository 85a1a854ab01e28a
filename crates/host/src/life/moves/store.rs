//! The move of one store, whether an account or the catalogue.

use config::backends::JournalAddress;
use engine::replication::Role;
use server::hosted::Door;

use crate::life::context::Life;
use crate::life::error::LifeError;
use crate::life::schedule::Attempt;

pub(super) fn leads(door: &Door) -> bool {
    door.services().engine.cluster().role() == Role::Leader
}

/// Moves a store that this host leads, and tells how far that is. Returns the pause at the seal in
/// milliseconds.
pub(super) async fn move_store(
    life: &Life,
    attempt: &Attempt,
    backend: &JournalAddress,
) -> Result<u64, LifeError> {
    let progress = |done, total| life.report_bytes(attempt, "copying", done, total);
    progress(0, 0);
    Ok(life.site.move_store(attempt.store, backend, &progress).await?)
}
