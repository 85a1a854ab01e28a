//! Disk space that a member holds back, so that it can still delete and compact on a full disk.
//!
//! Freeing space takes space first: a journal entry for the delete, a checkpoint without the
//! deleted data, perhaps a rewritten value file. The reserve is a folder of allocated files, the
//! *pieces*. When the file system refuses a new file, a piece is renamed to it and overwritten. The
//! blocks never become free in between, so the program that filled the disk cannot take them. For
//! the same reason a file that is no longer needed becomes a piece again while the reserve is
//! incomplete.
//!
//! The accounts of a host share one set of pieces, large enough for the largest of them. Each still
//! finds out about a shortage, and about its end, by itself.

mod choice;
mod pool;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::{fmt, io};

pub(super) use choice::JOURNAL_PIECE;
pub use choice::{Needs, Purpose};
use parking_lot::{Mutex, MutexGuard};

use self::choice::Users;
use self::pool::Pool;
use super::disk::{Disk, is_full, lacks_descriptors};
use super::layout::Layout;
use crate::Slot;
use crate::stored;

/// The reason why a member cannot create the files that more data would need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortage {
    /// The disk is full, or a disk quota is used up.
    Space,
    /// The process or the machine has no file descriptor left.
    Descriptors,
}

/// The handle to one member's reserve, shared by its journal, checkpoints and value files.
///
/// The default is no reserve: it holds nothing, never reports a shortage and does no I/O.
#[derive(Clone, Default)]
pub struct Reserve(Option<Arc<Inner>>);

struct Inner {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    /// Held during I/O, so the commit loop reads only the other fields.
    pool: Arc<Mutex<Pool>>,
    lacks_space: AtomicBool,
    lacks_descriptors: AtomicBool,
    /// This store has looked whether the disk is full. The pool may be older, if it is shared.
    has_probed: AtomicBool,
    held: AtomicU64,
    segment: Mutex<Option<ActiveSegment>>,
    /// See [`Reserve::expect_checkpoint`].
    expects_checkpoint: AtomicBool,
}

/// The segment that a file journal is writing.
#[derive(Clone, Copy, Debug)]
pub struct ActiveSegment {
    /// Its first slot. A checkpoint of all earlier slots frees the other segments.
    pub first: Slot,
    /// It is as small as a piece of the reserve, so the journal soon needs another.
    pub is_small: bool,
    /// The journal still has an older segment.
    pub has_older: bool,
}

impl fmt::Debug for Reserve {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Reserve").field(&self.0.as_ref().map(|inner| &inner.dir)).finish()
    }
}

impl Reserve {
    /// The name of the reserve's folder in a data directory.
    pub const FOLDER: &str = stored::RESERVE;
    /// The largest entry that the journal writes into the reserve.
    pub const MAX_ENTRY_BYTES: usize = JOURNAL_PIECE as usize / 4;

    /// The reserve of `data_dir`. Does no I/O yet, because the directory may not be locked.
    #[must_use]
    pub fn new(disk: Arc<dyn Disk>, data_dir: &Path) -> Self {
        Self::of(disk, data_dir, Users::One)
    }

    /// As [`Reserve::new`], for many members below `data_dir`. Each gets a [`Reserve::share`].
    #[must_use]
    pub fn for_many(disk: Arc<dyn Disk>, data_dir: &Path) -> Self {
        Self::of(disk, data_dir, Users::Many)
    }

    /// The handle for one more member that uses the same pieces.
    #[must_use]
    pub fn share(&self) -> Self {
        let Some(inner) = &self.0 else { return Self::default() };
        Self::on(Arc::clone(&inner.disk), inner.dir.clone(), Arc::clone(&inner.pool))
    }

    fn of(disk: Arc<dyn Disk>, data_dir: &Path, users: Users) -> Self {
        let dir = data_dir.join(Self::FOLDER);
        let pool = Pool::new(Arc::clone(&disk), dir.clone(), users);
        Self::on(disk, dir, Arc::new(Mutex::new(pool)))
    }

    fn on(disk: Arc<dyn Disk>, dir: PathBuf, pool: Arc<Mutex<Pool>>) -> Self {
        Self(Some(Arc::new(Inner {
            pool,
            disk,
            dir,
            lacks_space: AtomicBool::new(false),
            lacks_descriptors: AtomicBool::new(false),
            has_probed: AtomicBool::new(false),
            held: AtomicU64::new(0),
            segment: Mutex::new(None),
            expects_checkpoint: AtomicBool::new(false),
        })))
    }

    /// False for the default.
    #[must_use]
    pub const fn is_enabled(&self) -> bool {
        self.0.is_some()
    }

