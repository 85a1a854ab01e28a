//! Keeps the packs of expired checkpoints that later ones still name.

use storage::checkpoint::{Collector, Manifests};

use crate::catalog::{Catalog, Checkpoint, Timeline};
use crate::contents::{self, Manifest};
use crate::error::Error;
use crate::name::{Content, Name, Point};
use crate::store::Store;

/// Takes the packs out of `expired`, which is in order, that a checkpoint needs which has not
/// expired.
pub(super) async fn spare(
    collector: &mut Collector<Point, Name>,
    store: &Store,
    catalog: &Catalog,
    expired: &mut Vec<Name>,
) {
    let checkpoints = catalog.timelines().flat_map(Timeline::checkpoints);
    let checkpoints = checkpoints.filter(|it| expired.binary_search(&it.name()).is_err());
    let manifests = ArchivedManifests { store, checkpoints: checkpoints.collect() };

    // The collector compares each checkpoint with each pack. So it gets only the packs that the
    // next checkpoint in time may name, which are those of a week however many have expired.
    let mut by_time = manifests.checkpoints.clone();
    by_time.sort_unstable_by_key(|it| (it.end.timeline, it.end.time));
    let is_in_doubt = |pack: &Name| {
        let is_earlier =
            |it: &&Checkpoint| (it.end.timeline, it.end.time) < (pack.end.timeline, pack.end.time);
        let next = by_time.get(by_time.partition_point(is_earlier));
        next.is_some_and(|next| manifests.may_name(next.end, pack))
    };

    let mut unused = expired.iter().copied().filter(is_in_doubt).collect();
    let staying = manifests.checkpoints.iter().map(|checkpoint| checkpoint.end).collect();
    if let Err(error) = collector.retain_unused(&manifests, &staying, &mut unused).await {
        tracing::debug!(%error, "keeping all packs that a checkpoint may need");
    }
    expired.retain(|name| !is_in_doubt(name) || unused.contains(name));
}

/// The manifests of the checkpoints that stay.
struct ArchivedManifests<'a> {
    store: &'a Store,
    /// In order.
    checkpoints: Vec<&'a Checkpoint>,
}

impl Manifests for ArchivedManifests<'_> {
    type Checkpoint = Point;
    type Pack = Name;
    type Error = Error;

    fn may_name(&self, checkpoint: Point, pack: &Name) -> bool {
        matches!(pack.content, Content::Pack(_)) && contents::may_name(checkpoint, pack.end)
    }

    async fn packs_of(&self, checkpoint: Point) -> Result<Vec<Name>, Error> {
        let index = self.checkpoints.partition_point(|it| it.end <= checkpoint) - 1;
        let manifest = Manifest::read(self.store, self.checkpoints[index]).await?;
        Ok(manifest.into_iter().flat_map(|it| it.objects).map(|object| object.name).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use basics::Retention;
    use encryption::Encryption;
    use journal::MemoryObjects;
    use rustix::time::{ClockId, clock_gettime};

    use super::*;
    use crate::tests::years::{SPACING, add_history};
    use crate::write::expiry::Ages;

    /// The processor time that this thread has had, which other work on the machine does not add
    /// to.
    fn processor_time() -> Duration {
        clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap()
    }

    /// What it costs at least to choose the objects to delete, when half of the `checkpoints` have
    /// expired.
    async fn cost_of_expiry(checkpoints: u32) -> Duration {
        let store = Store::new(Arc::new(MemoryObjects::default()), Encryption::default());
        add_history(&store, checkpoints).await;
        let catalog = store.catalog().await.unwrap();
        let own = catalog.timelines().next().unwrap();

        let mut least = Duration::MAX;
        for _ in 0..3 {
            let before = processor_time();
            let ages = Ages::new(&catalog, own, SPACING * checkpoints);
            let mut expired = ages.expired(Retention::Age(SPACING * checkpoints / 2));
            spare(&mut Collector::default(), &store, &catalog, &mut expired).await;
            assert!(ages.useless_sightings().is_empty() && expired.len() > checkpoints as usize);
            least = least.min(processor_time().saturating_sub(before));
        }
        least
    }

    /// Sixteen times the objects would cost 256 times as much if each were compared with each.
    #[tokio::test]
    async fn the_cost_of_expiry_grows_linearly() {
        let few = cost_of_expiry(250).await;
        let many = cost_of_expiry(4000).await;
        assert!(many < few * 64, "{few:?} and {many:?}");
    }
}
