//! Checkpoints: the state at a slot, written while the member serves.
//!
//! A member recovers from its newest checkpoint and the entries after it. A checkpoint therefore
//! lets three things go: the entries up to its slot, older checkpoints, and the value files that
//! only those name. One job at a time does that, outside the commit loop, in this order:
//!
//! 1. It writes a temporary file and syncs it, so that a file with a checkpoint's name is whole.
//!    With a shared journal, it records the checkpoint's last entry first (`applied`).
//! 2. It renames the file and syncs the folder, so that a power loss cannot take the name back.
//! 3. It removes the older checkpoints, and the value files that the new one does not name.
//! 4. It trims the journal.
//!
//! A crash before the end of step 2 leaves the previous checkpoint with all that it needs. A crash
//! after it leaves at most some files and entries too many. If step 3 or 4 came any earlier, a
//! crash could leave acknowledged writes in neither a checkpoint nor the journal.
//!
//! There is one exception. If the disk is too full for step 1, and the shared checkpoints and the
//! journal hold the whole state, the job removes the previous checkpoint and the replaced value
//! files to make room. A member that restarts before its next checkpoint then fetches a shared one.
//!
//! In a cluster, the journal belongs to all members, so one member's file justifies no trim. There
//! the leader first uploads the state, and trims behind that (`shared`). A member that needs it
//! downloads it (`fetching`).
//!
//! A *full* checkpoint holds every value. An *incremental* one names value files in place of the
//! values that are in them, and so is of use only together with those files. A store without value
//! files gets full checkpoints, others incremental ones. `schedule` decides which of those are
//! shared. They then go to the backend in a third form, as *packed* checkpoints: `publishing`
//! makes those for the backend and the archive, and `collecting` finds the packs that may go in
//! both. `packing` and `unpacking` move the backend's.
//!
//! This file decides when a checkpoint is due, and `job` carries it out. `file` and `parallel`
//! write the format, `reader` loads it and `parity` mends it. `base`, `repaired` and `salvaged`
//! handle the checkpoints that replace a history instead of continuing it.

mod applied;
pub mod base;
mod collecting;
mod error;
mod fetching;
mod file;
mod incoming;
mod job;
mod keys;
mod packing;
mod packs;
mod parallel;
mod parity;
pub mod preserved;
mod publishing;
mod reader;
pub mod repaired;
pub mod salvaged;
mod schedule;
mod shared;
mod unpacking;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

pub use applied::read as read_applied;
pub use collecting::{Collector, Manifests};
use compression::Compression;
use encryption::Encryption;
pub use error::SaveError;
pub use fetching::{can_rebuild, discard_local, fetch, fetch_at, reject_fetched};
pub use file::{
    PRESERVED, REVISION_TIMES, SPARE, list, newest, recycle_unfinished, remove_before, slot_of,
};
pub use job::Written;
use journal::file::ActiveSegment;
use journal::remote::EntryId;
use journal::{Journal, Objects};
pub use keys::CheckpointKeys;
pub use parallel::Saved;
pub use parallel::{ParallelWriter, write_at_once};
pub use parity::protect;
pub use publishing::{PackStore, Publication, Publisher};
pub use reader::{Loaded, Repair, load, read, unforeseeable_hash, verified};
pub use shared::{
    check_none_beyond_end, has_used_base, remove_beyond_end, replace, slots as shared_slots,
    unreachable, upload,
};
use state::{IncrementalCheckpoint, Level, Revision, State};
use tokio::sync::oneshot;

use self::applied::AppliedFile;
use self::file::Room;
use self::job::{Job, Pinned, Scope};
use self::packing::Packing;
use self::schedule::{EntryLimit, Schedule, Sharing};
use crate::disk_path::DiskPath;
use crate::duty::Duty;
use crate::options::Options;
use crate::space::Keeper;
use crate::space::plan::{self, Trade};
use crate::spawner::Spawner;
use crate::values::Mover;

