//! The default backend: a log of segment files in one directory.
//!
//! Segments are preallocated and zeroed. One thread writes, with one sync per batch. On open,
//! damage to synced data is an error, while a tail torn by a crash is truncated and reported. Reads
//! run on the calling thread. `segment` and `frame` describe the format.
//!
//! An append goes through `queue` to the thread in `writer`, which publishes it in `layout` once it
//! is synced; readers see nothing else. `writer` explains why an acknowledged entry survives a
//! crash, and `recovery` how the next start tells a crash from damage. `spare` prepares and removes
//! files, `reserve` keeps space for a full disk, and all I/O goes through the trait in `disk`, so
//! that tests can cut the power.

mod cached;
mod closed;
mod disk;
mod faulty;
mod flush;
mod frame;
mod layout;
mod manual;
mod pinned;
mod queue;
mod read_only;
mod real;
mod recent;
mod recovery;
mod replies;
mod reserve;
mod segment;
mod spare;
mod survey;
mod unsynced;
mod writer;

use std::collections::VecDeque;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

pub use disk::{
    Access, Advice, Disk, DiskFile, Lock, Metadata, SyncDir, is_full, lacks_descriptors,
};
pub use faulty::{DiskFaults, FaultyDisk, Operation};
pub use flush::{Flush, OnFlush};
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::{BoxFuture, ready};
pub use layout::Damage;
use layout::Layout;
pub use manual::ManualDriver;
use parking_lot::RwLock;
pub use pinned::PinnedFolder;
use queue::{AppendRequest, PushError, Queue, Request};
pub use read_only::ReadOnlyDisk;
pub use real::RealDisk;
use recovery::Recovered;
pub use recovery::TornTail;
pub use reserve::{ActiveSegment, Needs, Purpose, Reserve, Shortage};
use segment::{HEADER, Header};
use spare::{ActivateSegmentError, FillMode, Place, Remover, Spares};
pub use survey::{Readable, RecordPlace, Survey, Surveyed, log_in};
pub use unsynced::UnsyncedDisk;
use writer::{Writer, WriterParts};

use crate::failure::FailureSignal;
use crate::on_demand::OnDemand;
use crate::remote::{Known, Observed};
use crate::stored;
use crate::thread_pool::ThreadPool;
use crate::{Append, Body, Journal, JournalError, Nonce, Record, Slot, Successor};

/// The smallest segment: the header and one page of frames.
const MIN_SEGMENT: u64 = 2 * HEADER;

/// A callback for a failed write or sync, after which durability cannot be guaranteed.
pub type OnFault = Arc<dyn Fn(&str) + Send + Sync>;

/// What a [`FileJournal`] holds on to while little or nothing is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Footprint {
    /// Two threads, and segments of the full size. No append waits for either.
    #[default]
    Full,
    /// For one of many journals in a process. Its threads run only while it is written, and its
    /// segments begin small and grow to the full size.
    Small,
}

impl Footprint {
    const FIRST_SEGMENT: u64 = 64 << 10;
    const GROWTH: u64 = 4;

    /// The size of the segment after one of `previous` bytes, which is 0 for the first.
    fn segment_bytes(self, previous: u64, full: u64) -> u64 {
        match self {
            Self::Full => full,
            Self::Small => (previous * Self::GROWTH).max(Self::FIRST_SEGMENT).min(full),
        }
    }
}

/// The settings of a [`FileJournal`].
#[derive(Clone)]
pub struct FileOptions {
    /// The size of one file; a body that does not fit gets a larger one of its own.
    pub segment_bytes: u64,
    /// Whether it saves threads and space while it is little used.
    pub footprint: Footprint,
    /// The idle time after which a confirmation records that the last batch is durable. From then
    /// on, damage to that batch cannot be mistaken for a torn tail.
    pub confirm_after: Duration,
    /// How long appends are refused after the disk was found full, before it is tried again.
    pub retry_full: Duration,
    /// Supplies segments for small entries while the disk is full. The default is none.
    pub reserve: Reserve,
    /// Called on the writer thread when a write or sync fails. A failed sync is never retried,
    /// because the kernel may have dropped the dirty pages. This append and all later ones have an
    /// unknown outcome, with [`JournalError::Failed`]. The default does nothing.
    pub on_fault: OnFault,
    /// Called on the writer thread after each sync and before the replies are sent, so it must be
    /// fast. The default does nothing.
    pub on_flush: OnFlush,
    /// Receives a failed write or sync, and a panic of the journal's threads.
    pub failure: FailureSignal,
    /// The first slot of a log that has to be created. It is later than 1 if the log continues
    /// another.
    pub first: Slot,
}

