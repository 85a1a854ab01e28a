//! Counts the time by which the objects of an archive age.
//!
//! A [`Sighting`] has the running time at which it was written. A process adds the time for which
//! it has known the newest one. That is never more than has really passed since any sighting,
//! whoever has written it, so no object seems older than it is.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::catalog::Catalog;
use crate::note::Sighting;

/// What one process knows of the running time of one archive. Clones share it. A host keeps that of
/// an account while the account is not loaded, so that its backups go on ageing.
#[derive(Clone, Debug, Default)]
pub struct RunningTime(Arc<Mutex<Option<Known>>>);

#[derive(Clone, Copy, Debug)]
struct Known {
    newest: Option<Sighting>,
    since: Instant,
}

impl RunningTime {
    /// The time that has passed since the newest sighting in `catalog`, as far as this process
    /// knows. It begins to count with the first call.
    #[must_use]
    pub fn unnoted(&self, catalog: &Catalog) -> Duration {
        let newest = catalog.sightings().next_back();
        let mut known = self.0.lock();
        known.take_if(|known| known.newest != newest);

        let passed = known.get_or_insert(Known { newest, since: Instant::now() }).since.elapsed();
        // The name of a sighting has no finer time.
        Duration::from_millis(passed.as_millis() as u64)
    }

    /// The running time now.
    pub(super) fn now(&self, catalog: &Catalog) -> Duration {
        catalog.noted_running_time() + self.unnoted(catalog)
    }

    /// Counts on from a sighting that this process has just written.
    pub(super) fn note(&self, sighting: Sighting) {
        *self.0.lock() = Some(Known { newest: Some(sighting), since: Instant::now() });
    }
}