/// The pause after a failed checkpoint.
const RETRY: Duration = Duration::from_secs(30);
/// The same while space or descriptors are short, because only a checkpoint frees space.
const RETRY_IN_SHORTAGE: Duration = Duration::from_secs(2);

/// What has made a checkpoint due.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Occasion {
    /// The size of the journal or of files, or a key rotation.
    Bytes,
    /// Only the number of entries.
    Entries,
}

/// Decides when a checkpoint is due and runs the job. The commit loop owns it.
pub struct Checkpointer {
    /// `None` for a member without a data directory, which writes no checkpoints.
    folder: Option<DiskPath>,
    journal: Arc<dyn Journal>,
    /// The storage of shared checkpoints; `None` for a single member.
    objects: Option<Arc<dyn Objects>>,
    spawner: Arc<dyn Spawner>,
    encryption: Encryption,
    compression: Compression,
    publisher: Publisher,
    memory_limit: Option<u64>,
    /// The minimum of journal bytes between two checkpoints.
    after: u64,
    entry_limit: Option<EntryLimit>,
    /// Journal bytes since the newest checkpoint, or the one under way.
    since_last: u64,
    /// The value of `since_last` when the running job began.
    before_job: u64,
    job: Option<oneshot::Receiver<Result<Written, SaveError>>>,
    /// The number of replaced value files that the job removes.
    pub removes: usize,
    /// Set at shutdown, to end the job's upload.
    stopping: Arc<AtomicBool>,
    schedule: Schedule,
    /// The size of the state that the running job has pinned.
    pinned_bytes: u64,
    /// The newest durable checkpoint.
    last: Written,
    /// Maintains the disk space for the next checkpoint.
    keeper: Keeper,
    /// The disk has been full since [`Checkpointer::relieves_disk`] last decided.
    was_full: bool,
    /// The disk was full when the last job began.
    began_full: bool,
    /// When the last job was found to have failed.
    failed_at: Option<Duration>,
    /// A job has failed, and `failed_at` is still to be set by the next call that knows the time.
    failed: bool,
    /// Present for a shared journal, whose database can lose entries.
    applied: Option<Arc<AppliedFile>>,
    /// When the next write to `applied` may begin.
    keep_at: Duration,
    keep_every: Duration,
}

impl Checkpointer {
    /// `last` is the newest durable checkpoint, and `since_last` the journal bytes after it.
    pub fn new(
        folder: Option<DiskPath>,
        journal: Arc<dyn Journal>,
        objects: Option<Arc<dyn Objects>>,
        spawner: Arc<dyn Spawner>,
        options: &Options,
        last: Written,
        since_last: u64,
    ) -> Self {
        let is_shared = objects.is_some();
        let applied = if is_shared { folder.clone().map(AppliedFile::new) } else { None };
        let due_in = last.full_due_in.unwrap_or(last.bytes);
        let mut schedule = Schedule::new(options.checkpoint_after, due_in);
        schedule.appended(since_last);
        Self {
            applied: applied.map(Arc::new),
            keep_at: Duration::ZERO,
            keep_every: options.record_applied_every,
            folder,
            journal,
            objects,
            keeper: Keeper::new(options.reserve.clone(), Arc::clone(&spawner)),
            spawner,
            encryption: options.encryption.clone(),
            compression: options.compression,
            publisher: Publisher::default(),
            memory_limit: options.memory_limit,
            after: options.checkpoint_after,
            entry_limit: options.checkpoint_entries.map(EntryLimit),
            since_last,
            before_job: 0,
            job: None,
            removes: 0,
            stopping: Arc::default(),
            schedule,
            pinned_bytes: 0,
            last,
            was_full: false,
            began_full: false,
            failed_at: None,
            failed: false,
        }
    }

    /// Counts bytes that were appended to the journal.
    #[inline]
    pub fn appended(&mut self, bytes: u64) {
        self.since_last = self.since_last.saturating_add(bytes);
        self.schedule.appended(bytes);
    }

