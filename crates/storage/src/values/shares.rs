//! Divides the memory beyond the data among those who ask for it.
//!
//! The limit itself covers keys, values and the program (`plan.rs`). The process may exceed it by a
//! quarter. Requests, watchers and slow readers get a sixteenth each, and the last one is left for
//! what the allocator has not returned yet. The deletions of a large range may take all four, since
//! no other way leads out of a full store. Requests that arrive or wait for the journal count as
//! part of the program, and borrow from the spare half of the values' memory.

use basics::settings::PROGRAM_MEMORY;
use state::Sizes;

const MIB: u64 = 1 << 20;
/// Values need at least this much of a memory limit.
pub(super) const MIN_SPARE: u64 = 16 * MIB;
/// Each share without a limit.
const UNLIMITED_SHARE: u64 = 512 * MIB;
/// The memory of one operation or condition of a transaction, from its decoding to its response.
const OPERATION_BYTES: u64 = 512;

/// The shares of one memory limit, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct MemoryShares {
    limit: Option<u64>,
}

impl MemoryShares {
    /// The shares of `limit`, which is `None` if the memory has no limit.
    #[inline]
    pub const fn of(limit: Option<u64>) -> Self {
        Self { limit }
    }

    #[inline]
    fn sixteenth(self) -> u64 {
        self.limit.map_or(UNLIMITED_SHARE, |limit| limit / 16)
    }

    /// For sorting, and for the parts of responses that wait for their clients.
    #[inline]
    pub fn requests(self) -> usize {
        usize::try_from(self.sixteenth()).unwrap_or(usize::MAX)
    }

    /// For large requests, from their arrival until they are answered. They fit into what may wait
    /// for the journal, so that they take turns instead of being refused there.
    #[must_use]
    pub fn large_requests(self) -> Option<u32> {
        self.limit.map(|limit| (limit / 32).clamp(4 * MIB, 64 * MIB) as u32)
    }

    /// For the commands that wait for the journal, large and small.
    #[inline]
    pub fn waiting_commands(self) -> usize {
        let bytes = self.limit.map_or(u64::MAX, |limit| (limit / 16).max(8 * MIB));
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }

    /// For the stored values that puts with `ignore_value` write again.
    #[must_use]
    pub fn copies(self) -> u32 {
        self.sixteenth().min(UNLIMITED_SHARE) as u32
    }

    /// For all watchers together.
    pub fn watchers(self) -> Option<usize> {
        self.limit.map(|_| self.requests())
    }

    /// For the records that only the views of slow readers still need. They also have the half of
    /// the spare memory that values leave. Without a limit they may keep a whole copy of the store,
    /// so that a snapshot outlasts a compaction.
    #[inline]
    pub fn held_views(self, sizes: Sizes) -> u64 {
        match self.limit {
            Some(limit) => {
                let spare = limit.saturating_sub(PROGRAM_MEMORY + sizes.keys).max(MIN_SPARE);
                self.sixteenth() + spare / 2
            }
            None => self.sixteenth() + sizes.keys + sizes.movable,
        }
    }

    /// The number of operations and conditions that one transaction may have, nested ones included.
    #[must_use]
    pub fn operations(self) -> Option<u64> {
        self.limit.map(|_| self.sixteenth() / OPERATION_BYTES)
    }

    /// The memory that the tombstones of one request may take, when keys and values in memory take
    /// `used`.
    #[must_use]
    pub fn deletions(self, used: u64) -> Option<u64> {
        self.beyond(used)
    }

    /// All that the process may still take, when keys and values in memory take `used`.
    #[must_use]
    pub fn beyond(self, used: u64) -> Option<u64> {
        self.limit.map(|limit| (limit + limit / 4).saturating_sub(PROGRAM_MEMORY + used))
    }
}
