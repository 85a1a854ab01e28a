//! Stores a state as a [packed checkpoint](state::PackedCheckpoint), beside the journal or in the
//! archive. Each of the two has packs of its own, so neither depends on the other.
//!
//! # Why a pack may be named again
//!
//! A manifest names records by revision, and two histories can give one revision different
//! contents: after a rollback or a repair, or in a copy of the store. Nothing stored proves which
//! history a pack is of. So a pack that another process has written is first read and compared with
//! this member's records, which also finds damage. Only what this run of the member has written or
//! compared is trusted: a new history always begins a new run.
//!
//! A pack can be damaged at any time, and checkpoints that share it would all be lost. So trust
//! wears off. A checkpoint that reads all values for its digest trusts no pack, and any other
//! compares some of them again.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use state::{
    Checkpoint, Digest, NewPack, Pack, PackPlace, PackReader, PackedCheckpoint, Packer, View,
    packs_worth_keeping,
};

/// A checkpoint without a digest compares this part of the trusted packs again. It follows a change
/// of about the same part of the store.
const COMPARED_PART: usize = 16;

/// The place of a store's packs. It compresses and encrypts them.
pub trait PackStore {
    /// Why a pack was not stored or read.
    type Error;

    /// Takes all blocks of a pack, and stores them under a new name.
    fn write(
        &self,
        pack: &mut NewPack<'_, '_>,
    ) -> impl Future<Output = Result<PackPlace, Self::Error>>;

    /// The blocks of a pack, some whole ones at a time.
    fn read(&self, place: &PackPlace) -> impl Stream<Item = Result<Bytes, Self::Error>>;
}

/// Publishes the checkpoints of one run of a member in one place. Clones share what it trusts.
#[derive(Clone, Debug, Default)]
pub struct Publisher {
    /// The names of the packs that are known to be of this member's history, in the order in which
    /// they were written or compared.
    trusted: Arc<Mutex<Vec<String>>>,
}

/// A state to publish.
pub struct Publication<'a> {
    /// The state.
    pub checkpoint: &'a Checkpoint,
    /// Its digest, if it is worth reading all values for that.
    pub digest: Option<Digest>,
    /// Packs of one earlier checkpoint that exist, have the right key and will not be deleted.
    pub earlier: &'a [Pack],
    /// The size of a full pack, before compression.
    pub pack_bytes: u64,
}

impl Publisher {
    /// Stores the records that no earlier pack has. Returns the manifest, which the caller stores.
    ///
    /// # Errors
    /// If a pack cannot be stored. One that cannot be read is replaced.
    pub async fn publish<S: PackStore>(
        &self,
        store: &S,
        Publication { checkpoint, digest, earlier, pack_bytes }: Publication<'_>,
    ) -> Result<PackedCheckpoint, S::Error> {
        let mut trusted = std::mem::take(&mut *self.trusted.lock());
        let doubted =
            if digest.is_some() { trusted.len() } else { trusted.len().div_ceil(COMPARED_PART) };
        trusted.drain(..doubted);

        let mut kept = packs_worth_keeping(earlier, checkpoint.view(), pack_bytes);
        for pack in &kept {
            if !trusted.contains(&pack.place.name) && matches(store, pack, checkpoint.view()).await
            {
                trusted.push(pack.place.name.clone());
            }
        }
        kept.retain(|pack| trusted.contains(&pack.place.name));
        trusted.retain(|name| kept.iter().any(|pack| pack.place.name == *name));
        self.trusted.lock().clone_from(&trusted);

        let mut packer = Packer::new(checkpoint, kept, pack_bytes);
        while let Some(mut pack) = packer.next_pack() {
            let place = store.write(&mut pack).await?;
            self.trusted.lock().push(place.name.clone());
            pack.finish(place);
        }
        Ok(packer.finish(digest))
    }
}

/// True if `pack` can be read, and has its live records as `view` has them.
async fn matches(store: &impl PackStore, pack: &Pack, view: &View) -> bool {
    let mut reader = PackReader::new(pack);
    let mut blocks = pin!(store.read(&pack.place));
    while let Some(blocks) = blocks.next().await {
        if !blocks.is_ok_and(|blocks| reader.matches(&blocks, view)) {
            return false;
        }
    }
    reader.finish().is_ok()
}
