//! Background work on segment files: prepares spares and removes trimmed segments.
//!
//! A spare is allocated and zeroed in advance, so that a commit overwrites existing blocks: it
//! needs one sync, changes no metadata and cannot run out of space.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use futures::channel::oneshot;
use parking_lot::Mutex;

use super::disk::{Disk, DiskFile, is_full};
use super::reserve::{JOURNAL_PIECE, Purpose, Reserve};
use super::segment::{self, HEADER, Header, Segment};
use crate::JournalError;
use crate::failure::FailureSignal;
use crate::on_demand::OnDemand;
use crate::stored;
use crate::thread_pool::ThreadPool;

/// The name of a spare until it becomes a segment.
pub(crate) const SPARE: &str = stored::SPARE_SEGMENT;

/// How much is written at a time.
const FILL: usize = 256 << 10;

/// How a file is filled.
#[derive(Clone, Copy)]
pub(crate) enum FillMode<'a> {
    /// At full speed, because a caller is waiting.
    Foreground,
    /// With a sync after each chunk, so that a commit never queues behind many. Cancelled when the
    /// flag is set.
    Background(&'a AtomicBool),
}

/// A synced file of zeros whose name is not durable yet.
pub(crate) struct Spare {
    pub(crate) file: Arc<dyn DiskFile>,
    pub(crate) path: PathBuf,
    pub(crate) size: u64,
}

enum Job {
    Prepare(u64),
    Remove(Vec<PathBuf>, oneshot::Sender<Result<(), JournalError>>),
}

/// The way to the [`SegmentWorker`].
#[derive(Clone)]
struct Jobs {
    queue: mpsc::Sender<Job>,
    /// Set if the worker has no thread that waits for the queue.
    on_demand: Option<OnDemand>,
}

impl Jobs {
    /// Returns false if the worker is gone.
    fn send(&self, job: Job) -> bool {
        let is_sent = self.queue.send(job).is_ok();
        if let Some(worker) = &self.on_demand {
            worker.wake();
        }
        is_sent
    }
}

/// Where segments are created, and where their space comes from on a full disk.
#[derive(Clone)]
pub(crate) struct Place {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: PathBuf,
    pub(crate) reserve: Reserve,
}

/// The writer's handle for requesting spares.
pub(crate) struct Spares {
    place: Place,
    jobs: Jobs,
    done: mpsc::Receiver<Result<Spare, JournalError>>,
    requested: bool,
    /// Set if there is no worker thread and jobs run on the caller's.
    manual: Option<Arc<SegmentWorker>>,
}

/// The journal's handle for removing trimmed segments in the background.
pub(crate) struct Remover {
    jobs: Jobs,
    stop: Arc<AtomicBool>,
    manual: Option<Arc<SegmentWorker>>,
}

impl Drop for Remover {
    fn drop(&mut self) {
        // Closing joins the worker thread, and should not wait for a spare that is not needed.
        self.stop.store(true, Ordering::Relaxed);
    }
}

/// Runs the jobs of [`Spares`] and [`Remover`] in order.
pub(crate) struct SegmentWorker {
    place: Place,
    stop: Arc<AtomicBool>,
    queue: Mutex<mpsc::Receiver<Job>>,
    /// Files to remove, oldest first. A file whose removal failed stays at the front.
    to_remove: Mutex<VecDeque<PathBuf>>,
    ready: mpsc::Sender<Result<Spare, JournalError>>,
}

/// Starts the worker thread, which exits when both handles are dropped.
pub(crate) fn start(
    place: Place,
    failure: FailureSignal,
) -> io::Result<(Spares, Remover, JoinHandle<()>)> {
    let (spares, remover, worker) = handles(place);
    let work = move || {
        let queue = worker.queue.lock();
        while let Ok(job) = queue.recv() {
            worker.run(job);
        }
    };
    let work = move || failure.guard("the journal's segment worker", work);
    let thread = std::thread::Builder::new().name("journal-spare".into()).spawn(work)?;
    Ok((spares, remover, thread))
}

/// The threads for the segments of all small journals. Writers wait for them, so they have a pool
/// of their own.
static WORKERS: LazyLock<Arc<ThreadPool>> =
    LazyLock::new(|| ThreadPool::new("journal-spare", 16, Duration::ZERO));

/// Like [`start`], but the worker has a thread only while it has jobs.
pub(crate) fn on_demand(place: Place, failure: FailureSignal) -> (Spares, Remover, OnDemand) {
    let (mut spares, mut remover, worker) = handles(place);
    let work = move || worker.step().then_some(Duration::ZERO);
    let worker = OnDemand::new(Arc::clone(&WORKERS), "the journal's segment worker", failure, work);
    spares.jobs.on_demand = Some(worker.clone());
    remover.jobs.on_demand = Some(worker.clone());
    (spares, remover, worker)
}

