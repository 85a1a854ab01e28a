//! Finds the packs of expired checkpoints that later ones still name.
//!
//! Only the manifests tell that. They never change, so a leader reads each at most once, and only
//! while such a pack is left that it could name.

use std::collections::{BTreeMap, BTreeSet};

use crate::catalog::{Catalog, Checkpoint};
use crate::contents::{Manifest, may_name};
use crate::name::{Content, Name, Point};
use crate::store::Store;

/// What the manifests that have been read say.
#[derive(Default)]
pub(super) struct PackUses {
    read: BTreeSet<Point>,
    /// For each pack, the newest checkpoint that is known to name it.
    last_users: BTreeMap<Name, Point>,
}

impl PackUses {
    /// Takes the packs out of `expired` that a checkpoint needs which has not expired.
    pub(super) async fn spare(
        &mut self,
        store: &Store,
        catalog: &Catalog,
        expired: &mut Vec<Name>,
    ) {
        let all_expired = BTreeSet::from_iter(expired.iter().copied());
        let mut spared = BTreeSet::new();
        for timeline in catalog.timelines() {
            let is_pack = |name: &&Name| {
                name.end.timeline == timeline.id() && matches!(name.content, Content::Pack(_))
            };
            let mut unused: Vec<Name> = all_expired.iter().filter(is_pack).copied().collect();

            // The checkpoints that stay are the newest ones. So a pack is needed if its last user
            // is no older than one of them.
            let stays = |checkpoint: &&Checkpoint| !all_expired.contains(&checkpoint.name());
            for checkpoint in timeline.checkpoints().iter().filter(stays) {
                let could_name = |pack: &Name| may_name(checkpoint.end, pack.end);
                if !unused.iter().any(could_name) {
                    continue;
                }
                let is_known = self.learn(store, checkpoint).await;
                let is_named = |pack: &mut Name| {
                    let has_user = self.last_users.get(pack) >= Some(&checkpoint.end);
                    has_user || (!is_known && could_name(pack))
                };
                spared.extend(unused.extract_if(.., is_named));
            }
        }
        expired.retain(|name| !spared.contains(name));

        let listed: BTreeSet<Point> = catalog.names().map(|name| name.end).collect();
        self.read.retain(|end| listed.contains(end));
        self.last_users.retain(|pack, _| listed.contains(&pack.end));
    }

    /// Reads the manifest of `checkpoint`, unless that has been done. Returns false if it fails.
    async fn learn(&mut self, store: &Store, checkpoint: &Checkpoint) -> bool {
        if self.read.contains(&checkpoint.end) {
            return true;
        }
        let objects = match Manifest::read(store, checkpoint).await {
            Ok(manifest) => manifest.map(|it| it.objects).unwrap_or_default(),
            Err(error) => {
                tracing::debug!(%error, "keeping all packs that a checkpoint may need");
                return false;
            }
        };

        for object in objects {
            let user = self.last_users.entry(object.name).or_default();
            *user = checkpoint.end.max(*user);
        }
        self.read.insert(checkpoint.end);
        true
    }
}