    /// Makes the next checkpoint due, and one that a leader shares, however little was appended.
    pub fn make_shared_due(&mut self) {
        self.appended(u64::MAX);
    }

    /// Records the last applied entry, at most once per interval.
    #[inline]
    pub fn follow(&mut self, last: EntryId, now: Duration) {
        let Some(applied) = self.applied_file().cloned() else { return };
        if now < self.keep_at || !applied.lacks(last) {
            return;
        }

        self.keep_at = now.saturating_add(self.keep_every);
        // The write syncs, which the commit loop must not wait for.
        if let Err(error) = self.spawner.run("applied", Box::new(move || applied.write(last))) {
            tracing::warn!(%error, "cannot start the thread that records the applied slot");
        }
    }

    /// When [`Checkpointer::consider`] or [`Checkpointer::follow`] must be called again, although
    /// `last` stays the last applied entry.
    pub fn next_duty(&self, last: EntryId, now: Duration) -> Duty {
        let awaits_retry = self.failed_at.is_some_and(|at| now < at.saturating_add(RETRY));
        let has_work = self.job.is_some() || self.failed || awaits_retry || self.was_full;
        let is_wanted = self.folder.is_some() && self.encryption.wants_checkpoint();
        let work = Duty::busy_if(has_work || is_wanted || self.keeper.is_busy());

        if self.applied_file().is_some_and(|applied| applied.lacks(last)) {
            return work.min(Duty::At(self.keep_at));
        }
        work
    }

    /// Records the last applied entry at shutdown.
    ///
    /// The accounts of a host share the threads of their commit loops. If this one waited for a
    /// disk that hangs, those that still serve would stand still too.
    pub async fn remember(&mut self, last: EntryId) {
        let Some(applied) = self.applied_file().cloned() else { return };
        let (done, written) = oneshot::channel::<()>();
        let in_thread = Arc::clone(&applied);
        let work = move || {
            in_thread.write(last);
            drop(done);
        };

        match self.spawner.run("applied", Box::new(work)) {
            Ok(()) => drop(written.await),
            Err(_) => applied.write(last),
        }
    }

    fn shared_objects(&self) -> Option<Arc<dyn Objects>> {
        journal::if_shared(self.objects.as_ref())
    }

    /// Only a shared journal can lose entries, so only its members record the last one.
    fn applied_file(&self) -> Option<&Arc<AppliedFile>> {
        self.shared_objects().and(self.applied.as_ref())
    }

    /// Notes that a member of a shared journal has reached a new timeline, so that its next start
    /// does not take its files for those of the history before a repair.
    pub fn enter_timeline(&self, first: Revision) {
        if let (Some(folder), Some(_)) = (&self.folder, self.shared_objects()) {
            repaired::enter(folder, first);
        }
    }

    /// Saves the state for `meridian repair` after the journal has lost entries. This member may
    /// now be the only place that has them. The copy goes to a subfolder, where recovery ignores
    /// it.
    pub fn preserve(&self, state: &State) {
        if let Some(folder) = &self.folder
            && let Err(error) = preserved::write(folder, state, &self.encryption)
        {
            tracing::error!(%error, "cannot keep this member's state");
        }
    }