/// Like [`start`], but the caller drives the worker.
pub(crate) fn manual(place: Place) -> (Spares, Remover, Arc<SegmentWorker>) {
    let (mut spares, mut remover, worker) = handles(place);
    let worker = Arc::new(worker);
    spares.manual = Some(Arc::clone(&worker));
    remover.manual = Some(Arc::clone(&worker));
    (spares, remover, worker)
}

fn handles(place: Place) -> (Spares, Remover, SegmentWorker) {
    let (jobs, queue) = mpsc::channel();
    let jobs = Jobs { queue: jobs, on_demand: None };
    let (ready, done) = mpsc::channel();
    let stop = Arc::new(AtomicBool::new(false));
    let spares =
        Spares { place: place.clone(), jobs: jobs.clone(), done, requested: false, manual: None };
    let remover = Remover { jobs, stop: Arc::clone(&stop), manual: None };
    let queue = Mutex::new(queue);
    let to_remove = Mutex::default();
    (spares, remover, SegmentWorker { place, stop, queue, to_remove, ready })
}

impl SegmentWorker {
    fn run(&self, job: Job) {
        match job {
            // If the receiver is gone, the next open removes the file.
            Job::Prepare(size) => {
                drop(self.ready.send(self.place.prepare(size, FillMode::Background(&self.stop))));
            }
            Job::Remove(paths, reply) => drop(reply.send(self.remove(paths))),
        }
    }

    /// Retries earlier failed removals, then removes `paths`.
    fn remove(&self, paths: Vec<PathBuf>) -> Result<(), JournalError> {
        let Place { disk, dir, reserve } = &self.place;
        let mut to_remove = self.to_remove.lock();
        to_remove.extend(paths);
        while let Some(path) = to_remove.front() {
            let removed = if reserve.recycle(path) { Ok(()) } else { disk.remove(path) };
            let removed = match removed {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                removed => removed,
            };
            // One by one: a crash in between must leave a suffix of the log, never a gap.
            removed.and_then(|()| disk.sync_dir(dir)).map_err(|error| {
                JournalError::Unavailable(format!("removing {}: {error}", path.display()))
            })?;
            to_remove.pop_front();
        }
        Ok(())
    }

    /// Runs the next job. Returns false if there is none.
    pub(crate) fn step(&self) -> bool {
        let job = self.queue.lock().try_recv();
        job.map(|job| self.run(job)).is_ok()
    }
}

impl Spares {
    /// Requests a spare of `size` bytes, unless one is already requested or the disk is full.
    pub(crate) fn request(&mut self, size: u64) {
        if !self.requested && !self.place.reserve.is_disk_full() {
            self.requested = self.jobs.send(Job::Prepare(size));
        }
    }

    /// Returns a spare of `size` bytes: the requested one, or else one prepared now. With a
    /// reserve, a disk that lacks the space yields a smaller one of at least `least` bytes.
    pub(crate) fn take(&mut self, size: u64, least: u64) -> Result<Spare, JournalError> {
        if let Some(worker) = &self.manual {
            while worker.step() {}
        }
        if std::mem::take(&mut self.requested)
            && let Ok(Ok(spare)) = self.done.recv()
            && spare.size >= size
        {
            return Ok(spare);
        }

        let place = &self.place;
        if !place.reserve.is_enabled() {
            return place.prepare(size, FillMode::Foreground);
        }
        // While the disk is full, the little that is free goes to the reserve.
        if !place.reserve.is_disk_full() {
            for size in [size, (size / 4).next_multiple_of(HEADER).max(least)] {
                match place.prepare(size, FillMode::Foreground) {
                    Err(JournalError::Full(_)) => {}
                    result => return result,
                }
            }
        }
        place.reserve.note(&io::ErrorKind::StorageFull.into());
        if least <= HEADER + Reserve::MAX_ENTRY_BYTES as u64
            && let Some(spare) = place.borrow(size)?
        {
            return Ok(spare);
        }
        place.prepare(least.max(JOURNAL_PIECE.min(size)), FillMode::Foreground)
    }
}

impl Place {
    fn prepare(&self, size: u64, mode: FillMode<'_>) -> Result<Spare, JournalError> {
        create(&*self.disk, &self.dir, size, mode).map_err(|error| {
            // A smaller spare may still fit, so a lack of space is no shortage yet.
            if !is_full(&error) {
                self.reserve.note(&error);
            }
            not_prepared(&self.dir, size, &error)
        })
    }

