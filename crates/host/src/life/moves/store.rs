//! The move of one store, whether an account or the catalogue.

use config::backends::JournalAddress;
use engine::replication::Role;
use server::hosted::{Door, StoreName};

use crate::life::context::Life;
use crate::life::error::LifeError;

pub(super) fn leads(door: &Door) -> bool {
    door.services().engine.cluster().role() == Role::Leader
}

/// Moves a store that this host leads, and tells how far that is. Returns the pause at the seal in
/// milliseconds.
pub(super) async fn move_store(
    life: &Life,
    store: StoreName,
    backend: &JournalAddress,
) -> Result<u64, LifeError> {
    let progress = |done, total| {
        let mut moves = life.moves.lock();
        let report = moves.entry(store).or_default();
        report.done_bytes = done;
        report.total_bytes = total;
    };
    progress(0, 0);
    Ok(life.site.move_store(store, backend, &progress).await?)
}
