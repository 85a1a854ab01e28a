//! Background work on segment files: prepares spares and removes trimmed segments.
//!
//! A spare is allocated and zeroed in advance, so that a commit overwrites existing blocks: it
//! needs one sync, changes no metadata and cannot run out of space.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;

use futures::channel::oneshot;
use parking_lot::Mutex;

use super::disk::{Disk, DiskFile, is_full};
use super::segment::{self, Header, Segment};
use crate::JournalError;
use crate::failure::FailureSignal;

/// The name of a spare until it becomes a segment.
pub(crate) const SPARE: &str = "spare.tmp";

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

/// The writer's handle for requesting spares.
pub(crate) struct Spares {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    jobs: mpsc::Sender<Job>,
    done: mpsc::Receiver<Result<Spare, JournalError>>,
    requested: bool,
    /// Set if there is no worker thread and jobs run on the caller's.
    manual: Option<Arc<SegmentWorker>>,
}

/// The journal's handle for removing trimmed segments in the background.
pub(crate) struct Remover {
    jobs: mpsc::Sender<Job>,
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
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    stop: Arc<AtomicBool>,
    queue: Mutex<mpsc::Receiver<Job>>,
    /// Files to remove, oldest first. A file whose removal failed stays at the front.
    to_remove: Mutex<VecDeque<PathBuf>>,
    ready: mpsc::Sender<Result<Spare, JournalError>>,
}

/// Starts the worker thread, which exits when both handles are dropped.
pub(crate) fn start(
    disk: Arc<dyn Disk>,
    dir: &Path,
    failure: FailureSignal,
) -> io::Result<(Spares, Remover, JoinHandle<()>)> {
    let (spares, remover, worker) = handles(disk, dir);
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

/// Like [`start`], but the caller drives the worker.
pub(crate) fn manual(disk: Arc<dyn Disk>, dir: &Path) -> (Spares, Remover, Arc<SegmentWorker>) {
    let (mut spares, mut remover, worker) = handles(disk, dir);
    let worker = Arc::new(worker);
    spares.manual = Some(Arc::clone(&worker));
    remover.manual = Some(Arc::clone(&worker));
    (spares, remover, worker)
}

fn handles(disk: Arc<dyn Disk>, dir: &Path) -> (Spares, Remover, SegmentWorker) {
    let (jobs, queue) = mpsc::channel();
    let (ready, done) = mpsc::channel();
    let (stop, dir) = (Arc::new(AtomicBool::new(false)), dir.to_path_buf());
    let spares = Spares {
        disk: Arc::clone(&disk),
        dir: dir.clone(),
        jobs: jobs.clone(),
        done,
        requested: false,
        manual: None,
    };
    let remover = Remover { jobs, stop: Arc::clone(&stop), manual: None };
    let (queue, to_remove) = (Mutex::new(queue), Mutex::default());
    (spares, remover, SegmentWorker { disk, dir, stop, queue, to_remove, ready })
}

impl SegmentWorker {
    fn run(&self, job: Job) {
        let (disk, dir) = (&*self.disk, &self.dir);
        match job {
            // If the receiver is gone, the next open removes the file.
            Job::Prepare(size) => {
                drop(self.ready.send(prepare(disk, dir, size, FillMode::Background(&self.stop))));
            }
            Job::Remove(paths, reply) => drop(reply.send(self.remove(paths))),
        }
    }

    /// Retries earlier failed removals, then removes `paths`.
    fn remove(&self, paths: Vec<PathBuf>) -> Result<(), JournalError> {
        let mut to_remove = self.to_remove.lock();
        to_remove.extend(paths);
        while let Some(path) = to_remove.front() {
            let removed = match self.disk.remove(path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                removed => removed,
            };
            // One by one: a crash in between must leave a suffix of the log, never a gap.
            removed.and_then(|()| self.disk.sync_dir(&self.dir)).map_err(|error| {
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
    /// Requests a spare of `size` bytes, unless one is already requested.
    pub(crate) fn request(&mut self, size: u64) {
        if !self.requested {
            self.requested = self.jobs.send(Job::Prepare(size)).is_ok();
        }
    }

    /// Waits for the requested spare. Prepares one now if there is none or it is too small.
    pub(crate) fn take(&mut self, size: u64) -> Result<Spare, JournalError> {
        if let Some(worker) = &self.manual {
            while worker.step() {}
        }
        if std::mem::take(&mut self.requested)
            && let Ok(Ok(spare)) = self.done.recv()
            && spare.size >= size
        {
            return Ok(spare);
        }
        prepare(&*self.disk, &self.dir, size, FillMode::Foreground)
    }
}

impl Remover {
    /// Removes the files, the oldest first.
    pub(crate) async fn remove(&self, paths: Vec<PathBuf>) -> Result<(), JournalError> {
        if let Some(worker) = &self.manual {
            return worker.remove(paths);
        }
        let (reply, result) = oneshot::channel();
        let sent = self.jobs.send(Job::Remove(paths, reply)).is_ok();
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
    let path = dir.join(SPARE);
    match fill(disk, &path, size, mode) {
        Ok(file) => Ok(Spare { file, path, size }),
        Err(error) => {
            // Best effort: the next attempt truncates the file, and the next open removes it.
            drop(disk.remove(&path));
            let message = format!("preparing {size} bytes at {}: {error}", path.display());
            Err(if is_full(&error) {
                JournalError::Full(message)
            } else {
                JournalError::Unavailable(message)
            })
        }
    }
}

fn fill(
    disk: &dyn Disk,
    path: &Path,
    size: u64,
    mode: FillMode<'_>,
) -> io::Result<Arc<dyn DiskFile>> {
    let file = disk.create(path)?;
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
    file.sync()?;
    Ok(file)
}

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
    let page = header.encode();
    spare.file.write_at(0, &page).and_then(|()| spare.file.sync()).map_err(refused)?;
    disk.rename(&spare.path, &path).map_err(refused)?;
    disk.sync_dir(dir).map_err(|error| {
        ActivateSegmentError::Unknown(format!(
            "syncing the directory after creating {}: {error}",
            path.display()
        ))
    })?;
    Ok(Segment::new(header.first, path, spare.file, header.size))
}
