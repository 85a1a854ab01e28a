//! Decides when to ask the kernel for bytes of a value file before they are read.
//!
//! A file is in the order of its keys. A list announces the values that it will need, and mostly
//! goes on where they end. A snapshot, a checkpoint or a watcher that is behind reads in the order
//! of the revisions. It needs all of the file, but in an order in which the kernel sees no pattern.

use std::cell::Cell;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};

use journal::file::{Advice, DiskFile};

/// The announcements that are passed on after one miss of the page cache. For a cached file they
/// would only cost time.
const HINTS_PER_MISS: u32 = 4096;
/// An announcement of so many bytes is passed on without a miss. That costs little beside reading
/// them, and a list would otherwise wait once for each file.
const LONG_RUN: u64 = 32 << 10;
/// Linux reads no more than its read-ahead window for one hint; this is the default.
const HINT_STEP: u64 = 128 << 10;
/// The most that is read beyond the values which a list has announced.
const MAX_AHEAD: u64 = 512 << 10;
/// An announcement this close behind the last one continues it.
const MAX_GAP: u64 = 8 << 10;
/// A thread that has waited for the same file this often, and announced nothing, reads all of it.
const MISSES_OF_SCAN: u32 = 64;

thread_local! {
    /// The file for which this thread has waited last, and how often in a row.
    static MISSES: Cell<(u64, u32)> = const { Cell::new((0, 0)) };
}

/// What is known about the readers of one file. Concurrent lists can confuse it, which costs only
/// time.
#[derive(Default)]
pub(super) struct ReadAhead {
    hints_left: AtomicU32,
    /// The run of adjacent announcements, and how far the kernel has been asked to read.
    run_start: AtomicU64,
    run_end: AtomicU64,
    requested_end: AtomicU64,
}

impl ReadAhead {
    /// Notes that a read of the file `id` has to wait for the disk.
    pub(super) fn missed(&self, id: u64, file: &dyn DiskFile) {
        self.hints_left.store(HINTS_PER_MISS, Relaxed);

        let (last, before) = MISSES.get();
        let misses = if last == id { before.saturating_add(1) } else { 1 };
        MISSES.set((id, misses));
        // Once is enough. If the memory cannot hold the file, more would only push it out again.
        if misses == MISSES_OF_SCAN {
            request(file, 0..file.size().unwrap_or(0));
        }
    }

    /// Notes that `bytes` will be read soon, and returns what the kernel should be asked for.
    pub(super) fn announced(&self, bytes: Range<u64>) -> Option<Range<u64>> {
        MISSES.set((0, 0));
        if self.hints_left.try_update(Relaxed, Relaxed, |left| left.checked_sub(1)).is_err() {
            return (bytes.end - bytes.start >= LONG_RUN).then_some(bytes);
        }

        let last_end = self.run_end.swap(bytes.end, Relaxed);
        if bytes.start.abs_diff(last_end) > MAX_GAP {
            self.run_start.store(bytes.start, Relaxed);
            self.requested_end.store(bytes.end, Relaxed);
            return Some(bytes);
        }

        // A run is taken to go on for as long as it has lasted, so at most half is read in vain.
        let ahead = bytes.end.saturating_sub(self.run_start.load(Relaxed)).min(MAX_AHEAD);
        let requested_end = self.requested_end.load(Relaxed);
        if requested_end >= bytes.end + ahead / 2 {
            return None;
        }
        self.requested_end.store(bytes.end + ahead, Relaxed);
        Some(requested_end.max(bytes.start)..bytes.end + ahead)
    }
}

/// Has the kernel begin to read `bytes`.
pub(super) fn request(file: &dyn DiskFile, bytes: Range<u64>) {
    for offset in bytes.clone().step_by(HINT_STEP as usize) {
        file.advise(Advice::WillNeed { offset, length: (bytes.end - offset).min(HINT_STEP) });
    }
}

#[cfg(test)]
mod tests {
    use journal::file::{Access, Disk, RealDisk};

    use super::*;

    const KIB: u64 = 1 << 10;

    #[test]
    fn a_run_is_read_ahead_and_scattered_values_are_not() {
        let ahead = ReadAhead::default();
        assert_eq!(ahead.announced(0..KIB), None, "the file is cached");
        assert_eq!(ahead.announced(0..LONG_RUN), Some(0..LONG_RUN));
        let file = tempfile::NamedTempFile::new().unwrap();
        ahead.missed(1, &*RealDisk.open_cached(file.path(), Access::Read).unwrap());

        for start in [100 * KIB, 300 * KIB, 200 * KIB] {
            assert_eq!(ahead.announced(start..start + 2 * KIB), Some(start..start + 2 * KIB));
        }

        let run = (0..100).map(|step| 1000 * KIB + step * 40 * KIB);
        let requests: Vec<_> = run.filter_map(|at| ahead.announced(at..at + 40 * KIB)).collect();
        assert!(requests.windows(2).all(|pair| pair[0].end == pair[1].start), "{requests:?}");
        assert!(requests.len() < 25, "{requests:?}");
        assert!((5000 * KIB..=5000 * KIB + MAX_AHEAD).contains(&requests.last().unwrap().end));
    }
}
