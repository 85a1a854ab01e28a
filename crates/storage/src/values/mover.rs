//! Runs one move at a time beside the commit loop.
//!
//! A move pins its segments, and a thread writes them while entries go on being applied. The commit
//! loop puts the file into the state only when it is durable. A move that fails changes nothing:
//! the values stay where they were.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use encryption::Encryption;
use journal::file::Purpose;
use state::{Layout, Move, Sizes, State};
use tokio::sync::oneshot;

use super::downloads::Running;
use super::file::Named;
use super::folder::ValueFolder;
use super::format;
use super::plan::{Budget, Pressure, ValueStatus, footprint, kept_values};
use super::writer::{NewFile, WriteError};
use crate::disk_path::DiskPath;
use crate::progress::ProgressLog;
use crate::space::plan;
use crate::spawner::Spawner;

/// The pause after a file could not be written.
const RETRY: Duration = Duration::from_secs(5);
/// The least time between two log lines about the memory limit.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Replaced files may always add up to this much before rewriting waits for their removal.
const MIN_REPLACED: u64 = 8 << 20;

/// The result of the job that writes a file.
pub struct MoveResult(Result<Moved, WriteError>);

/// A move whose file is durable.
struct Moved {
    pinned: Move,
    file: NewFile,
}

/// Moves values from memory to disk, and rewrites files with many dead values or an old encryption
/// key. The commit loop owns it.
pub struct Mover {
    folder: ValueFolder,
    spawner: Arc<dyn Spawner>,
    encryption: Encryption,
    job: Option<oneshot::Receiver<MoveResult>>,
    /// Set from a failed write until a successful one.
    retry_at: Option<Duration>,
    /// The last look at the files found one to rewrite.
    rewrite_due: bool,
    /// Present while values are due to move to disk.
    progress: Option<ProgressLog>,
    next_log: Duration,
    /// The size of the largest file, as of the last look at them.
    largest_file: u64,
    _downloads: Running,
    /// The last report had files that are awaited.
    was_awaiting: bool,
}

impl Mover {
    /// Takes over the files that the recovery has left in `folder`.
    pub fn new(mut folder: ValueFolder, spawner: Arc<dyn Spawner>, encryption: Encryption) -> Self {
        if !folder.options.on_disk {
            // The next checkpoint is a full one. The open files stay readable after their removal.
            folder.replaced.extend(std::mem::take(&mut folder.files).into_values());
        }
        Self {
            largest_file: folder.files.values().map(|file| file.bytes).max().unwrap_or(0),
            was_awaiting: folder.downloads.awaited_bytes() > 0,
            _downloads: folder.downloads.start(&folder.destination.folder, &*spawner),
            folder,
            spawner,
            encryption,
            job: None,
            retry_at: None,
            rewrite_due: false,
            progress: None,
            next_log: Duration::ZERO,
        }
    }

    /// Starts to move the oldest values to disk if too many are in memory. Cheap enough for every
    /// entry.
    pub fn free_memory(&mut self, state: &mut State, now: Duration) {
        let budget = self.budget(state.sizes());
        if budget.excess() == 0 {
            self.progress = None;
        // On a full disk the values stay in memory: this file would free no space, and so gets none
        // of the reserve.
        } else if self.is_ready(now) && !self.folder.reserve().is_disk_full() {
            let begin = || ProgressLog::new("moving values to disk", budget.excess());
            self.progress.get_or_insert_with(begin).update(budget.excess());
            let layout = Layout::from(state);
            self.begin(budget.oldest_in_memory(&layout.segments()), layout, Purpose::Growth);
        }
    }

    /// Starts to rewrite files if any are due. Looks at every file.
    pub fn rewrite_files(&mut self, state: &mut State, now: Duration) {
        let sizes = state.sizes();
        let key = self.encryption.write_key();
        let files = &self.folder.files;
        let failed = self.folder.failed_reads();
        let is_outdated = |id| files[&id].key != key.name() || failed.is_frail(id);

        // A damaged file counts too: it cannot be rewritten, and the store cannot start without its
        // key.
        let outdated = files.values().filter(|file| file.key != key.name());
        self.encryption.set_values_to_rewrite(outdated.map(|file| file.bytes).sum());
        self.largest_file = files.values().map(|file| file.bytes).max().unwrap_or(0);

        // A compaction under way is still turning live records into dead ones, which a rewrite
        // would copy for nothing.
        if !self.folder.options.on_disk || state.needs_maintenance() {
            return;
        }
        if self.folder.reserve().is_disk_full() {
            return self.free_disk(Layout::from(state), now);
        }

        // A file with a damaged value is left alone until that is healed or compacted away, because
        // the move would fail at it.
        let layout = Layout::from(state);
        let is_usable = |id| !failed.has_failed(id);
        let run = self.budget(sizes).files_to_rewrite(&layout.segments(), is_usable, is_outdated);
        self.rewrite_due = run.is_some();
        if let Some(run) = run
            && self.is_ready(now)
            && !self.waits_for_removal(sizes)
        {
            self.begin(run, layout, Purpose::Rewrite);
        }
    }

