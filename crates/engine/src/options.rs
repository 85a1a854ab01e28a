//! The limits and intervals of an engine.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use budget::MemoryBudget;
use compression::Compression;
use encryption::Encryption;
use futures::future::BoxFuture;
use journal::FailureSignal;
use journal::file::{Disk, RealDisk, Reserve};
use state::{Level, View};
use storage::values::ValueOptions;
use storage::{Archive, OpenError};
use tokio::sync::watch;

use crate::incarnation::Database;
use crate::level::Levels;
use crate::readers::Readers;
use crate::verdicts::Verdicts;

/// Limits and intervals. The defaults are etcd's where etcd has one.
#[derive(Clone, Debug)]
pub struct Options {
    /// Bytes in use at which writes are refused; `None` is no limit. This and `auto_compaction`
    /// are first values, which the engine can be told to change.
    pub quota: Option<u64>,
    /// Commands that may be in progress; the next one is refused.
    pub max_waiting: usize,
    /// Bytes of commands that may be in progress.
    pub max_waiting_bytes: usize,
    /// Bytes of commands in one batch (one command may be larger).
    pub max_batch_bytes: usize,
    /// A batch of this size is appended even while another is in flight.
    pub eager_bytes: usize,
    /// Appends in flight at a time.
    pub max_in_flight: usize,
    /// A request that has no outcome after this long fails with a time-out.
    pub request_timeout: Duration,
    /// The mode of automatic compaction.
    pub auto_compaction: AutoCompaction,
    /// Journal bytes after which a checkpoint is due. As many bytes as the last checkpoint has are
    /// waited for as well, so that writing checkpoints never costs more than writing the journal.
    pub checkpoint_after: u64,
    /// For a journal whose replay takes its time by the entry and not by the byte: the least number
    /// of entries that makes a checkpoint due, however small they are.
    pub checkpoint_entries: Option<u64>,
    /// The highest level that this member declares. A lower one than the newest holds the cluster
    /// back, so that it can return to programs of that level.
    pub level: Level,
    /// For a store that processes outside its list of members may have to take over: the level that
    /// all of them can apply. This member raises the cluster's level no further.
    pub level_limit: Option<watch::Receiver<Level>>,
    /// For a store whose owner has a list of its own: the names on it, or none while they are not
    /// known. A silent member of a lower level holds the cluster's back for as long as it is named.
    pub expected: Option<watch::Receiver<BTreeSet<String>>>,
    /// The disk of the checkpoints and value files. The default is the real one.
    pub disk: Arc<dyn Disk>,
    /// The disk space that is held back for deletes. The caller gives the same one to a file
    /// journal.
    pub reserve: Reserve,
    /// The placement of values.
    pub values: ValueOptions,
    /// For one of the many stores of a process: its part of the memory limit. The caller holds a
    /// seat in it while the engine runs.
    pub budget: Option<MemoryBudget>,
    /// For one of the many stores of a process: the memory that the responses of all share.
    pub shared_readers: Option<Readers>,
    /// The archive, from which damaged values are healed.
    pub archive: Option<Arc<dyn Archive>>,
    /// Decides whether the state that a start has recovered may be served.
    pub start_check: Option<Arc<dyn StartCheck>>,
    /// The database below a shared journal, if it tells its incarnation.
    pub database: Option<Arc<dyn Database>>,
    /// For a standalone member whose journal can move: the objects that it will have once that is
    /// [shared](journal::Objects::is_shared).
    pub later_objects: Option<Arc<dyn journal::Objects>>,
    /// How often a member of a shared journal records its last applied entry. A member that is
    /// killed cannot notice the loss of a later entry.
    pub record_applied_every: Duration,
    /// How often a leader looks for reports of damaged packs, and how long it waits for a shared
    /// checkpoint before it begins another. Each look lists the objects.
    pub look_for_reports_every: Duration,
    /// The limits of watches.
    pub watch: crate::watch::Options,
    /// How entries and checkpoints go to a shared journal, once the cluster's level allows it.
    pub compression: Compression,
    /// For how long writes to a shared journal gather; `None` leaves that to the backend.
    pub gather_writes: Option<Duration>,
    /// Encrypts checkpoints. The caller wraps the journal with the same value.
    pub encryption: Encryption,
    /// Stops the engine when any part of the store fails. The caller opens the journal with the
    /// same value, and makes a new one for each start.
    pub failure: FailureSignal,
    /// While this is true, a member that has nothing to do stops its timers and does not read its
    /// journal. It then notices neither an outage nor a successor by itself, so the
    /// sender must say false whenever either is possible. With `None` the member never rests.
    /// A follower rests even while this is false, because its leader watches for it.
    pub may_rest: Option<watch::Receiver<bool>>,
    /// Present on a host. Without them, only a member that is alone rests.
    pub verdicts: Option<watch::Receiver<Verdicts>>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            quota: Some(2 << 30),
            max_waiting: 10_000,
            max_waiting_bytes: 128 << 20,
            max_batch_bytes: 1 << 20,
            eager_bytes: 256 << 10,
            max_in_flight: 4,
            request_timeout: Duration::from_secs(7),
            auto_compaction: AutoCompaction::Off,
            checkpoint_after: 64 << 20,
            checkpoint_entries: None,
            level: Level::NEWEST,
            level_limit: None,
            expected: None,
            disk: Arc::new(RealDisk),
            reserve: Reserve::default(),
            values: ValueOptions::default(),
            budget: None,
            shared_readers: None,
            archive: None,
            start_check: None,
            database: None,
            later_objects: None,
            record_applied_every: Duration::from_secs(5),
            look_for_reports_every: Duration::from_secs(60),
            watch: crate::watch::Options::default(),
            compression: Compression::default(),
            gather_writes: None,
            encryption: Encryption::default(),
            failure: FailureSignal::default(),
            may_rest: None,
            verdicts: None,
        }
    }
}

impl Options {
    /// This member's levels at present.
    pub(crate) fn levels(&self) -> Levels {
        let limit = self.level_limit.as_ref().map_or(self.level, |limit| *limit.borrow());
        Levels { own: self.level, target: self.level.min(limit) }
    }

    /// The part that concerns the member's files.
    pub(crate) fn storage(&self) -> storage::Options {
        storage::Options {
            checkpoint_after: self.checkpoint_after,
            checkpoint_entries: self.checkpoint_entries,
            record_applied_every: self.record_applied_every,
            level: self.level,
            reserve: self.reserve.clone(),
            memory_limit: self.values.memory_limit,
            archive: self.archive.clone(),
            compression: self.compression,
            encryption: self.encryption.clone(),
            may_rest: self.may_rest.is_some(),
        }
    }
}

/// The owner's test of a recovered state against what the engine cannot see, such as the archive.
pub trait StartCheck: std::fmt::Debug + Send + Sync {
    /// An error ends the start, which has appended nothing by then.
    fn check<'a>(&'a self, recovered: &'a View) -> BoxFuture<'a, Result<(), OpenError>>;

    /// The same test for a leader that is about to begin a timeline because the database may have
    /// lost entries. True if the owner knows where they are, and the member then stops.
    fn finds_lost_entries<'a>(&'a self, present: &'a View) -> BoxFuture<'a, bool>;
}

/// The modes of `--auto-compaction-mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AutoCompaction {
    /// No automatic compaction.
    Off,
    /// Keep this much time.
    Periodic(Duration),
    /// Keep this many revisions.
    Revision(i64),
}