    /// What is missing, from the first failure until [`Reserve::keep`] succeeds.
    #[must_use]
    pub fn shortage(&self) -> Option<Shortage> {
        let inner = self.0.as_ref()?;
        if inner.lacks_space.load(Relaxed) {
            return Some(Shortage::Space);
        }
        inner.lacks_descriptors.load(Relaxed).then_some(Shortage::Descriptors)
    }

    /// True while the shortage is one of space.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        self.shortage() == Some(Shortage::Space)
    }

    /// The size of all pieces.
    #[must_use]
    pub fn held_bytes(&self) -> u64 {
        self.0.as_ref().map_or(0, |inner| inner.held.load(Relaxed))
    }

    /// True if the file system reports so little free space that [`Reserve::keep`] should test it.
    #[must_use]
    pub fn looks_full(&self) -> bool {
        self.0.as_ref().is_some_and(|inner| pool::looks_full(&*inner.disk, &inner.dir))
    }

    /// True if a piece has been deleted, so that [`Reserve::keep`] should replace it. Does not wait
    /// for other work.
    #[must_use]
    pub fn has_lost_pieces(&self) -> bool {
        let pool = self.0.as_ref().and_then(|inner| inner.pool.try_lock());
        pool.is_some_and(|pool| pool.has_lost_pieces())
    }

    /// The segment that the file journal is writing; `None` for other journals.
    #[must_use]
    pub fn active_segment(&self) -> Option<ActiveSegment> {
        *self.0.as_ref()?.segment.lock()
    }

    /// Call it under the layout's lock, after a segment was added or removed.
    pub(super) fn note_segments(&self, layout: &Layout) {
        if let Some(inner) = &self.0 {
            *inner.segment.lock() = layout.segments.back().map(|last| ActiveSegment {
                first: last.first,
                is_small: last.size <= JOURNAL_PIECE,
                has_older: layout.segments.len() > 1,
            });
        }
    }

    /// Says whether a checkpoint is being written or is about to be. The journal then waits for the
    /// segments that this frees. If it took the checkpoint's piece, neither could go on.
    pub fn expect_checkpoint(&self, is_expected: bool) {
        if let Some(inner) = &self.0 {
            inner.expects_checkpoint.store(is_expected, Relaxed);
        }
    }

    /// True if the largest piece is none of the journal's own, and a checkpoint is expected.
    pub(super) fn is_largest_piece_promised(&self) -> bool {
        self.0.as_ref().is_some_and(|inner| {
            inner.expects_checkpoint.load(Relaxed) && inner.pool.lock().largest() > JOURNAL_PIECE
        })
    }

    /// Records a shortage if `error` shows one.
    pub fn note(&self, error: &io::Error) {
        if let Some(inner) = &self.0 {
            inner.note(error);
        }
    }

    /// Grows or shrinks the reserve to `needs`. A shortage ends if that succeeds and some space is
    /// free besides; otherwise one begins. Blocks on the disk.
    ///
    /// # Errors
    /// An I/O error that is no shortage.
    pub fn keep(&self, needs: Needs) -> io::Result<()> {
        let Some(inner) = &self.0 else { return Ok(()) };
        let kept = inner.with_pool(|pool| {
            // `kubeadm reset` empties the data directory before it stops the member, and the next
            // `kubeadm init` needs it empty.
            if pool.is_abandoned() {
                return Ok(());
            }

            pool.reshape(needs)?;
            pool.create_spare_folders()?;
            if self.shortage().is_some() || self.looks_full() { pool.probe() } else { Ok(()) }
        });

        inner.lacks_descriptors.store(kept.as_ref().is_err_and(lacks_descriptors), Relaxed);
        if kept.as_ref().is_err_and(lacks_descriptors) {
            // Nothing was learnt about the space.
            return Ok(());
        }

        if basics::planted("shortage-never-ends") && self.is_disk_full() {
            return Ok(());
        }

        // Only this ends a shortage of space. Otherwise puts would stay refused until a restart.
        inner.lacks_space.store(kept.as_ref().is_err_and(is_full), Relaxed);
        kept.or_else(|error| if is_full(&error) { Ok(()) } else { Err(error) })
    }

    /// Creates the file `path` with room for about `bytes`: from free space if there is enough, and
    /// otherwise from a piece. The caller overwrites it and cuts off the rest. Without a reserve,
    /// nothing is created.
    ///
    /// # Errors
    /// If the file cannot be created, or neither the disk nor the reserve has room for `purpose`.
    pub fn provide(&self, path: &Path, bytes: u64, purpose: Purpose) -> io::Result<()> {
        let Some(inner) = &self.0 else { return Ok(()) };
        let allocated = inner.disk.create(path).and_then(|file| file.allocate(bytes));
        let Err(error) = allocated else { return Ok(()) };

        inner.note(&error);
        // Best effort: a start removes the file too.
        drop(inner.disk.remove(path));
        if is_full(&error) && self.lend(path, bytes, purpose)? { Ok(()) } else { Err(error) }
    }

    /// Provides the folder `path`, whose creation has failed with `error`, if the disk is full.
    ///
    /// # Errors
    /// `error`, if it is another or no spare folder is left.
    pub fn provide_folder(&self, path: &Path, error: io::Error) -> io::Result<()> {
        let Some(inner) = &self.0 else { return Err(error) };
        if !is_full(&error) {
            return Err(error);
        }

        inner.note(&error);
        let is_lent = inner.with_pool(|pool| pool.lend_folder(path))?;
        if is_lent { Ok(()) } else { Err(error) }
    }

    /// True if the journal can have a piece without taking that of the checkpoint.
    pub(super) fn has_piece_for_journal(&self) -> bool {
        let Some(inner) = &self.0 else { return false };
        inner.with_pool(|pool| Ok(pool.has_piece_for_journal())).unwrap_or(false)
    }

    /// Renames the piece that suits `bytes` best to `path`. False if there is none for `purpose`.
    pub(super) fn lend(&self, path: &Path, bytes: u64, purpose: Purpose) -> io::Result<bool> {
        let Some(inner) = &self.0 else { return Ok(false) };
        inner.with_pool(|pool| {
            inner.lacks_space.store(true, Relaxed);
            pool.lend(path, bytes, purpose)
        })
    }

    /// Frees a little of the reserve after a write has failed with `error`. True if the write is
    /// worth repeating. Another program can be faster, so this is only for a file that has outgrown
    /// what [`Reserve::provide`] gave it.
    #[must_use]
    pub fn release_for(&self, error: &io::Error, purpose: Purpose) -> bool {
        let Some(inner) = &self.0 else { return false };
        inner.note(error);
        is_full(error) && inner.with_pool(|pool| pool.release(purpose)).unwrap_or(false)
    }

    /// Runs `shrink`, which frees blocks, and at once takes back those that the reserve lacks.
    ///
    /// # Errors
    /// The error of `shrink`.
    pub fn reclaim(&self, shrink: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        shrink()?;
        if let Some(inner) = self.0.as_ref().filter(|inner| inner.lacks_space.load(Relaxed)) {
            // The next `keep` reports what is still missing.
            drop(inner.with_pool(Pool::grow));
        }
        Ok(())
    }

    /// Turns a file that is no longer needed into a piece, if the disk is full and the reserve is
    /// incomplete. Its content is overwritten, so nobody may still read it. Returns false if the
    /// file is still there, for the caller to remove.
    pub fn recycle(&self, path: &Path) -> bool {
        if basics::planted("reserve-not-refilled") {
            return false;
        }
        let Some(inner) = &self.0 else { return false };
        let adopted = inner.with_pool(|pool| {
            if !inner.lacks_space.load(Relaxed) || pool.is_complete() {
                return Ok(None);
            }
            pool.adopt(path).map(Some)
        });
        let Ok(Some(adopted)) = adopted else { return false };

        // Outside the lock, because the journal may need a piece meanwhile.
        let wiped = adopted.wipe(&*inner.disk, path);
        if let Err(error) = wiped.and_then(|piece| inner.with_pool(|pool| pool.add(piece))) {
            tracing::warn!(%error, "cannot add a file to the reserve");
        }
        true
    }
}

impl Inner {
    fn note(&self, error: &io::Error) {
        self.lacks_space.fetch_or(is_full(error), Relaxed);
        self.lacks_descriptors.fetch_or(lacks_descriptors(error), Relaxed);
    }

    fn with_pool<T>(&self, work: impl FnOnce(&mut Pool) -> io::Result<T>) -> io::Result<T> {
        let mut pool = self.loaded_pool()?;
        let result = work(&mut pool);
        self.held.store(pool.bytes(), Relaxed);
        result
    }

    fn loaded_pool(&self) -> io::Result<MutexGuard<'_, Pool>> {
        let mut pool = self.pool.lock();
        pool.load()?;
        // A start on a full disk must know of it before it removes what a crash has left.
        if !self.has_probed.swap(true, Relaxed)
            && pool::looks_full(&*self.disk, &self.dir)
            && let Err(error) = pool.probe()
        {
            self.note(&error);
        }
        Ok(pool)
    }
}
