//! A shared checkpoint that names value files. It has all that a member needs before it serves.
//!
//! ```text
//! 8       MRDNCKP3
//! block   the encryption header of the checkpoint below; empty for clear text
//! block   the places of the value files (`values/place.rs`)
//! block   for each of them, its companion, which has its keys
//! …       the file of an incremental checkpoint
//! ```
//!
//! The blocks are those of a checkpoint file. All value files have the same encryption key as the
//! checkpoint, so the first block names the only key that the bundle and its packs need.

use std::io;

use bytes::{Buf, Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use journal::{JournalError, Pieces};

use super::file::{self, BLOCK_PREFIX};
use crate::disk_path::DiskPath;
use crate::error::OpenError;
use crate::space::companion;
use crate::values::{self, Place};

pub(super) const MAGIC: [u8; 8] = *b"MRDNCKP3";

/// The bytes before the companions.
pub(super) fn start(header: Option<&[u8]>, places: &[Place]) -> io::Result<Bytes> {
    let mut bytes = MAGIC.to_vec();
    file::write_block(&mut bytes, header.unwrap_or_default())?;
    file::write_block(&mut bytes, Place::encode_all(places).as_bytes())?;
    Ok(bytes.into())
}

/// The download of a shared checkpoint, whether it is a bundle or a full checkpoint.
pub(super) struct Incoming {
    name: String,
    pieces: Pieces,
    /// What has been taken from `pieces`, and not used yet.
    buffer: BytesMut,
    /// Empty for a full checkpoint.
    pub(super) places: Vec<Place>,
}

impl Incoming {
    /// Reads the object `name` as far as its list of places.
    pub(super) async fn begin(name: &str, pieces: Pieces) -> Result<Self, JournalError> {
        let mut incoming = Self {
            name: name.to_owned(),
            pieces: pieces.fuse().boxed(),
            buffer: BytesMut::new(),
            places: Vec::new(),
        };
        incoming.fill(MAGIC.len()).await?;
        if !incoming.buffer.starts_with(&MAGIC) {
            return Ok(incoming);
        }

        incoming.buffer.advance(MAGIC.len());
        let _header = incoming.block().await?;
        let places = Place::decode_all(&incoming.block().await?);
        incoming.places = places.ok_or_else(|| incoming.damaged())?;
        Ok(incoming)
    }

    /// Prepares `folder` for the value files that it lacks, and returns the checkpoint's file.
    pub(super) async fn unpack(mut self, folder: &DiskPath) -> Result<Pieces, OpenError> {
        let failed = |error| {
            OpenError::Io(format!("cannot save a checkpoint in {}: {error}", folder.display()))
        };

        let mut awaited = Vec::new();
        for place in std::mem::take(&mut self.places) {
            let keys = self.block().await?;
            // A member that was only away may have the file from an earlier shared checkpoint.
            let path = values::path_of(folder, place.id);
            if !path.exists() {
                companion::write_ahead(&path, &keys).map_err(failed)?;
                awaited.push(place);
            }
        }
        Place::await_in(folder, &awaited).map_err(failed)?;

        Ok(stream::iter([Ok(self.buffer.freeze())]).chain(self.pieces).boxed())
    }

    async fn block(&mut self) -> Result<Bytes, JournalError> {
        let mut prefix = self.take(BLOCK_PREFIX).await?;
        let length = prefix.get_u32_le();
        let checksum = prefix.get_u32_le();
        let block = self.take(length as usize).await?;
        if crc32c::crc32c(&block) == checksum { Ok(block) } else { Err(self.damaged()) }
    }

    async fn take(&mut self, length: usize) -> Result<Bytes, JournalError> {
        self.fill(length).await?;
        if self.buffer.len() < length {
            return Err(self.damaged());
        }
        Ok(self.buffer.split_to(length).freeze())
    }

    /// Reads until the buffer has `length` bytes, or the object ends.
    async fn fill(&mut self, length: usize) -> Result<(), JournalError> {
        while self.buffer.len() < length
            && let Some(piece) = self.pieces.try_next().await?
        {
            self.buffer.extend_from_slice(&piece);
        }
        Ok(())
    }

    fn damaged(&self) -> JournalError {
        JournalError::Damaged(format!(
            "the shared checkpoint {} has a wrong checksum or is cut off: keep the running members \
             until the leader has shared the next one, or restore a backup",
            self.name
        ))
    }
}