    /// Takes the next step on a full disk: dead files go first, because that writes nothing. Then
    /// one file is rewritten into the reserve, and the next only after a checkpoint has given back
    /// the space of the old one.
    fn free_disk(&mut self, layout: Layout<'_>, now: Duration) {
        if self.job.is_none() {
            let segments = layout.segments();
            let mut run = plan::dead_files(&segments);
            if run.is_none() && self.folder.replaced.is_empty() && self.is_ready(now) {
                run =
                    plan::sparsest_file(&segments, |id| !self.folder.failed_reads().has_failed(id));
            }
            if let Some(run) = run {
                self.begin(run, layout, Purpose::Rewrite);
            }
        }
        self.rewrite_due = self.job.is_some();
    }

    fn budget(&self, sizes: Sizes) -> Budget {
        Budget::new(&self.folder.options, self.folder.budget.as_ref(), sizes)
    }

    /// True if the keys, with the deletions that a compaction has kept, leave too little memory.
    #[inline]
    pub fn is_crowded(&self, sizes: Sizes) -> bool {
        self.budget(sizes).is_crowded()
    }

    /// Waits until other engines need some of the memory that the values of this one take.
    pub fn crowded_out(&self, sizes: Sizes) -> impl Future<Output = ()> + use<> {
        let borrowed = sizes.movable.saturating_sub(kept_values(sizes));
        let lender = self.folder.budget.as_ref().filter(|_| borrowed > 0);
        let shrinks = lender.map(|budget| budget.share_shrinks_below(borrowed));
        async move {
            match shrinks {
                Some(shrinks) => shrinks.await,
                None => std::future::pending().await,
            }
        }
    }

    fn is_ready(&self, now: Duration) -> bool {
        self.folder.options.on_disk
            && self.job.is_none()
            && self.retry_at.is_none_or(|at| now >= at)
    }

    fn begin(&mut self, run: Range<usize>, mut layout: Layout<'_>, purpose: Purpose) {
        let pinned = layout.begin_move(run);
        let destination = self.folder.destination.clone();
        let (done, job) = oneshot::channel();
        self.job = Some(job);

        let work = move || {
            let written = destination.write(&pinned, purpose);
            drop(done.send(MoveResult(written.map(|file| Moved { pinned, file }))));
        };
        // A failed spawn drops `done`, which fails the job.
        if let Err(error) = self.spawner.run("values", Box::new(work)) {
            tracing::error!(%error, "cannot start the thread that writes values");
        }
    }

    /// Waits for the running job. Never completes if there is none.
    pub async fn finished(&mut self) -> MoveResult {
        let Some(job) = &mut self.job else { return std::future::pending().await };
        let result = job.await;
        self.job = None;
        result.unwrap_or_else(|_| MoveResult(Err(io::Error::other("its thread has ended").into())))
    }

    /// Applies the result of [`Mover::finished`] to the state.
    pub fn complete(&mut self, state: &mut State, result: MoveResult, now: Duration) {
        let mut layout = Layout::from(state);
        match result.0 {
            Ok(Moved { pinned, file }) => {
                self.retry_at = None;
                self.folder.install(&mut layout, &pinned, file);
                if basics::planted("values-removed-early") {
                    self.replaced().iter().for_each(|path| drop(path.remove()));
                }
                return;
            }
            Err(WriteError::Source(error)) => {
                tracing::warn!(error, "cannot rewrite a value file until its damage is gone");
            }
            Err(WriteError::Io(error)) => {
                let folder = self.folder.destination.folder.display();
                tracing::error!(
                    %folder,
                    %error,
                    "cannot write a value file; values stay in memory until there is room"
                );
                self.retry_at = Some(now + RETRY);
            }
        }
        layout.cancel_move();
    }

