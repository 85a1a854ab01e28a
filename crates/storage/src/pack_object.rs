//! The object that holds a pack beside a shared journal.
//!
//! It has a [block](crate::object_blocks) for each block of the pack's records, and a last one with
//! its keys. Each is compressed and then encrypted by itself, bound to the object's name and to its
//! offset. So the keys can be read alone, and no pack has to be in memory as a whole.

use std::ops::Range;

use bytes::Bytes;
use compression::Compression;
use encryption::{Encryption, WriteKey};
use futures::{StreamExt, stream};
use journal::stored;
use journal::{JournalError, Objects};

use crate::object_blocks::{BLOCK_PREFIX, ObjectBlocks, damaged, not_decrypted, write_block};

/// A member that finds a pack or a shared checkpoint damaged stores an empty object with this after
/// its name. The leader would otherwise rely on it until it next reads it.
pub const REPORTED: &str = stored::DAMAGE_REPORT;

/// No block of a checkpoint is longer.
pub(crate) const MAX_CONTENT: usize = 1 << 30;

/// Encodes the blocks of one object, in their order.
pub(crate) struct PackEncoder<'a> {
    pub(crate) name: &'a str,
    pub(crate) key: &'a WriteKey,
    pub(crate) compression: Compression,
    /// The bytes so far.
    pub(crate) offset: u64,
}

impl PackEncoder<'_> {
    /// The next bytes of the object.
    pub(crate) fn encode(&mut self, content: &[u8]) -> Bytes {
        let compressed = self.compression.encode(content).into();
        let sealed = self.key.seal(context(self.name, self.offset).as_bytes(), compressed);
        let mut block = Vec::with_capacity(BLOCK_PREFIX + sealed.len());
        write_block(&mut block, &sealed).expect("a block has less than 4 GiB");
        self.offset += block.len() as u64;
        block.into()
    }
}

/// The download of some blocks of a pack.
pub(crate) struct PackDownload<'a> {
    blocks: ObjectBlocks,
    /// The offsets that have not been read yet.
    left: Range<u64>,
    encryption: &'a Encryption,
}

impl<'a> PackDownload<'a> {
    /// Begins with the blocks in `range`. Returns `None` if there is no such pack.
    pub(crate) async fn begin(
        objects: &dyn Objects,
        name: &str,
        range: Range<u64>,
        encryption: &'a Encryption,
    ) -> Result<Option<Self>, JournalError> {
        let Some(pieces) = objects.get_range(name, range.clone()).await? else { return Ok(None) };
        Ok(Some(Self { blocks: ObjectBlocks::new(name, pieces), left: range, encryption }))
    }

    /// The content of the next block; `None` after the last.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, JournalError> {
        if self.left.is_empty() {
            return Ok(None);
        }
        let sealed = self.blocks.block().await?;
        let name = self.blocks.name();
        let context = context(name, self.left.start);
        self.left.start += (BLOCK_PREFIX + sealed.len()) as u64;

        let compressed = self.encryption.open(context.as_bytes(), sealed);
        let compressed = compressed.map_err(|error| not_decrypted(name, error))?;
        compression::decode(&compressed, MAX_CONTENT).map(Some).map_err(|why| damaged(name, why))
    }
}

fn context(name: &str, offset: u64) -> String {
    format!("{name} {offset}")
}

/// Tells the leader that the object `name` is damaged.
pub(crate) async fn report_damage(objects: &dyn Objects, name: &str) -> Result<(), JournalError> {
    match objects.put(&format!("{name}{REPORTED}"), stream::empty().boxed()).await {
        Ok(()) | Err(JournalError::Occupied(_)) => Ok(()),
        Err(error) => Err(error),
    }
}