    /// Starts a checkpoint if one is due. In a cluster, only the leader shares it and trims the
    /// journal. `entry` is the last one that `state` has applied.
    pub fn consider(
        &mut self,
        state: &State,
        entry: EntryId,
        mover: &Mover,
        now: Duration,
        is_leader: bool,
    ) {
        if self.folder.is_none() {
            return;
        }

        // The reserve follows the size of the store also while a job runs, because the disk can
        // fill at any time.
        let mut needs = plan::needs(
            plan::checkpoint_bytes(state.sizes(), mover.has_files()),
            mover.largest_file(),
        );
        needs.expected_checkpoint = self.expected_bytes(state, mover);
        self.was_full |= self.keeper.reserve().is_disk_full();
        self.keeper.consider(needs, now);

        // A checkpoint that has failed may need more deletes before it fits.
        let is_owed = !self.failed
            && self.failed_at.is_none()
            && self.segment_after_trim(state).is_some_and(|segment| segment.is_small);
        self.keeper.reserve().expect_checkpoint(self.job.is_some() || is_owed);
        if self.job.is_some() {
            return;
        }

        if std::mem::take(&mut self.failed) {
            self.failed_at = Some(now);
            // The shortage may have ended meanwhile, but the space that the job was to free is
            // still taken.
            self.was_full |= self.began_full;
        }

        // Waiting until the journal has grown by the size of the last checkpoint bounds both the
        // write amplification and the time to replay.
        let has_grown = self.since_last >= self.after.max(self.last.bytes);
        let due =
            (has_grown || self.encryption.wants_checkpoint()) && state.slot() > self.last.slot;

        let is_short = self.began_full || self.keeper.reserve().shortage().is_some();
        let pause = if is_short { RETRY_IN_SHORTAGE } else { RETRY };
        let may_retry = self.failed_at.is_none_or(|at| now >= at.saturating_add(pause));
        if !may_retry {
            return;
        }

        let Written { slot: last, bytes, .. } = self.last;
        if due || self.frees_space(state, mover) || self.relieves_disk(state, mover) {
            self.begin(state, entry, mover, is_leader, Occasion::Bytes);
        } else if self.entry_limit.is_some_and(|it| it.is_reached(last, bytes, state.slot())) {
            self.begin(state, entry, mover, is_leader, Occasion::Entries);
        }
    }

    /// About the size of a checkpoint that begins now.
    fn expected_bytes(&self, state: &State, mover: &Mover) -> u64 {
        let most = plan::checkpoint_bytes(state.sizes(), mover.has_files());
        let is_repeat =
            state.slot() == self.last.slot && self.last.full_due_in.is_some() == mover.has_files();
        if is_repeat { most.min(self.last.bytes) } else { most }
    }

    /// True if the disk is full and a checkpoint would free some of it.
    ///
    /// After a compaction the reserve shrinks, which can end the shortage before the deleted data
    /// has left the disk. So this decides once more after the end.
    fn relieves_disk(&mut self, state: &State, mover: &Mover) -> bool {
        // A compaction or a rewrite under way makes the checkpoint smaller, or lets it free more.
        if state.needs_maintenance() || mover.is_running() || !std::mem::take(&mut self.was_full) {
            return false;
        }
        let replaced = mover.replaced_bytes();
        if replaced == 0 && state.slot() == self.last.slot {
            return false;
        }

        let segment = self.segment_after_trim(state);
        let trade = Trade {
            next_checkpoint: self.expected_bytes(state, mover),
            last_checkpoint: self.last.bytes,
            replaced,
            journal: segment.map(|_| self.since_last),
            journal_is_small: segment.is_some_and(|segment| segment.is_small),
        };
        trade.pays()
    }

    /// The active segment of a file journal, if a checkpoint of `state` would free older ones.
    ///
    /// They go once a checkpoint covers all slots before the active one. The last checkpoint may
    /// have done that too early, while the journal had no room for a further segment. If it reaches
    /// into the active one, something else holds them, such as an archive.
    fn segment_after_trim(&self, state: &State) -> Option<ActiveSegment> {
        let first_slots = self.last.slot.next()..=state.slot().next();
        let segment = self.keeper.reserve().active_segment()?;
        let is_new = state.slot() > self.last.slot && first_slots.contains(&segment.first);
        (segment.has_older && is_new).then_some(segment)
    }

