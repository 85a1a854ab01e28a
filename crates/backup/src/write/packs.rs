//! Keeps the packs of expired checkpoints that later ones still name.

use std::collections::{BTreeMap, BTreeSet};

use storage::checkpoint::{Collector, Manifests};

use crate::catalog::{Catalog, Checkpoint};
use crate::contents::{self, Manifest};
use crate::error::Error;
use crate::name::{Content, Name, Point};
use crate::store::Store;

/// Takes the packs out of `expired` that a checkpoint needs which has not expired.
pub(super) async fn spare(
    collector: &mut Collector<Point, Name>,
    store: &Store,
    catalog: &Catalog,
    expired: &mut Vec<Name>,
) {
    let mut unused = BTreeSet::from_iter(expired.iter().copied());
    let mut checkpoints = BTreeMap::new();
    for timeline in catalog.timelines() {
        let staying = timeline.checkpoints().iter().filter(|it| !unused.contains(&it.name()));
        checkpoints.extend(staying.map(|checkpoint| (checkpoint.end, checkpoint)));
    }

    let staying = checkpoints.keys().copied().collect();
    let manifests = ArchivedManifests { store, checkpoints };
    if let Err(error) = collector.retain_unused(&manifests, &staying, &mut unused).await {
        tracing::debug!(%error, "keeping all packs that a checkpoint may need");
    }
    expired.retain(|name| unused.contains(name));
}

/// The manifests of the checkpoints that stay.
struct ArchivedManifests<'a> {
    store: &'a Store,
    checkpoints: BTreeMap<Point, &'a Checkpoint>,
}

impl Manifests for ArchivedManifests<'_> {
    type Checkpoint = Point;
    type Pack = Name;
    type Error = Error;

    fn may_name(&self, checkpoint: Point, pack: &Name) -> bool {
        matches!(pack.content, Content::Pack(_)) && contents::may_name(checkpoint, pack.end)
    }

    async fn packs_of(&self, checkpoint: Point) -> Result<Vec<Name>, Error> {
        let manifest = Manifest::read(self.store, self.checkpoints[&checkpoint]).await?;
        Ok(manifest.into_iter().flat_map(|it| it.objects).map(|object| object.name).collect())
    }
}
