//! Incremental checkpoints. They refer to value files instead of repeating their records, so they
//! are of use only beside those files.
//!
//! They have format 5. The blocks *files* (which begins with u journal bytes until the next full
//! checkpoint), *segment* and *index* of `mvcc/image.rs` take the place of *records*. The trailer
//! has 0 for the count of records and HashKV.

use bytes::{BufMut, Bytes};

use crate::checkpoint::block::{self, BlockKind};
use crate::checkpoint::{BLOCK, Checkpoint, INCREMENTAL_FORMAT};
use crate::codec::put_unsigned;
use crate::digest::Digest;
use crate::mvcc::Image;
use crate::state::State;

/// A pinned state with the placement of its values.
pub struct IncrementalCheckpoint {
    checkpoint: Checkpoint,
    image: Image,
    full_due_in: u64,
}

/// The part of an incremental checkpoint that its reader must act on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    /// The ids of the value files, oldest first.
    pub files: Vec<u64>,
    /// The journal bytes after which the next full checkpoint is due.
    pub full_due_in: u64,
}

impl IncrementalCheckpoint {
    /// Pins `state`. `full_due_in` is stored for [`Manifest`].
    #[must_use]
    pub fn pin(state: &State, full_due_in: u64) -> Self {
        Self {
            checkpoint: state.checkpoint(),
            image: Image::pin(&state.keyspace.mvcc),
            full_due_in,
        }
    }

    /// The same state as a full checkpoint.
    #[must_use]
    pub const fn full(&self) -> &Checkpoint {
        &self.checkpoint
    }

    /// The encoded blocks. Reads no value file.
    pub fn chunks(&self) -> impl Iterator<Item = Bytes> + '_ {
        let mut files = Vec::new();
        put_unsigned(&mut files, self.full_due_in);
        self.image.encode_files(&mut files);
        let digest = Digest { keys: 0, rest: self.checkpoint.digest_of_rest() };
        std::iter::once(self.checkpoint.header(self.checkpoint.format().max(INCREMENTAL_FORMAT)))
            .chain(self.checkpoint.blocks_before_records().skip(1))
            .chain([framed(BlockKind::Files, &files)])
            .chain(self.image.segments().map(|segment| framed(BlockKind::Segment, &segment)))
            .chain(self.image.index(BLOCK).map(|leaves| framed(BlockKind::Index, &leaves)))
            .chain([self.checkpoint.trailer(0, digest)])
    }
}

fn framed(kind: BlockKind, payload: &[u8]) -> Bytes {
    let mut out = block::begin(payload.len());
    out.put_slice(payload);
    block::finish(out, kind)
}