    /// True while a move is under way.
    #[inline]
    pub const fn is_running(&self) -> bool {
        self.job.is_some()
    }

    /// True while a file is being written or fetched, or waits to be.
    #[inline]
    pub const fn is_busy(&self) -> bool {
        self.is_running() || self.is_failing() || self.rewrite_due || self.was_awaiting
    }

    /// True from a failed write until a successful one.
    #[inline]
    pub(crate) const fn is_failing(&self) -> bool {
        self.retry_at.is_some()
    }

    pub(crate) const fn largest_file(&self) -> u64 {
        self.largest_file
    }

    /// True if the next checkpoint has to be an incremental one.
    #[inline]
    pub fn has_files(&self) -> bool {
        !self.folder.files.is_empty()
    }

    /// The size of the files that the next checkpoint makes unnecessary.
    pub(crate) fn replaced_bytes(&self) -> u64 {
        self.folder.replaced.iter().map(|file| file.bytes).sum()
    }

    /// True if no file is rewritten until a checkpoint has removed the replaced ones. That bounds
    /// the extra space.
    pub(crate) fn waits_for_removal(&self, sizes: Sizes) -> bool {
        self.replaced_bytes() >= MIN_REPLACED.max(sizes.on_disk / 8)
    }

    /// The files that a checkpoint of the current state may remove once it is durable. Until then
    /// recovery would load the previous one, which names them, so they can go sooner only together
    /// with that one.
    pub fn replaced(&self) -> Vec<DiskPath> {
        self.folder
            .replaced
            .iter()
            .map(|file| format::path_of(&self.folder.destination.folder, file.id))
            .collect()
    }

    /// Those of [`Mover::replaced`] that no checkpoint has ever named, so that a recovery does not
    /// need them either.
    pub(crate) fn never_named(&self) -> Vec<DiskPath> {
        let files = self.folder.replaced.iter().filter(|file| !file.named.is_set());
        files.map(|file| format::path_of(&self.folder.destination.folder, file.id)).collect()
    }

    /// The flags of the files that a checkpoint of the current state names.
    pub(crate) fn to_name(&self) -> Vec<Named> {
        self.folder.files.values().map(|file| file.named.clone()).collect()
    }

    /// Forgets the first `count` of [`Mover::replaced`], which a checkpoint has removed. Those that
    /// were replaced while it was written come after them, and stay.
    pub fn removed(&mut self, count: usize) {
        self.folder.replaced.drain(..count);
        if self.folder.reserve().is_disk_full() {
            // The checkpoint has returned space to the reserve, so a rewrite that found none may
            // fit now.
            self.retry_at = None;
        }
    }

    /// The current placement, which the budget is told too. Logs the remedy while the memory limit
    /// holds writes back.
    pub fn report(&mut self, sizes: Sizes, now: Duration) -> ValueStatus {
        if let Some(budget) = &self.folder.budget {
            budget.record(footprint(sizes), sizes.kept_deletions);
        }
        let budget = self.budget(sizes);
        let options = self.folder.options;
        let pressure = budget.pressure(self.is_failing() || self.folder.reserve().is_disk_full());

        let remedy = match pressure {
            Pressure::None => None,
            Pressure::SlowDisk => {
                Some("writes wait for the disk; a faster disk or a higher limit helps")
            }
            Pressure::FailingDisk => Some("writes are refused; make room in --data-dir"),
            Pressure::TooManyKeys if self.folder.budget.is_some() => Some(
                "the account has used up its part and its writes are refused; `meridian doctor` \
                 has the remedy",
            ),
            Pressure::TooManyKeys => Some(
                "the keys fill it and writes are refused; raise it, or delete keys and compact",
            ),
        };
        if let Some(remedy) = remedy
            && now >= self.next_log
        {
            self.next_log = now + LOG_INTERVAL;
            tracing::warn!(
                limit = options.memory_limit,
                keys = sizes.keys,
                values = sizes.movable,
                remedy,
                "--memory-limit is reached"
            );
        }

        let awaited = self.folder.downloads.awaited_bytes();
        if self.was_awaiting && awaited == 0 {
            tracing::info!("fetched the value files");
        }
        self.was_awaiting = awaited > 0;
        ValueStatus {
            on_disk: sizes.on_disk,
            awaited,
            in_memory: sizes.movable,
            to_move: if options.on_disk { budget.excess() } else { 0 },
            keys: sizes.keys,
            rewriting: self.rewrite_due && self.retry_at.is_none(),
            pressure,
        }
    }
}