    /// Turns a piece of the reserve into a spare of at most `limit` bytes; `None` if there is none.
    fn borrow(&self, limit: u64) -> Result<Option<Spare>, JournalError> {
        if basics::planted("reserve-not-lent") {
            return Ok(None);
        }
        let path = self.dir.join(SPARE);
        // Of the checkpoint's piece, the journal takes no more than it would have had of its own.
        let limit = if self.reserve.has_piece_for_journal() {
            limit
        } else if self.reserve.is_largest_piece_promised() {
            return Ok(None);
        } else {
            limit.min(JOURNAL_PIECE)
        };
        let borrow = || {
            if !self.reserve.lend(&path, JOURNAL_PIECE, Purpose::Journal)? {
                return Ok(None);
            }
            let file = self.disk.open(&path)?;
            let size = limit.min(file.size()? / HEADER * HEADER);
            self.reserve.reclaim(|| file.truncate(size))?;
            // A piece reads as zeros, but its blocks may never have been written.
            fill(&*file, size, FillMode::Foreground)?;
            Ok(Some(Spare { file, path: path.clone(), size }))
        };
        borrow().map_err(|error| {
            self.reserve.recycle(&path);
            not_prepared(&self.dir, JOURNAL_PIECE, &error)
        })
    }
}

impl Remover {
    /// Removes the files, the oldest first.
    pub(crate) async fn remove(&self, paths: Vec<PathBuf>) -> Result<(), JournalError> {
        if let Some(worker) = &self.manual {
            return worker.remove(paths);
        }
        let (reply, result) = oneshot::channel();
        let sent = self.jobs.send(Job::Remove(paths, reply));
        let result = if sent { result.await.ok() } else { None };
        result.unwrap_or_else(|| Err(JournalError::Unavailable("the journal is closed".into())))
    }
}

/// Creates a file of zeros, and removes it on failure.
pub(crate) fn prepare(
    disk: &dyn Disk,
    dir: &Path,
    size: u64,
    mode: FillMode,
) -> Result<Spare, JournalError> {
    create(disk, dir, size, mode).map_err(|error| not_prepared(dir, size, &error))
}

fn create(disk: &dyn Disk, dir: &Path, size: u64, mode: FillMode<'_>) -> io::Result<Spare> {
    let path = dir.join(SPARE);
    let filled = disk.create(&path).and_then(|file| fill(&*file, size, mode).map(|()| file));
    // Best effort: the next attempt truncates the file, and the next open removes it.
    let file = filled.inspect_err(|_| drop(disk.remove(&path)))?;
    Ok(Spare { file, path, size })
}

fn not_prepared(dir: &Path, size: u64, error: &io::Error) -> JournalError {
    let message = format!("preparing {size} bytes at {}: {error}", dir.join(SPARE).display());
    if is_full(error) { JournalError::Full(message) } else { JournalError::Unavailable(message) }
}

fn fill(file: &dyn DiskFile, size: u64, mode: FillMode<'_>) -> io::Result<()> {
    let zeros = vec![0; FILL.min(size as usize)];
    let mut at = 0;
    while at < size {
        let chunk = (size - at).min(zeros.len() as u64);
        file.write_at(at, &zeros[..chunk as usize])?;
        at += chunk;
        match mode {
            FillMode::Background(stop) if stop.load(Ordering::Relaxed) => {
                return Err(io::ErrorKind::Interrupted.into());
            }
            FillMode::Background(_) => file.sync()?,
            FillMode::Foreground => {}
        }
    }
    file.sync()
}

/// Why [`activate`] failed, by what is known of its effect.
pub(crate) enum ActivateSegmentError {
    /// The segment was not created.
    Refused(JournalError),
    /// The segment may or may not survive a crash.
    Unknown(String),
}

/// Durably turns a spare into a segment: writes its header and renames it.
pub(crate) fn activate(
    disk: &dyn Disk,
    dir: &Path,
    spare: Spare,
    header: &Header,
) -> Result<Segment, ActivateSegmentError> {
    let path = segment::path(dir, header.first);
    let refused = |error: io::Error| {
        let message = format!("creating {}: {error}", path.display());
        ActivateSegmentError::Refused(JournalError::Unavailable(message))
    };

    // The header is synced before the rename, so that a file with the name of a segment always has
    // one. Until the rename, a failure leaves the log as it was.
    let page = header.encode();
    spare.file.write_at(0, &page).and_then(|()| spare.file.sync()).map_err(refused)?;

    // After the rename, every error ends the journal. A lack of descriptors must not be one of
    // them.
    let sync_dir = disk.prepare_sync_dir(dir).map_err(refused)?;
    disk.rename(&spare.path, &path).map_err(refused)?;

    if basics::planted("segment-name-unsynced") {
        return Ok(Segment::new(header.first, path, spare.file, header.size));
    }

    // Syncing a file does not sync its name. Without this, a crash could take the whole segment
    // away, with entries that were acknowledged.
    sync_dir().map_err(|error| {
        ActivateSegmentError::Unknown(format!(
            "syncing the directory after creating {}: {error}",
            path.display()
        ))
    })?;
    Ok(Segment::new(header.first, path, spare.file, header.size))
}
