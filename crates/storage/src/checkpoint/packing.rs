//! Shares an incremental checkpoint: a [pack](super::packs) with the value files that are not
//! shared yet, and then a [bundle] that names all of them.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use bytes::Bytes;
use encryption::Encryption;
use futures::executor::block_on;
use journal::{Journal, JournalError, Objects, Slot};
use state::{StoredValues, View};

use super::error::SaveError;
use super::file::{self, name_of};
use super::{bundle, packs, shared};
use crate::disk_path::DiskPath;
use crate::space::companion;
use crate::values::{self, Place};

/// A checkpoint that is durable in `folder`, with what it takes to share it. All methods block.
pub(super) struct Packing<'a> {
    pub(super) folder: &'a DiskPath,
    pub(super) slot: Slot,
    pub(super) view: &'a View,
    /// The size of each value file, by id.
    pub(super) files: &'a BTreeMap<u64, u64>,
    /// The encryption header of the checkpoint's file.
    pub(super) header: Option<&'a [u8]>,
    pub(super) encryption: &'a Encryption,
    pub(super) objects: &'a dyn Objects,
    pub(super) stopping: &'a AtomicBool,
}

impl Packing<'_> {
    /// Shares the checkpoint, unless that would upload more than `budget`. Returns true if it has.
    pub(super) fn share_within(
        &self,
        budget: Option<u64>,
        journal: &dyn Journal,
    ) -> Result<bool, SaveError> {
        if let Some(budget) = budget
            && self.cost()? > budget
        {
            return Ok(false);
        }
        self.share(journal).map(|()| true)
    }

    /// About the bytes that [`Packing::share`] would upload.
    fn cost(&self) -> Result<u64, SaveError> {
        let checkpoint = self.folder.join(name_of(self.slot)).metadata()?.bytes;
        let keys = self.files.keys().map(|id| companion::size(&values::path_of(self.folder, *id)));
        let shared = block_on(self.shared_before())?;
        let missing = self.files.iter().filter(|(id, _)| !shared.contains_key(id));
        Ok(checkpoint + keys.sum::<u64>() + missing.map(|(_, bytes)| bytes).sum::<u64>())
    }

    /// Uploads the checkpoint, and trims the journal as for a full one.
    fn share(&self, journal: &dyn Journal) -> Result<(), SaveError> {
        block_on(packs::announce(self.objects, self.slot))?;
        let mut by_id = block_on(self.shared_before())?;

        let ids: Vec<_> = StoredValues::of(self.view).files().collect();
        let missing: Vec<_> = ids.iter().copied().filter(|id| !by_id.contains_key(id)).collect();
        let began = Instant::now();
        by_id.extend(self.upload_pack(&missing)?.into_iter().map(|place| (place.id, place)));
        let places: Vec<_> = ids.iter().map(|id| by_id[id].clone()).collect();

        let start = Ok(bundle::start(self.header, &places)?);
        let keys = ids.iter().map(|id| self.keys_of(*id));
        let checkpoint = shared::pieces(&self.folder.join(name_of(self.slot)));
        let pieces = [start].into_iter().chain(keys).chain(checkpoint);
        let upload = |pieces| shared::share(pieces, self.slot, journal, self.objects);
        shared::upload_from(upload, pieces, self.stopping)?;

        tracing::info!(
            position = %self.slot,
            files = ids.len(),
            uploaded = missing.len(),
            took = ?began.elapsed(),
            "shared a checkpoint"
        );
        Ok(())
    }

    /// The files that need no upload, because the newest shared checkpoint has them.
    async fn shared_before(&self) -> Result<BTreeMap<u64, Place>, JournalError> {
        let names = self.objects.names().await?;
        let newest = shared::slots_among(&names).into_iter().rfind(|slot| *slot < self.slot);
        let Some(newest) = newest else { return Ok(BTreeMap::new()) };

        // What cannot be read may be lost for good, and is then replaced by this checkpoint.
        let places = packs::held_places(self.objects, newest).await.ok().flatten();
        let mut places = packs::worth_keeping(places.unwrap_or_default(), self.files);
        places.retain(|place| !packs::is_reported(place, &names));
        if !packs::exist(self.objects, &places).await.unwrap_or(false) {
            places.clear();
        }
        Ok(places.into_iter().map(|place| (place.id, place)).collect())
    }

    /// Stores the files `ids` as this checkpoint's pack, and returns their places.
    fn upload_pack(&self, ids: &[u64]) -> Result<Vec<Place>, SaveError> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let pack = packs::name(self.slot, ids.iter().map(|id| self.files[id]).sum());
        let empty =
            |id: &u64| Place { id: *id, pack: pack.clone(), offset: 0, bytes: 0, checksum: 0 };
        let mut places: Vec<_> = ids.iter().map(empty).collect();

        let pieces = places.iter_mut().flat_map(|place| {
            // Members heal their own files from the pack, so damage must not get into it.
            let damage = self.verify(place.id).err();
            let bytes = shared::pieces(&values::path_of(self.folder, place.id));
            damage.map(Err).into_iter().chain(bytes).inspect(|piece| {
                if let Ok(piece) = piece {
                    place.bytes += piece.len() as u64;
                    place.checksum = crc32c::crc32c_append(place.checksum, piece);
                }
            })
        });
        let upload = |pieces| async { Ok(self.objects.put(&pack, pieces).await?) };
        shared::upload_from(upload, pieces, self.stopping)?;

        let mut offset = 0;
        for place in &mut places {
            place.offset = offset;
            offset += place.bytes;
        }
        Ok(places)
    }

    /// Reads all values of a file, which also fetches it if this member still awaits it.
    fn verify(&self, id: u64) -> Result<(), JournalError> {
        let stored = StoredValues::of(self.view);
        let damaged = stored.in_file(id).find_map(|kv| stored.verify(&kv));
        damaged.map_or(Ok(()), |damaged| Err(JournalError::Damaged(damaged.to_string())))
    }

    /// The block with the companion of a file.
    fn keys_of(&self, id: u64) -> Result<Bytes, JournalError> {
        let failed = |error: &dyn std::fmt::Display| JournalError::Unavailable(error.to_string());
        let keys = values::companion_of(self.folder, id, self.encryption);
        let mut block = Vec::new();
        file::write_block(&mut block, &keys.map_err(|error| failed(&error))?)
            .map_err(|error| failed(&error))?;
        Ok(block.into())
    }
}
