//! Reads an object that consists of blocks, while it is downloaded. A block is its length (4), its
//! CRC-32C (4) and its bytes, as in a checkpoint file.

use bytes::{Buf, Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use journal::{JournalError, Pieces};

/// The length and checksum before each block.
pub(crate) const BLOCK_PREFIX: usize = 8;

/// Length, checksum, bytes.
pub(crate) fn write_block(out: &mut impl std::io::Write, block: &[u8]) -> std::io::Result<()> {
    let length = u32::try_from(block.len()).map_err(std::io::Error::other)?;
    out.write_all(&length.to_le_bytes())?;
    out.write_all(&crc32c::crc32c(block).to_le_bytes())?;
    out.write_all(block)
}

/// The download of a shared checkpoint or of a pack.
pub(crate) struct ObjectBlocks {
    name: String,
    pieces: Pieces,
    /// What has been taken from `pieces`, and not used yet.
    buffer: BytesMut,
}

impl ObjectBlocks {
    pub(crate) fn new(name: &str, pieces: Pieces) -> Self {
        Self { name: name.to_owned(), pieces: pieces.fuse().boxed(), buffer: BytesMut::new() }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Takes `expected` if those bytes come next. Returns true if so.
    pub(crate) async fn skip(&mut self, expected: &[u8]) -> Result<bool, JournalError> {
        self.fill(expected.len()).await?;
        let is_next = self.buffer.starts_with(expected);
        if is_next {
            self.buffer.advance(expected.len());
        }
        Ok(is_next)
    }

    /// The next block, verified.
    pub(crate) async fn block(&mut self) -> Result<Bytes, JournalError> {
        let mut prefix = self.take(BLOCK_PREFIX).await?;
        let length = prefix.get_u32_le();
        let checksum = prefix.get_u32_le();
        let block = self.take(length as usize).await?;
        if crc32c::crc32c(&block) != checksum {
            return Err(damaged(&self.name, "a block's checksum does not match"));
        }
        Ok(block)
    }

    /// The bytes that have not been taken.
    pub(crate) fn rest(self) -> Pieces {
        stream::iter([Ok(self.buffer.freeze())]).chain(self.pieces).boxed()
    }

    async fn take(&mut self, length: usize) -> Result<Bytes, JournalError> {
        self.fill(length).await?;
        if self.buffer.len() < length {
            return Err(damaged(&self.name, "it is cut off"));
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
}

/// The error for an object of a shared checkpoint.
pub(crate) fn damaged(name: &str, cause: impl std::fmt::Display) -> JournalError {
    JournalError::Damaged(format!(
        "the shared checkpoint's object {name} is damaged: {cause}; keep the running members until \
         the leader has shared the next checkpoint, or restore a backup"
    ))
}

/// The error for such an object that cannot be decrypted.
pub(crate) fn not_decrypted(name: &str, error: encryption::Error) -> JournalError {
    match error {
        encryption::Error::Damaged(cause) => damaged(name, cause),
        encryption::Error::Key(why) => {
            JournalError::Encrypted(format!("cannot read the shared checkpoint's {name}: {why}"))
        }
    }
}
