//! Makes a member's own checkpoint of a packed one that is shared.
//!
//! A store without value files becomes a full checkpoint. Of any other, only the keys are fetched
//! now. They give an incremental checkpoint with a value file for each pack, and those files are
//! then awaited (`values/place.rs`).

use std::ops::Range;

use bytes::Bytes;
use encryption::{CheckpointSealer, Encryption};
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, stream};
use journal::{JournalError, Objects, Slot};
use state::{CheckpointLoader, Pack, PackPlace, PackReader, PackedCheckpoint};

use super::file::{self, Room, Unfinished, cannot_save, name_of};
use super::packs::KEPT;
use super::reader::unforeseeable_hash;
use crate::disk_path::DiskPath;
use crate::error::OpenError;
use crate::object_blocks::damaged;
use crate::pack_object::{PackDownload, report_damage};
use crate::progress::ProgressLog;
use crate::values::{self, Place, ValueFolder};

/// The packs that are downloaded side by side.
const CONCURRENT_PACKS: usize = 8;

/// The download of the packed checkpoint at `slot` into `folder`.
pub(super) struct Unpacking<'a> {
    pub(super) objects: &'a dyn Objects,
    pub(super) slot: Slot,
    pub(super) folder: &'a DiskPath,
    pub(super) room: &'a Room,
    pub(super) encryption: &'a Encryption,
    /// Admits the memory for the keys.
    pub(super) values: &'a ValueFolder,
}

impl Unpacking<'_> {
    /// Returns false if the leader has deleted the checkpoint meanwhile.
    pub(super) async fn save(&self, packed: &PackedCheckpoint) -> Result<bool, OpenError> {
        let saved = if packed.has_digest {
            self.save_records(packed).await
        } else {
            self.save_keys(packed).await
        };
        match saved {
            Err(OpenError::Journal(_)) if self.is_replaced().await => Ok(false),
            saved => saved.map(|()| true),
        }
    }

    /// True if the checkpoint is being deleted or is gone, which begins with its packs.
    async fn is_replaced(&self) -> bool {
        let Ok(names) = self.objects.names().await else { return false };
        let slots = names.iter().filter_map(|name| file::slot_of(name.as_ref()));
        slots.filter(|slot| *slot > self.slot).count() >= KEPT
            || !names.contains(&name_of(self.slot))
    }

    async fn save_records(&self, packed: &PackedCheckpoint) -> Result<(), OpenError> {
        let failed = |error| cannot_save(self.folder, &error);
        let (mut file, mut sealer) = self.begin_file()?;
        file.write(sealer.seal(&packed.head)).map_err(failed)?;

        let mut downloads = self.download_all(packed, |place| 0..place.keys_at);
        while let Some((pack, blocks)) = downloads.next().await {
            let copied = blocks.and_then(|blocks| {
                let malformed = |why| damaged(&pack.place.name, why);
                let mut reader = PackReader::new(pack);
                for block in blocks {
                    let live = reader.live_records(&block).map_err(malformed)?;
                    file.write(sealer.seal(&live)).map_err(failed)?;
                }
                Ok(reader.finish().map_err(malformed)?)
            });
            self.reporting(pack, copied).await?;
        }

        // The digest in the trailer is compared when the file is loaded.
        file.write(sealer.seal(&packed.trailer)).map_err(failed)?;
        file.finish().map(drop).map_err(failed)
    }

    async fn save_keys(&self, packed: &PackedCheckpoint) -> Result<(), OpenError> {
        let failed = |error| cannot_save(self.folder, &error);
        let (mut file, mut sealer) = self.begin_file()?;
        let unusable = |why| damaged(&name_of(self.slot), why);
        let mut loader = CheckpointLoader::with_hash(unforeseeable_hash());
        loader.push(&packed.head).map_err(unusable)?;

        let mut downloads = self.download_all(packed, |place| place.keys_at..place.bytes);
        let mut progress = ProgressLog::new("fetching keys", packed.packs.len() as u64);
        let mut awaited = Vec::new();
        while let Some((pack, blocks)) = downloads.next().await {
            let place = blocks.and_then(|blocks| {
                let keys =
                    blocks.first().ok_or_else(|| damaged(&pack.place.name, "it has no keys"))?;
                values::await_file(self.folder, pack, keys, &mut loader, self.encryption)
            });
            awaited.push(self.reporting(pack, place).await?);
            self.values.admit(loader.sizes())?;
            progress.update((packed.packs.len() - awaited.len()) as u64);
        }
        loader.push(&packed.trailer).map_err(unusable)?;
        let checkpoint = loader.finish_keys_only().map_err(unusable)?;

        Place::await_in(self.folder, &awaited).map_err(failed)?;
        checkpoint
            .chunks()
            .try_for_each(|chunk| file.write(sealer.seal(&chunk)))
            .map_err(failed)?;
        file.finish().map(drop).map_err(failed)
    }

    /// Also creates the folder.
    fn begin_file(&self) -> Result<(Unfinished, CheckpointSealer), OpenError> {
        let sealer = self.encryption.seal_checkpoint(self.slot);
        let file = Unfinished::begin(self.folder, self.slot, sealer.header(), self.room);
        Ok((file.map_err(|error| cannot_save(self.folder, &error))?, sealer))
    }

    /// Each pack in its turn, with the blocks that lie in its `range`.
    fn download_all<'a>(
        &'a self,
        packed: &'a PackedCheckpoint,
        range: fn(&PackPlace) -> Range<u64>,
    ) -> BoxStream<'a, (&'a Pack, Result<Vec<Bytes>, OpenError>)> {
        let download = |pack: &'a Pack| async move {
            (pack, self.download(&pack.place.name, range(&pack.place)).await)
        };
        let downloads: Vec<_> = packed.packs.iter().map(|pack| download(pack).boxed()).collect();
        stream::iter(downloads).buffered(CONCURRENT_PACKS).boxed()
    }

    async fn download(&self, name: &str, range: Range<u64>) -> Result<Vec<Bytes>, OpenError> {
        let download = PackDownload::begin(self.objects, name, range, self.encryption).await?;
        let mut download = download.ok_or_else(|| damaged(name, "it is missing"))?;
        let mut blocks = Vec::new();
        while let Some(block) = download.next().await? {
            blocks.push(block);
        }
        Ok(blocks)
    }

    /// Passes the result of reading `pack` on, and tells the leader if that has found damage.
    async fn reporting<T>(&self, pack: &Pack, read: Result<T, OpenError>) -> Result<T, OpenError> {
        if let Err(OpenError::Journal(JournalError::Damaged(_))) = read {
            report_damage(self.objects, &pack.place.name).await?;
        }
        read
    }
}
