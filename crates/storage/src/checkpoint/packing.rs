//! Shares a state as a packed checkpoint: first the [packs] that are not beside the
//! journal yet, and then the object with the manifest.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use bytes::Bytes;
use compression::Compression;
use encryption::{CheckpointSealer, Encryption};
use futures::executor::block_on;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use journal::{Journal, JournalError, Objects, Slot};
use state::{Checkpoint, Digest, NewPack, Pack, PackPlace};

use super::error::SaveError;
use super::incoming::{self, Incoming};
use super::publishing::{PackStore, Publication, Publisher};
use super::{packs, shared};
use crate::object_blocks::damaged;
use crate::pack_object::{PackDownload, PackEncoder};

/// A pack has this part of the store, so that the number of objects grows slowly with its size.
const PACK_PART: u64 = 128;
const MIN_PACK: u64 = 4 << 20;
/// A new member has a whole pack in memory when it makes a value file of it.
const MAX_PACK: u64 = 32 << 20;
/// With a memory limit, a pack has at most this part of it.
const LIMIT_PART: u64 = 64;

/// The size of a full pack in a store of `size` bytes.
pub(super) fn pack_bytes(size: u64, memory_limit: Option<u64>) -> u64 {
    let most = memory_limit.map_or(MAX_PACK, |limit| limit / LIMIT_PART);
    (size / PACK_PART).clamp(MIN_PACK, MAX_PACK).min(most)
}

/// What it takes to share the checkpoint at `slot`.
pub(super) struct Packing {
    pub(super) slot: Slot,
    pub(super) objects: Arc<dyn Objects>,
    pub(super) publisher: Publisher,
    pub(super) pack_bytes: u64,
    pub(super) compression: Compression,
    pub(super) sealer: CheckpointSealer,
    /// For reading earlier checkpoints, which must not change the key that the member writes with.
    pub(super) encryption: Encryption,
    pub(super) stopping: Arc<AtomicBool>,
}

impl Packing {
    /// Uploads the checkpoint, and trims the journal as for a full one. Blocks.
    pub(super) fn share(
        &mut self,
        checkpoint: &Checkpoint,
        digest: Option<Digest>,
        journal: &dyn Journal,
    ) -> Result<(), SaveError> {
        let began = Instant::now();
        block_on(packs::announce(&*self.objects, self.slot))?;
        let earlier = &block_on(self.earlier_packs())?;

        let publication = Publication { checkpoint, digest, earlier, pack_bytes: self.pack_bytes };
        let packed = block_on(self.publisher.publish(self, publication))?;
        let manifest = incoming::encode(&packed, &mut self.sealer, self.compression)?;
        let pieces = stream::iter([Ok(manifest)]).boxed();
        block_on(shared::share(pieces, self.slot, journal, &*self.objects))?;

        let is_new = |pack: &&Pack| packs::owner(&pack.place.name) == Some(self.slot);
        tracing::info!(
            position = %self.slot,
            packs = packed.packs.len(),
            uploaded = packed.packs.iter().filter(is_new).count(),
            took = ?began.elapsed(),
            "shared a checkpoint"
        );
        Ok(())
    }

    /// The packs of the newest shared checkpoint that this one may name.
    async fn earlier_packs(&self) -> Result<Vec<Pack>, JournalError> {
        let names = self.objects.names().await?;
        let newest = shared::slots_among(&names).into_iter().rfind(|slot| *slot < self.slot);
        let Some(newest) = newest else { return Ok(Vec::new()) };

        // What cannot be read may be lost for good, and is then replaced by this checkpoint.
        let mut packs = match Incoming::begin(&*self.objects, newest).await {
            Ok(Some(Incoming::Packed(manifest))) if manifest.is_under(self.sealer.key_name()) => {
                manifest.read(&self.encryption).await.map(|it| it.packs).unwrap_or_default()
            }
            _ => Vec::new(),
        };
        for pack in packs.extract_if(.., |pack| packs::is_reported(&pack.place.name, &names)) {
            warn_of_damage(&pack.place);
        }

        let wanted = packs.iter().map(|pack| pack.place.name.clone()).collect();
        let missing = packs::first_missing(&*self.objects, wanted).await;
        if let Ok(Some(pack)) = &missing {
            tracing::warn!(pack, "replacing a shared checkpoint that lacks a pack");
        }
        Ok(if missing == Ok(None) { packs } else { Vec::new() })
    }
}

fn warn_of_damage(place: &PackPlace) {
    tracing::warn!(pack = place.name, "replacing a damaged pack in the backend");
}

impl PackStore for Packing {
    type Error = SaveError;

    async fn write(&self, pack: &mut NewPack<'_, '_>) -> Result<PackPlace, SaveError> {
        let name = packs::new_name(self.slot);
        let key = self.sealer.key();
        let mut encoder =
            PackEncoder { name: &name, key, compression: self.compression, offset: 0 };

        // A value that cannot be read fails the upload. Members heal their own files from the
        // pack, so damage must not get into it.
        let mut keys_at = None;
        let pieces = std::iter::from_fn(|| match (pack.next(), keys_at) {
            (Some(Ok(block)), _) => Some(Ok(encoder.encode(&block))),
            (Some(Err(value)), _) => Some(Err(JournalError::Damaged(value.to_string()))),
            (None, None) => {
                keys_at = Some(encoder.offset);
                Some(Ok(encoder.encode(pack.keys())))
            }
            (None, Some(_)) => None,
        });
        let upload = |pieces| async { Ok(self.objects.put(&name, pieces).await?) };
        shared::upload_from(upload, pieces, &self.stopping).await?;

        let bytes = encoder.offset;
        Ok(PackPlace { name, bytes, keys_at: keys_at.expect("the upload has taken all pieces") })
    }

    fn read(&self, place: &PackPlace) -> impl Stream<Item = Result<Bytes, SaveError>> {
        let blocks = async move {
            shared::check_running(&self.stopping)?;
            let PackPlace { name, keys_at, .. } = place;
            let begun = PackDownload::begin(&*self.objects, name, 0..*keys_at, &self.encryption);
            let download = begun.await?.ok_or_else(|| damaged(name, "it is missing"))?;
            Ok::<_, JournalError>(stream::try_unfold(download, async |mut download| {
                Ok::<_, JournalError>(download.next().await?.map(|block| (block, download)))
            }))
        };
        let warn = |error: &JournalError| {
            if matches!(error, JournalError::Damaged(_)) {
                warn_of_damage(place);
            }
        };
        stream::once(blocks).try_flatten().inspect_err(warn).err_into()
    }
}

#[cfg(test)]
#[path = "packing_tests.rs"]
mod tests;