impl Default for FileOptions {
    fn default() -> Self {
        Self {
            first: Slot(1),
            segment_bytes: 16 << 20,
            footprint: Footprint::Full,
            confirm_after: Duration::from_secs(1),
            retry_full: Duration::from_millis(500),
            reserve: Reserve::default(),
            on_fault: Arc::new(|_| {}),
            on_flush: Arc::new(|_| {}),
            failure: FailureSignal::default(),
        }
    }
}

impl fmt::Debug for FileOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileOptions")
            .field("segment_bytes", &self.segment_bytes)
            .field("confirm_after", &self.confirm_after)
            .field("retry_full", &self.retry_full)
            .finish_non_exhaustive()
    }
}

/// The state of the log when it was opened, for logging.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Opening {
    /// The log id, chosen at random when the log was created.
    pub log: u128,
    /// True if the directory had no log and a new one was created.
    pub created: bool,
    /// The first slot that can be read.
    pub first: Slot,
    /// The first free slot.
    pub tail: Slot,
    /// The successor, if the log is sealed.
    pub sealed: Option<Successor>,
    /// The number of files.
    pub segments: usize,
    /// The torn tail that was truncated, if any.
    pub cut: Option<TornTail>,
}

/// A journal in the files of one directory.
///
/// [`append`](Journal::append) queues the request before its future is first polled. An append
/// beyond the tail waits for its predecessor. Dropping the journal blocks until queued appends are
/// durable.
pub struct FileJournal {
    layout: Arc<RwLock<Layout>>,
    queue: Arc<Queue>,
    seed: u32,
    remover: Option<Remover>,
    reserve: Reserve,
    threads: Vec<JoinHandle<()>>,
    /// Takes the place of `threads` with [`Footprint::Small`].
    on_demand: Option<Workers>,
    /// See [`Journal::remember`].
    known: Known,
    _lock: Box<dyn Send + Sync>,
}

struct Workers {
    writer: OnDemand,
    segments: OnDemand,
}

/// The threads that write for all small journals of the process, which are those of a host's
/// accounts. A disk gains nothing from more syncs at a time.
static WRITERS: LazyLock<Arc<ThreadPool>> =
    LazyLock::new(|| ThreadPool::new("journal", 48, Duration::from_secs(1)));

/// A locked and recovered log whose writer has not started.
struct OpenedLog {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    options: FileOptions,
    recovered: Recovered,
    lock: Box<dyn Send + Sync>,
}

impl OpenedLog {
    /// Starts the writer and segment threads.
    fn start(self) -> std::io::Result<FileJournal> {
        let failure = self.options.failure.clone();
        let (spares, remover, spare_thread) = spare::start(self.place(), failure.clone())?;
        let (mut journal, writer) = self.assemble(spares, remover)?;
        let thread = std::thread::Builder::new().name("journal".into());
        let writer_thread =
            thread.spawn(move || failure.guard("the journal's writer", || writer.run()))?;
        journal.threads = vec![writer_thread, spare_thread];
        Ok(journal)
    }

    /// Leaves it to the first request to start a thread.
    fn start_on_demand(self) -> std::io::Result<FileJournal> {
        let failure = self.options.failure.clone();
        let (spares, remover, segments) = spare::on_demand(self.place(), failure.clone());
        let (mut journal, mut writer) = self.assemble(spares, remover)?;

        // After a crash, the last batch lacks its confirmation.
        let has_work = writer.lacks_confirmation();
        let mut last_batch = Instant::now();
        let work = move || writer.take_turn(&mut last_batch);
        let writer = OnDemand::new(Arc::clone(&WRITERS), "the journal's writer", failure, work);
        if has_work {
            writer.wake();
        }
        journal.on_demand = Some(Workers { writer, segments });
        Ok(journal)
    }

    fn place(&self) -> Place {
        let reserve = self.options.reserve.clone();
        Place { disk: Arc::clone(&self.disk), dir: self.dir.clone(), reserve }
    }

