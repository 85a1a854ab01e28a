//! Fetches the value files of a new member while it serves.
//!
//! A shared checkpoint has all keys, so the member can apply entries and answer before it has any
//! value file. A thread fetches the files one by one, the newest first. A read that needs a file
//! sooner fetches it at once, and waits for it as it would for a slow disk.
//!
//! Nothing depends on a download for its durability: until it ends, the pack is the copy that
//! counts. If the pack has been deleted meanwhile, the file is treated like one that the disk has
//! lost, and is healed from a later shared checkpoint. Its bytes count as awaited until then.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use encryption::Encryption;
use futures::executor::block_on;
use journal::Objects;
use parking_lot::Mutex;

use super::damage::FailedReads;
use super::fetch::{Fetched, fetch};
use super::format;
use super::place::Place;
use crate::disk_path::DiskPath;
use crate::progress::ProgressLog;
use crate::space::Descriptor;
use crate::spawner::Spawner;

/// For this long after a failed download, reads of its file fail without another attempt.
const RETRY: Duration = Duration::from_secs(1);
/// The least time between two log lines about failed downloads.
const LOG_INTERVAL: Duration = Duration::from_secs(30);

/// The download of one file. The open file owns it, so it is given up when no state or view needs
/// the file any more.
pub(super) struct Download {
    place: Place,
    folder: DiskPath,
    encryption: Encryption,
    damage: FailedReads,
    /// Held during an attempt, so that readers of the same file wait for that one.
    stage: Mutex<Stage>,
    /// False once the stage is [`Stage::Ended`]. Every read looks at it.
    is_pending: AtomicBool,
    /// This file's part of `awaited_bytes`.
    own_bytes: AtomicU64,
    awaited_bytes: Arc<AtomicU64>,
    /// Counts as a reader, so that a file which is retired meanwhile is removed after it arrives.
    _reader: Descriptor,
}

enum Stage {
    Due { objects: Arc<dyn Objects>, failure: Option<(Instant, String)> },
    Ended,
}

impl Download {
    pub(super) fn is_pending(&self) -> bool {
        self.is_pending.load(Acquire)
    }

    /// Blocks until the file is there or known to be lost. An error says why it is neither.
    pub(super) fn complete(&self) -> Result<(), String> {
        let mut stage = self.stage.lock();
        let Stage::Due { objects, failure } = &mut *stage else { return Ok(()) };
        if let Some((at, cause)) = failure
            && at.elapsed() < RETRY
        {
            return Err(cause.clone());
        }

        let fetched = self.attempt(&**objects).inspect_err(|cause| {
            *failure = Some((Instant::now(), cause.clone()));
        })?;
        if fetched == Fetched::Lost {
            let file = format::path_of(&self.folder, self.place.id);
            let pack = &self.place.pack;
            let fault = format!("{} is missing, and {pack} is deleted or damaged", file.display());
            tracing::warn!(fault, "cannot fetch a value file; looking for another copy");
            self.damage.note_broken(self.place.id, &fault);
        } else {
            self.stop_counting();
        }

        *stage = Stage::Ended;
        self.is_pending.store(false, Release);
        Ok(())
    }

    /// The reader may itself run in an executor, as the upload of a checkpoint does, and executors
    /// do not nest. So the download gets a thread.
    fn attempt(&self, objects: &dyn Objects) -> Result<Fetched, String> {
        let download = || block_on(fetch(objects, &self.place, &self.folder, &self.encryption));
        thread::scope(|scope| {
            let thread = thread::Builder::new().name("fetch".to_owned());
            let running =
                thread.spawn_scoped(scope, download).map_err(|error| error.to_string())?;
            let fetched = running.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            fetched.map_err(|error| error.to_string())
        })
    }

    fn stop_counting(&self) {
        self.awaited_bytes.fetch_sub(self.own_bytes.swap(0, Relaxed), Relaxed);
    }
}

/// A lost file is dropped when its healed values have been written to another.
impl Drop for Download {
    fn drop(&mut self) {
        self.stop_counting();
    }
}