    /// True if a checkpoint is worth writing for the files that it makes unnecessary: replaced
    /// value files, or a checkpoint of the other kind.
    fn frees_space(&self, state: &State, mover: &Mover) -> bool {
        let replaced = mover.replaced_bytes();
        let is_converted =
            self.last.bytes > 0 && self.last.full_due_in.is_some() != mover.has_files();
        if replaced == 0 && !is_converted {
            return false;
        }

        let sizes = state.sizes();
        // A mover that fails may be waiting for just this space. One that runs is about to replace
        // more files, which the same checkpoint can then remove.
        let pays =
            is_converted || mover.is_failing() || replaced >= self.last.bytes.min(sizes.in_use);
        (pays && !mover.is_running()) || mover.waits_for_removal(sizes)
    }

    /// Pins the state and starts the job.
    ///
    /// The state and the lists of value files are all taken here, in one step of the commit loop,
    /// so they describe the same moment. A file that is replaced while the job runs is still named
    /// by this checkpoint, and has to stay until the next.
    fn begin(
        &mut self,
        state: &State,
        entry: EntryId,
        mover: &Mover,
        is_leader: bool,
        occasion: Occasion,
    ) {
        let Some(folder) = self.folder.clone() else { return };

        let pinned = if mover.has_files() {
            let full_due_in = self.schedule.due_in();
            let checkpoint = IncrementalCheckpoint::pin(state, full_due_in);
            Pinned::Incremental { checkpoint, full_due_in }
        } else {
            Pinned::Full(state.checkpoint())
        };

        // A key rotation waits for a shared checkpoint. Beginning the next one ends its request.
        self.pinned_bytes = state.sizes().in_use;
        let shares =
            |limit: EntryLimit| limit.shares(self.last.slot, self.pinned_bytes, state.slot());
        let is_needed = (!mover.has_files() && occasion == Occasion::Bytes)
            || self.entry_limit.is_some_and(shares)
            || self.encryption.wants_checkpoint();
        let sharing = self.schedule.begin(self.pinned_bytes, is_needed);

        // A sealer holds the write key, so a rotation counts that key as in use until the job has
        // stored what it encrypts.
        let sealer = self.encryption.seal_checkpoint(state.slot());
        let scope = match self.shared_objects() {
            None => Scope::Alone,
            Some(objects) if is_leader => self.leader_scope(objects, sharing, state),
            Some(objects) => {
                self.schedule.leave_to_leader();
                Scope::Local(objects)
            }
        };

        let journal = Arc::clone(&self.journal);
        let stopping = Arc::clone(&self.stopping);
        let job = Job {
            folder,
            applied: self.applied_file().map(|file| (Arc::clone(file), entry)),
            pinned,
            sealer,
            journal,
            scope,
            replaced: mover.replaced(),
            never_named: mover.never_named(),
            names: mover.to_name(),
            retired: self.keeper.retired().clone(),
            room: Room {
                reserve: self.keeper.reserve().clone(),
                bytes: self.expected_bytes(state, mover),
            },
            stopping,
        };

        let (done, result) = oneshot::channel();
        self.before_job = std::mem::take(&mut self.since_last);
        self.removes = job.replaced.len();
        self.began_full = self.keeper.reserve().is_disk_full();
        self.job = Some(result);

        // The trim of a file may start the journal's own threads, which must keep their priority.
        let is_on_file = matches!(job.scope, Scope::Alone);
        let run = if is_on_file { Spawner::run } else { Spawner::run_yielding };
        let work = move || drop(done.send(job.run()));
        // A failed spawn drops `done`, which fails the job.
        if let Err(error) = run(&*self.spawner, "checkpoint", Box::new(work)) {
            tracing::error!(%error, "cannot start the checkpoint thread");
        }
    }

    /// How the leader shares a checkpoint. A full one is worth its upload only when it is due.
    fn leader_scope(&self, objects: Arc<dyn Objects>, sharing: Sharing, state: &State) -> Scope {
        let slot = state.slot();
        let may_pack = state.cluster().level() >= Level::COMPRESSION;
        match sharing {
            Sharing::Worthwhile | Sharing::Due if may_pack => Scope::Packed(Box::new(Packing {
                slot,
                objects,
                publisher: self.publisher.clone(),
                pack_bytes: packing::pack_bytes(self.pinned_bytes, self.memory_limit),
                compression: self.compression,
                sealer: self.encryption.seal_checkpoint(slot),
                encryption: self.encryption.for_other_store(),
                stopping: Arc::clone(&self.stopping),
            })),
            Sharing::Due => Scope::Shared(objects, Box::new(self.encryption.seal_checkpoint(slot))),
            Sharing::NotYet | Sharing::Worthwhile => Scope::Local(objects),
        }
    }