    fn assemble(self, spares: Spares, remover: Remover) -> std::io::Result<(FileJournal, Writer)> {
        let Self { disk, dir, options, recovered, lock } = self;
        let layout = Arc::new(RwLock::new(recovered.layout));
        let queue = Arc::new(Queue::default());
        let reserve = options.reserve.clone();
        let writer = Writer::new(WriterParts {
            disk,
            dir,
            options,
            log: recovered.log,
            next: recovered.next,
            declared: recovered.declared,
            recent: recovered.recent,
            layout: Arc::clone(&layout),
            queue: Arc::clone(&queue),
            spares,
        })?;
        let seed = frame::seed(recovered.log);
        let remover = Some(remover);
        let threads = Vec::new();
        let known = Known::default();
        Ok((
            FileJournal {
                layout,
                queue,
                seed,
                remover,
                reserve,
                threads,
                on_demand: None,
                known,
                _lock: lock,
            },
            writer,
        ))
    }
}

impl fmt::Debug for FileJournal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let layout = self.layout.read();
        f.debug_struct("FileJournal")
            .field("first", &layout.first())
            .field("tail", &layout.tail)
            .finish_non_exhaustive()
    }
}

impl FileJournal {
    /// Opens the log in `dir`, or creates one.
    ///
    /// # Errors
    /// [`JournalError::Occupied`] if another process holds the lock;
    /// [`JournalError::Damaged`] for any corruption other than a torn tail.
    pub fn open(dir: &Path, options: FileOptions) -> Result<(Self, Opening), JournalError> {
        Self::open_on(Arc::new(RealDisk), dir, options)
    }

    /// Like [`open`](Self::open), on the given disk.
    ///
    /// # Errors
    /// See [`open`](Self::open).
    pub fn open_on(
        disk: Arc<dyn Disk>,
        dir: &Path,
        options: FileOptions,
    ) -> Result<(Self, Opening), JournalError> {
        let (recovered, opening) = Self::recover(disk, dir, options)?;
        let journal = match recovered.options.footprint {
            Footprint::Full => recovered.start(),
            Footprint::Small => recovered.start_on_demand(),
        };
        Ok((journal.map_err(|error| unavailable(dir, &error))?, opening))
    }

    fn push(&self, request: Request) -> Result<(), PushError> {
        self.queue.push(request)?;
        if let Some(workers) = &self.on_demand {
            workers.writer.wake();
        }
        Ok(())
    }

    /// Locks and recovers the log without starting a writer.
    fn recover(
        disk: Arc<dyn Disk>,
        dir: &Path,
        mut options: FileOptions,
    ) -> Result<(OpenedLog, Opening), JournalError> {
        if options.segment_bytes < MIN_SEGMENT {
            let message = format!("the segment size must be at least {MIN_SEGMENT} bytes");
            return Err(JournalError::Unavailable(message));
        }
        options.segment_bytes = options.segment_bytes.next_multiple_of(HEADER);

        let failed = |error| unavailable(dir, &error);
        disk.create_dir(dir).map_err(failed)?;
        let lock = lock(&*disk, dir)?;

        // Recovery would remove a spare that was left behind, and on a full disk its space would
        // then be gone.
        options.reserve.recycle(&dir.join(spare::SPARE));

        let recovered = recovery::recover(&disk, dir)?;
        let created = recovered.is_none();
        let first_size = options.footprint.segment_bytes(0, options.segment_bytes);
        let recovered =
            recovered.map_or_else(|| create_log(&*disk, dir, options.first, first_size), Ok)?;

        let opening = Opening {
            log: recovered.log,
            created,
            first: recovered.layout.first(),
            tail: recovered.layout.tail,
            sealed: recovered.layout.sealed.clone(),
            segments: recovered.layout.segments.len(),
            cut: recovered.cut.clone(),
        };
        Ok((OpenedLog { disk, dir: dir.to_path_buf(), options, recovered, lock }, opening))
    }
}

impl Drop for FileJournal {
    fn drop(&mut self) {
        // Each thread ends when its channel is closed; the writer finishes its queue first. The
        // directory's lock is released only after that, with the fields.
        self.queue.close();
        self.remover = None;
        for thread in self.threads.drain(..) {
            // The panic hook has already reported a panic of the thread.
            drop(thread.join());
        }
        if let Some(Workers { writer, segments }) = &self.on_demand {
            // The writer confirms its last batch when it finds the queue closed.
            writer.wake();
            writer.finish();
            segments.finish();
        }
    }
}

