//! What the dashboard keeps when its member starts again within the same process.

use std::sync::{Arc, OnceLock};

use observe::process::Started;
use parking_lot::Mutex;

use super::series::Series;

/// The charts and the start time of a store. A rollback restarts the member, just when an operator
/// needs the hour before it, so the member's owner keeps this and gives it to each start. Clones
/// share it.
#[derive(Clone, Default)]
pub struct Continuity(Arc<Shared>);

#[derive(Default)]
struct Shared {
    started: OnceLock<Started>,
    series: Mutex<Series>,
}

impl Continuity {
    /// When the first member started. The first call sets that time.
    #[must_use]
    pub fn started(&self) -> Started {
        *self.0.started.get_or_init(Started::now)
    }

    pub(super) fn series(&self) -> &Mutex<Series> {
        &self.0.series
    }
}