    /// Waits for the running job. Never completes if there is none. The future may be dropped and
    /// made again, as `select!` does.
    pub async fn finished(&mut self) -> Result<Written, SaveError> {
        let Some(job) = &mut self.job else { return std::future::pending().await };
        let done = job.await.unwrap_or(Err(SaveError::Panicked));
        self.job = None;

        let began_with = std::mem::take(&mut self.before_job);
        match &done {
            Ok(written) => {
                assert!(written.slot >= self.last.slot, "checkpoints go forward");
                self.last = *written;
                self.failed_at = None;
                if written.is_shared {
                    self.schedule.shared(self.pinned_bytes);
                }
            }
            // These bytes still need a checkpoint.
            Err(_) => {
                self.since_last = self.since_last.saturating_add(began_with);
                self.schedule.failed();
                self.failed = true;
            }
        }
        done
    }

    /// Begins a last checkpoint that needs no backend, unless the newest one has all of `state`.
    /// [`Checkpointer::abandon`] waits for it.
    pub async fn begin_last(&mut self, state: &State, entry: EntryId, mover: &Mover) {
        self.stopping.store(true, Ordering::Relaxed);
        if self.job.is_some() {
            drop(self.finished().await);
        }
        if state.slot() > self.last.slot {
            self.begin(state, entry, mover, false, Occasion::Bytes);
        }
    }

    /// Waits for the running job, so that no thread writes to the folder after shutdown.
    pub async fn abandon(&mut self) {
        self.stopping.store(true, Ordering::Relaxed);
        if self.job.is_some()
            && let Err(error) = self.finished().await
        {
            tracing::warn!(%error, "checkpoint was not finished");
        }
        self.keeper.close().await;
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use futures::FutureExt;
    use journal::file::Reserve;
    use journal::{MemoryJournal, MemoryObjects, Slot};
    use parking_lot::Mutex;

    use super::*;

    /// Keeps its work until the test runs it.
    #[derive(Default)]
    struct Held(Mutex<Vec<Box<dyn FnOnce() + Send>>>);

    impl Spawner for Held {
        fn run(&self, _: &'static str, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
            self.0.lock().push(work);
            Ok(())
        }
    }

    #[test]
    fn a_stop_waits_for_its_last_record_without_blocking_its_thread() {
        let dir = tempfile::tempdir().unwrap();
        let folder = DiskPath::real(dir.path());
        let spawner = Arc::new(Held::default());
        let options = Options {
            checkpoint_after: 1,
            checkpoint_entries: None,
            record_applied_every: Duration::ZERO,
            level: Level::NEWEST,
            reserve: Reserve::default(),
            memory_limit: None,
            archive: None,
            compression: Compression::default(),
            encryption: Encryption::default(),
            may_rest: false,
        };
        let mut checkpointer = Checkpointer::new(
            Some(folder.clone()),
            Arc::new(MemoryJournal::default()),
            Some(Arc::new(MemoryObjects::default())),
            Arc::<Held>::clone(&spawner),
            &options,
            Written::default(),
            0,
        );

        let last = EntryId { slot: Slot(7), nonce: None };
        let mut remembered = Box::pin(checkpointer.remember(last));
        assert_eq!((&mut remembered).now_or_never(), None);
        assert_eq!(read_applied(&folder), None);

        spawner.0.lock().drain(..).for_each(|work| work());
        assert_eq!(remembered.now_or_never(), Some(()));
        assert_eq!(read_applied(&folder), Some(last));
    }
}