impl Journal for FileJournal {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        if let Err(reason) = self.known.check() {
            return ready(Append::Unknown(reason)).boxed();
        }
        let (reply, result) = oneshot::channel();
        match self.push(Request::Append(AppendRequest { slot, nonce, body, reply })) {
            Ok(()) => {}
            Err(PushError::Full) => return ready(Append::Refused(queue_full())).boxed(),
            Err(PushError::Closed) => return ready(Append::Unknown(stopped())).boxed(),
        }
        result.map(|result| result.unwrap_or_else(|_| Append::Unknown(stopped()))).boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        async move {
            self.known.check()?;
            layout::read(&self.layout, self.seed, from, limit)
        }
        .boxed()
    }

    /// Checks the entry immediately. No other process writes the files, so one check is enough.
    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.known.note(slot, nonce);
        let newest = self.known.last();
        let (first, tail) = {
            let layout = self.layout.read();
            (layout.first(), layout.tail)
        };

        // A later read reports the error.
        let Ok(records) = layout::read(&self.layout, self.seed, newest.slot, 1) else { return };
        let stored = records.first().map(|record| record.nonce);
        if let Err(reason) = self.known.compare(newest, Observed { first, tail, nonce: stored }) {
            self.known.conclude(&reason);
        }
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        async move {
            self.known.check()?;
            let layout = self.layout.read();
            match &layout.failure {
                None => Ok(layout.tail),
                Some(reason) => Err(JournalError::Failed(reason.clone())),
            }
        }
        .boxed()
    }

    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        async move {
            // Readers lose sight of the segments before the files are removed, so that a reader who
            // fails on one can tell that it was trimmed.
            let paths = {
                let mut layout = self.layout.write();
                let paths = layout.trim(before);
                self.reserve.note_segments(&layout);
                paths
            };
            match &self.remover {
                Some(remover) if !paths.is_empty() => remover.remove(paths).await,
                _ => Ok(()),
            }
        }
        .boxed()
    }

    fn start_segment(&self) {
        self.queue.roll_requested.store(true, Ordering::Relaxed);
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        let (reply, result) = oneshot::channel();
        match self.push(Request::Seal(successor, reply)) {
            Ok(()) => {}
            Err(PushError::Full) => return ready(Err(queue_full())).boxed(),
            Err(PushError::Closed) => return ready(Err(stopped())).boxed(),
        }
        result.map(|result| result.unwrap_or_else(|_| Err(stopped()))).boxed()
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        async move { Ok(self.layout.read().sealed.clone()) }.boxed()
    }
}

fn stopped() -> JournalError {
    JournalError::Unavailable("the journal has stopped".into())
}

fn queue_full() -> JournalError {
    JournalError::Unavailable("too many requests are in flight".into())
}

fn unavailable(dir: &Path, error: &std::io::Error) -> JournalError {
    JournalError::Unavailable(format!("opening {}: {error}", dir.display()))
}

fn lock(disk: &dyn Disk, dir: &Path) -> Result<Box<dyn Send + Sync>, JournalError> {
    let path = dir.join(stored::JOURNAL_LOCK);
    match disk.lock(&path).map_err(|error| unavailable(&path, &error))? {
        Lock::Ours(guard) => Ok(guard),
        Lock::Theirs(holder) => Err(JournalError::Occupied(format!(
            "{} is in use by {holder}. Stop that process first, or choose another --data-dir",
            dir.display()
        ))),
    }
}

/// Creates a log with one empty segment.
fn create_log(
    disk: &dyn Disk,
    dir: &Path,
    first: Slot,
    size: u64,
) -> Result<Recovered, JournalError> {
    let random = || u128::from(RandomState::new().hash_one(std::process::id()));
    let header = Header { log: random() << 64 | random(), first, size };
    let spare = spare::prepare(disk, dir, size, FillMode::Foreground)?;
    let segment = spare::activate(disk, dir, spare, &header).map_err(|error| match error {
        ActivateSegmentError::Refused(error) => error,
        ActivateSegmentError::Unknown(message) => JournalError::Unavailable(message),
    })?;
    let segments = VecDeque::from([segment]);
    Ok(Recovered {
        log: header.log,
        layout: Layout { segments, tail: first, sealed: None, failure: None },
        next: first,
        declared: Slot(first.0 - 1),
        recent: recent::RecentNonces::default(),
        cut: None,
    })
}
