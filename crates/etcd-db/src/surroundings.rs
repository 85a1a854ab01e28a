//! The buckets that tie a database to one etcd: its members, versions and place in its log.

use state::{Checkpoint, ClusterVersion};

use super::meta::{CONSISTENT_INDEX, FINISHED_COMPACTION, Meta, SCHEDULED_COMPACTION};
use super::{Member, Pair, member};

/// What a database says about its etcd, as opposed to the data of its clients. Each list is a
/// bucket, in the order of its keys.
#[derive(Clone, Debug, Default)]
pub struct Surroundings {
    /// The last entry of the write-ahead log that the database includes.
    pub index: u64,
    /// The bucket `meta`. Its index and compactions are replaced.
    pub meta: Vec<Pair>,
    /// The bucket `cluster`.
    pub cluster: Vec<Pair>,
    /// The bucket `members`.
    pub members: Vec<Pair>,
    /// The bucket `members_removed`.
    pub removed: Vec<Pair>,
}

impl Surroundings {
    /// Those of a snapshot. `only` is the member if the checkpoint lists none.
    pub(crate) fn of(checkpoint: &Checkpoint, only: &Member, version: ClusterVersion) -> Self {
        let members = member::members(checkpoint.cluster(), only);
        let meta = Meta { epoch: checkpoint.epoch(), ..Meta::default() };
        Self {
            index: checkpoint.slot().0,
            meta: meta.encode(&members, version),
            cluster: member::encode_cluster(checkpoint.cluster()),
            members: member::encode_members(&members),
            removed: member::encode_removed(checkpoint.cluster()),
        }
    }

    /// The bucket `meta` for the keys of `checkpoint`. A compaction is always exported as finished:
    /// records that it has yet to remove are omitted.
    pub(crate) fn meta_for(&self, checkpoint: &Checkpoint) -> Vec<Pair> {
        let is_replaced = |(key, _): &Pair| {
            [CONSISTENT_INDEX, FINISHED_COMPACTION, SCHEDULED_COMPACTION].contains(&key.as_slice())
        };
        let compacted = checkpoint.view().compact_revision();
        let slot = state::Slot(self.index);
        let own = Meta { slot, compacted, scheduled: compacted, ..Meta::default() };

        let mut pairs = own.encode(&[], super::STORAGE_VERSION);
        pairs.retain(is_replaced);
        pairs.extend(self.meta.iter().filter(|pair| !is_replaced(pair)).cloned());
        pairs.sort_unstable();
        pairs
    }
}
