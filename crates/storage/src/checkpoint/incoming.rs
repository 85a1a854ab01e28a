//! The object of a shared checkpoint, in its three forms. The first is the file of a full
//! checkpoint. The others name packs, and consist of [blocks](crate::object_blocks):
//!
//! ```text
//! 8       MRDNCKP4: a packed checkpoint
//! block   its encryption header; empty for clear text
//! block   the names of its packs, a line for each, so that they are known without the key
//! block   its manifest, compressed and then encrypted
//!
//! 8       MRDNCKP3: a bundle, which the levels 5 and 6 have written
//! block   the encryption header of the checkpoint below; empty for clear text
//! block   the places of its value files (`values/place.rs`), which lie in packs as they are
//! block   for each of them, its companion, which has its keys
//! …       the file of an incremental checkpoint
//! ```
//!
//! All packs have the same encryption key as the checkpoint, so the first block names the only key
//! that it needs.

use std::collections::BTreeSet;
use std::io;

use bytes::{Bytes, BytesMut};
use compression::Compression;
use encryption::{CheckpointSealer, Encryption};
use journal::{JournalError, Objects, Pieces, Slot};
use state::PackedCheckpoint;

use super::file::name_of;
use crate::disk_path::DiskPath;
use crate::error::OpenError;
use crate::object_blocks::{ObjectBlocks, damaged, not_decrypted, write_block};
use crate::pack_object::MAX_CONTENT;
use crate::space::companion;
use crate::values::{self, Place};

pub(super) const BUNDLE_MAGIC: [u8; 8] = *b"MRDNCKP3";
pub(super) const PACKED_MAGIC: [u8; 8] = *b"MRDNCKP4";

/// The object of a packed checkpoint.
pub(super) fn encode(
    packed: &PackedCheckpoint,
    sealer: &mut CheckpointSealer,
    compression: Compression,
) -> io::Result<Bytes> {
    let names: String = packed.packs.iter().map(|pack| format!("{}\n", pack.place.name)).collect();
    let mut bytes = PACKED_MAGIC.to_vec();
    write_block(&mut bytes, sealer.header().unwrap_or_default())?;
    write_block(&mut bytes, names.as_bytes())?;
    write_block(&mut bytes, sealer.seal(&compression.encode(&packed.encode())))?;
    Ok(bytes.into())
}

/// The download of a shared checkpoint, which has got as far as the names of its packs.
pub(super) enum Incoming {
    Full(Pieces),
    Bundle(Bundle),
    Packed(Manifest),
}

impl Incoming {
    /// Returns `None` if there is no checkpoint at `slot`.
    pub(super) async fn begin(
        objects: &dyn Objects,
        slot: Slot,
    ) -> Result<Option<Self>, JournalError> {
        let name = name_of(slot);
        let Some(pieces) = objects.get(&name).await? else { return Ok(None) };
        let mut blocks = ObjectBlocks::new(&name, pieces);
        let is_packed = blocks.skip(&PACKED_MAGIC).await?;
        if !is_packed && !blocks.skip(&BUNDLE_MAGIC).await? {
            return Ok(Some(Self::Full(blocks.rest())));
        }

        let header = blocks.block().await?;
        let list = blocks.block().await?;
        if is_packed {
            let packs = String::from_utf8_lossy(&list).lines().map(str::to_owned).collect();
            return Ok(Some(Self::Packed(Manifest { blocks, header, packs })));
        }
        let places = Place::decode_all(&list).ok_or_else(|| damaged(&name, "it lists no files"))?;
        Ok(Some(Self::Bundle(Bundle { blocks, places })))
    }

    /// As [`Self::into_packs`], but also verifies the checksum of a manifest, which needs no key.
    pub(super) async fn into_checked_packs(mut self) -> Result<BTreeSet<String>, JournalError> {
        if let Self::Packed(manifest) = &mut self {
            manifest.blocks.block().await?;
        }
        Ok(self.into_packs())
    }

    /// The names of the packs that the checkpoint needs.
    pub(super) fn into_packs(self) -> BTreeSet<String> {
        match self {
            Self::Full(_) => BTreeSet::new(),
            Self::Bundle(bundle) => bundle.places.into_iter().map(|place| place.pack).collect(),
            Self::Packed(manifest) => manifest.packs,
        }
    }
}

/// The rest of a packed checkpoint.
pub(super) struct Manifest {
    blocks: ObjectBlocks,
    header: Bytes,
    packs: BTreeSet<String>,
}

impl Manifest {
    /// True if the checkpoint and its packs are encrypted with the key of this name.
    pub(super) fn is_under(&self, key: &str) -> bool {
        match &self.header[..] {
            [] => key == encryption::IDENTITY,
            header => encryption::key_of_header(header).is_ok_and(|own| own == key),
        }
    }

    /// Reads the manifest. `encryption` learns of it as of a checkpoint that is loaded.
    pub(super) async fn read(
        mut self,
        encryption: &Encryption,
    ) -> Result<PackedCheckpoint, JournalError> {
        let mut block = BytesMut::from(self.blocks.block().await?);
        let name = self.blocks.name();

        let header = Some(&self.header[..]).filter(|header| !header.is_empty());
        let opened = encryption
            .open_checkpoint(header)
            .and_then(|cipher| cipher.map_or(Ok(()), |mut cipher| cipher.open(&mut block)));
        opened.map_err(|error| not_decrypted(name, error))?;

        let manifest = compression::decode(&block.freeze(), MAX_CONTENT);
        let manifest = manifest.map_err(|why| damaged(name, why))?;
        PackedCheckpoint::decode(&manifest).map_err(|why| damaged(name, why))
    }
}

/// The rest of a bundle.
pub(super) struct Bundle {
    blocks: ObjectBlocks,
    places: Vec<Place>,
}

impl Bundle {
    /// Prepares `folder` for the value files that it lacks, and returns the checkpoint's file.
    pub(super) async fn unpack(mut self, folder: &DiskPath) -> Result<Pieces, OpenError> {
        let failed = |error| super::file::cannot_save(folder, &error);

        let mut awaited = Vec::new();
        for place in self.places {
            let keys = self.blocks.block().await?;
            // A member that was only away may have the file from an earlier shared checkpoint.
            let path = values::path_of(folder, place.id);
            if !path.exists() {
                companion::write_ahead(&path, &keys).map_err(failed)?;
                awaited.push(place);
            }
        }
        Place::await_in(folder, &awaited).map_err(failed)?;
        Ok(self.blocks.rest())
    }
}
