//! An archive that a starting member is going to use, and the check of that start against it.

use std::sync::Arc;

use boxed::boxed;
use journal::Journal;
use parking_lot::Mutex;
use state::{Revision, View};

use super::clearance::{Clearance, Refusal};
use super::lineage::{Lineage, Position};
use crate::catalog::Catalog;
use crate::error::Error;
use crate::heritage::Ends;
use crate::name::TimelineId;
use crate::owner::Owner;
use crate::store::Store;

/// An archive, and what a store knows of its own right to it. Clones share their state.
#[derive(Clone)]
pub struct Binding {
    /// The archive.
    pub store: Store,
    /// The id by which it knows the store.
    pub owner: Owner,
    restored_beside: Ends,
    pub(super) clearance: Clearance,
    /// For an account, the clearance of its host's member of the catalogue.
    pub(super) service: Option<Clearance>,
    /// The highest revision of a history that the store has lost, once a check has found one.
    pub(super) lost_revision: Arc<Mutex<Option<Revision>>>,
}

/// The timelines of an archive that have entries which a store lacks.
#[derive(Debug, Default)]
pub struct Missing {
    /// The newest comes first.
    pub timelines: Vec<TimelineId>,
    /// This very store has written all of them, as far as the archive says.
    pub are_own: bool,
}

impl Binding {
    /// Makes no request. `clearance` is that of the member's earlier start in this process, if it
    /// has had one.
    #[must_use]
    pub fn new(store: Store, owner: Owner, restored_beside: Ends, clearance: Clearance) -> Self {
        let lost_revision = Arc::default();
        Self { store, owner, restored_beside, clearance, service: None, lost_revision }
    }

    /// Makes this the binding of an account. It neither issues nor answers challenges, because the
    /// service's `catalogue` does both for all accounts.
    #[must_use]
    pub fn of_service(self, catalogue: &Self) -> Self {
        let store = self.store.of_service(&catalogue.store);
        Self { store, service: Some(catalogue.clearance.clone()), ..self }
    }

    /// Whether this process may write to the archive.
    #[must_use]
    pub const fn clearance(&self) -> &Clearance {
        &self.clearance
    }

    /// Tells from the `error` of a listing whether a store at `revision` was founded by mistake,
    /// while the archive of the real one was away. If the other store has less, it is the intruder,
    /// and must not keep this one from serving.
    pub async fn check_foreign(&self, error: &Error, revision: Revision) -> Option<Refusal> {
        Refusal::foreign(&self.foreign_catalog(error).await?, revision)
    }

    /// As [`check_foreign`](Self::check_foreign), but only for a copy of the store that has written
    /// the archive. One from before that was turned on gets another owner on an empty mount point.
    pub(super) async fn check_later_self(
        &self,
        error: &Error,
        revision: Revision,
        cluster_id: u64,
    ) -> Option<Refusal> {
        let catalog = self.foreign_catalog(error).await?;
        let succession = catalog.succession();
        let newest = catalog.last_id();
        let is_own = match succession.writer(newest) {
            Some(_) => succession.has_writer(self.store.writer()?),
            // An earlier release has noted only the cluster id.
            None => catalog.origin(newest)?.cluster_id == cluster_id,
        };
        if is_own { Refusal::foreign(&catalog, revision) } else { None }
    }

    /// Lists the archive if `error` says that it has another owner.
    #[boxed]
    async fn foreign_catalog(&self, error: &Error) -> Option<Catalog> {
        if *error != Error::Foreign {
            return None;
        }
        self.store.catalog().await.ok()
    }

    /// Lists the archive.
    ///
    /// # Errors
    /// If the archive cannot be reached or belongs to another cluster.
    pub async fn catalog(&self) -> Result<Catalog, Error> {
        self.owner.catalog(&self.store).await
    }

    /// Compares the state that a start has `recovered` from `journal` with `catalog`, and returns
    /// the reason if the store must not serve. If this is left out or fails, the archiver makes up
    /// for it.
    ///
    /// # Errors
    /// If the journal cannot be read.
    #[boxed]
    pub async fn check_start(
        &self,
        catalog: &Catalog,
        journal: &dyn Journal,
        recovered: &View,
    ) -> Result<Option<Refusal>, Error> {
        let position = self.position(recovered.revision(), recovered.compact_revision());
        let lineage = Lineage::find(catalog, journal, position).await?;
        if let Some(refusal) = Refusal::behind(catalog, &lineage, recovered.revision()) {
            return Ok(Some(refusal));
        }
        self.pass(catalog, &lineage);
        Ok(None)
    }

    /// The timelines of `catalog` that `journal` is behind. A start also passes one that ends
    /// before the store's compaction, although the journal lacks its last entries.
    ///
    /// # Errors
    /// If the journal cannot be read.
    #[boxed]
    pub async fn missing(
        &self,
        catalog: &Catalog,
        journal: &dyn Journal,
        recovered: &View,
    ) -> Result<Missing, Error> {
        let position = self.position(recovered.revision(), Revision::default());
        let timelines = Lineage::find(catalog, journal, position).await?.missing;
        let is_own = |id: &TimelineId| catalog.succession().may_be_of(*id, self.store.writer());
        Ok(Missing { are_own: timelines.iter().all(is_own), timelines })
    }

    /// Compares a running store whose database may have lost entries with `catalog`. If that has
    /// them, the result is true, and the process is refused from then on.
    ///
    /// # Errors
    /// If the journal cannot be read.
    #[boxed]
    pub async fn check_loss(
        &self,
        catalog: &Catalog,
        journal: &dyn Journal,
        present: &View,
    ) -> Result<bool, Error> {
        let position = self.position(present.revision(), present.compact_revision());
        let lineage = Lineage::find(catalog, journal, position).await?;
        if !self.lacks_own_entries(catalog, &lineage) {
            return Ok(false);
        }

        let Some(refusal) = Refusal::behind(catalog, &lineage, present.revision()) else {
            return Ok(false);
        };
        self.clearance.decide(Some(refusal));
        Ok(true)
    }

    /// True if the archive has entries that this very store has lost. Those of a drill do not
    /// count, which must not stop the original.
    pub(super) fn lacks_own_entries(&self, catalog: &Catalog, lineage: &Lineage) -> bool {
        let is_own = |id: &TimelineId| catalog.succession().may_be_of(*id, self.store.writer());
        lineage.missing.iter().any(is_own)
    }

    /// Records that the store is not behind its archive.
    pub(super) fn pass(&self, catalog: &Catalog, lineage: &Lineage) {
        let lost = if lineage.has_lost_history { catalog.highest_revision() } else { None };
        *self.lost_revision.lock() = lost;
        self.clearance.set_checked();
    }

    pub(super) fn position(&self, revision: Revision, compacted: Revision) -> Position<'_> {
        let writer = self.store.writer();
        Position { writer, revision, compacted, restored_beside: &self.restored_beside }
    }
}
