//! Deletes the objects that `expiry` has chosen, as far as nothing that stays needs them.

use storage::checkpoint::Collector;

use super::context::Context;
use super::expiry::Ages;
use super::packs;
use super::replacement::ReplacementCheck;
use crate::catalog::{Catalog, Timeline};
use crate::error::Error;
use crate::name::{Name, Point};

/// Deletes what has expired, and writes nothing. It remembers what it has read, so whoever calls it
/// again and again keeps it.
#[derive(Default)]
pub(super) struct Expirer {
    collector: Collector<Point, Name>,
    replacement: ReplacementCheck,
}

impl Expirer {
    /// `catalog` must be a listing of the archive that `context` confirms.
    pub(super) async fn delete_expired(
        &mut self,
        context: &Context,
        catalog: &Catalog,
        own: &Timeline,
        ages: &Ages<'_>,
    ) -> Result<(), Error> {
        let store = &context.binding.store;
        let mut expired = ages.expired(context.options.retention);
        if !self.replacement.allows(context, own, &expired).await {
            expired.clear();
        }
        packs::spare(&mut self.collector, store, catalog, &mut expired).await;
        store.delete_history(expired).await
    }
}
