//! The memory limit of a server, and the cap on what its process may then allocate.

use crate::runtime::heap::Account;

const MIB: u64 = 1 << 20;
/// The part of a memory limit that is left to the program (`docs/reference/sizing.md`), and the
/// least that values need of it.
const PROGRAM: u64 = 32 * MIB;
const VALUES: u64 = 16 * MIB;
/// The memory that keys may take. It is small, so that few puts reach it.
pub(crate) const KEYS: u64 = MIB;

/// The server's `--memory-limit`.
pub(crate) const LIMIT: u64 = PROGRAM + VALUES + KEYS;
/// The part of `PROGRAM` that is set aside for code, stacks and the waste of an allocator. The rest
/// is for buffers.
const NOT_ALLOCATED: u64 = 24 * MIB;
/// The most that the process may allocate. It may exceed its limit by a quarter.
const CAP: u64 = LIMIT + LIMIT / 4 - NOT_ALLOCATED;

/// The violation, if the process has ever held more than the cap.
pub(crate) fn check(heap: &Account) -> Option<String> {
    let peak = heap.peak();
    (peak > CAP).then(|| {
        format!("holds {} MiB, but its memory limit allows {} MiB", peak.div_ceil(MIB), CAP / MIB)
    })
}