/// The downloads of one state.
#[derive(Clone, Default)]
pub(super) struct Downloads {
    /// Oldest file first.
    files: Vec<Weak<Download>>,
    awaited_bytes: Arc<AtomicU64>,
}

impl Downloads {
    /// Prepares the downloads that `folder` awaits. The caller keeps those that it needs, by id.
    pub(super) fn prepare(
        folder: &DiskPath,
        objects: &Arc<dyn Objects>,
        encryption: &Encryption,
        damage: &FailedReads,
    ) -> (Self, BTreeMap<u64, Arc<Download>>) {
        let mut downloads = Self::default();
        let mut by_id = BTreeMap::new();
        for place in Place::awaited_in(folder) {
            downloads.awaited_bytes.fetch_add(place.bytes, Relaxed);
            let download = Arc::new(Download {
                _reader: Descriptor::new(&format::path_of(folder, place.id), None),
                own_bytes: AtomicU64::new(place.bytes),
                place,
                folder: folder.to_owned(),
                encryption: encryption.clone(),
                damage: damage.clone(),
                stage: Mutex::new(Stage::Due { objects: Arc::clone(objects), failure: None }),
                is_pending: AtomicBool::new(true),
                awaited_bytes: Arc::clone(&downloads.awaited_bytes),
            });
            downloads.files.push(Arc::downgrade(&download));
            by_id.insert(download.place.id, download);
        }
        (downloads, by_id)
    }

    /// The size of the files that are still to come.
    pub(super) fn awaited_bytes(&self) -> u64 {
        self.awaited_bytes.load(Relaxed)
    }

    pub(super) fn is_pending(&self, id: u64) -> bool {
        let mut files = self.files.iter().filter_map(Weak::upgrade);
        files.any(|download| download.place.id == id && download.is_pending())
    }

    /// Starts the thread that fetches all files. It stops when the result is dropped.
    pub(super) fn start(&self, folder: &DiskPath, spawner: &dyn Spawner) -> Running {
        let running = Running(Arc::new(()));
        if self.awaited_bytes() == 0 {
            return running;
        }

        let bytes = self.awaited_bytes();
        tracing::info!(bytes, "serving while the value files are fetched");
        let mut fetcher = Fetcher {
            downloads: self.clone(),
            folder: folder.to_owned(),
            owner: Arc::downgrade(&running.0),
            progress: ProgressLog::new("fetching value files", bytes),
            next_log: Instant::now(),
        };
        if let Err(error) = spawner.repeat("downloads", RETRY, Box::new(move || fetcher.round())) {
            tracing::warn!(%error, "value files are fetched only when they are read");
        }
        running
    }
}

/// The background work that fetches all files.
struct Fetcher {
    downloads: Downloads,
    folder: DiskPath,
    /// Alive while the files are wanted.
    owner: Weak<()>,
    progress: ProgressLog,
    next_log: Instant,
}

impl Fetcher {
    /// Tries each file that is still to come. Continues while one is awaited.
    fn round(&mut self) -> ControlFlow<()> {
        let is_wanted = || self.owner.strong_count() > 0;

        // A file that fails does not hold up the others.
        let mut failure = None;
        for download in self.downloads.files.iter().rev().take_while(|_| is_wanted()) {
            let Some(download) = download.upgrade() else { continue };
            failure = download.complete().err().or(failure);
            self.progress.update(self.downloads.awaited_bytes());
        }
        if !is_wanted() {
            return ControlFlow::Break(());
        }

        // A lost file stays in the list until it is healed, so that it counts after a restart too.
        let bytes = self.downloads.awaited_bytes();
        if bytes == 0 {
            // If the list stays, the state needs no file of it that is missing.
            drop(Place::await_in(&self.folder, &[]));
            return ControlFlow::Break(());
        }
        if let Some(error) = failure
            && Instant::now() >= self.next_log
        {
            self.next_log = Instant::now() + LOG_INTERVAL;
            tracing::warn!(error, bytes, "cannot fetch value files; reads of their values fail");
        }
        ControlFlow::Continue(())
    }
}

/// Keeps the thread of [`Downloads::start`] going.
pub(super) struct Running(Arc<()>);
