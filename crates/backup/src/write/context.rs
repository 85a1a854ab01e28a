//! The settings and handles that the archiver's tasks share, and what counts as archived.
//!
//! A successful upload alone proves little. The URL may be a mount point whose volume is not there,
//! or has been swapped, and the journal would then be trimmed behind objects that no restore will
//! find. So every object goes through [`Context::upload`], which looks for the timeline's
//! [`Origin`] note before and after writing.

use std::sync::Arc;
use std::time::Duration;

use basics::Retention;
use compression::Compression;
use encryption::WriteKey;
use engine::{Clock, Engine, SystemClock};
use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{JournalError, Slot};
use parking_lot::Mutex;
use state::{Entry, Epoch, Level, Revision, Timestamp};
use tokio::sync::watch;
use tokio::time::Instant;

use super::binding::Binding;
use super::hold::HeldJournal;
use super::jobs::Jobs;
use super::lineage::{self, Lineage};
use super::running_time::RunningTime;
use super::stats::Stats;
use super::turns::Turns;
use crate::catalog::Catalog;
use crate::envelope::Version;
use crate::error::Error;
use crate::name::{Content, KeyId, Link, Name, Point, TimelineId};
use crate::note::{Note, Origin};
use crate::store::Wanted;

/// The shortest time between two warnings about failures.
const WARN_INTERVAL: Duration = Duration::from_secs(30);

/// The archiver's settings.
#[derive(Clone)]
pub struct Options {
    /// How much history the archive keeps.
    pub retention: Retention,
    /// The cluster id in responses, which a restore keeps.
    pub cluster_id: u64,
    /// The highest level of the member. A single server writes what that level can read.
    pub level: Level,
    /// How objects are written, once the level allows it.
    pub compression: Compression,
    /// The pause between two proofs that the archive can be restored; `None` if there are none.
    pub proof_interval: Option<Duration>,
    /// The pause between two looks for entries and challenges, and the unit of other pauses.
    pub interval: Duration,
    /// The pause between two segments, if it is longer than `interval`.
    pub lag: Duration,
    /// The size at which a segment or a part of a checkpoint is closed, before compression.
    pub object_bytes: usize,
    /// So many small segments are merged into one, which keeps listings and restores short.
    pub merge_segments: usize,
    /// A checkpoint is due when the segments after the last one have one and a half times its size,
    /// and at least this many bytes.
    pub checkpoint_after: u64,
    /// The clock that the engine uses.
    pub clock: Arc<dyn Clock>,
    /// The time by which the archive's objects age.
    pub running_time: RunningTime,
    /// The turns at uploading a checkpoint of several parts.
    pub large_uploads: Turns,
    /// The turns at making a proof.
    pub proofs: Turns,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            retention: Retention::default(),
            cluster_id: 0,
            level: Level::NEWEST,
            compression: Compression::default(),
            proof_interval: None,
            interval: Duration::from_secs(1),
            lag: Duration::ZERO,
            object_bytes: 6 << 20,
            merge_segments: 300,
            checkpoint_after: 4 << 20,
            clock: Arc::new(SystemClock::new()),
            running_time: RunningTime::default(),
            large_uploads: Turns::default(),
            proofs: Turns::default(),
        }
    }
}

/// What the leader knows of the timeline that it extends.
#[derive(Default)]
struct Standing {
    /// The note by which the archive is recognised; `None` while no timeline is open.
    origin: Option<Origin>,
    /// The point from which copying continues.
    head: Point,
    /// An object that the head depends on is lost or damaged. The figures stay at the last point
    /// that can be restored until the next checkpoint. Copying and trims go on.
    is_broken: bool,
    /// The monotonic time before which this member has nothing left to copy.
    /// It is `None` while the copier rests, because that time then goes on.
    complete_at: Option<Duration>,
    /// The age that the oldest write without a backup had at `complete_at`. This member may have
    /// found it so, from an earlier leader or behind a damaged object.
    earlier_lag: Duration,
    /// The time of the timeline's oldest checkpoint when it was opened.
    start_time: Timestamp,
    /// The first challenge that this member has not answered.
    next_challenge: u64,
    /// Counts the requests to list and check the archive at once.
    inspections: u64,
    /// The store has lost a history that reached this revision.
    floor: Revision,
    /// The bytes of entries that this member has copied since its last checkpoint, before
    /// compression.
    copied: u64,
}

impl Standing {
    fn set_complete(&mut self, at: Option<Duration>) {
        self.complete_at = at;
        self.earlier_lag = Duration::ZERO;
    }

    /// The age of the oldest write without a backup at the monotonic time `now`, if there is one.
    fn lag(&mut self, now: Duration) -> Duration {
        // A copier that is blocked cannot note the end of its rest, so the first caller does.
        self.earlier_lag + now.saturating_sub(*self.complete_at.get_or_insert(now))
    }
}

/// The archiver's handles. Owned by the archiver and borrowed by its tasks.
pub(super) struct Context {
    pub(super) engine: Engine,
    pub(super) journal: Arc<HeldJournal>,
    pub(super) binding: Binding,
    pub(super) options: Options,
    pub(super) stats: Mutex<Stats>,
    pub(super) jobs: Jobs,
    /// The segments that a merged one has replaced, until maintenance deletes them.
    pub(super) replaced: Mutex<Vec<Name>>,
    /// Locked before `stats`.
    standing: Mutex<Standing>,
    /// Sent when the standing has changed, to end the rest of the other tasks.
    changed: watch::Sender<()>,
    last_warning: Mutex<Option<Instant>>,
}

impl Context {
    pub(super) fn new(
        engine: Engine,
        journal: Arc<HeldJournal>,
        binding: Binding,
        options: Options,
    ) -> Self {
        let complete_at = Some(options.clock.monotonic());
        let standing = Standing { complete_at, ..Standing::default() };
        Self {
            engine,
            journal,
            binding,
            options,
            stats: Mutex::default(),
            jobs: Jobs::default(),
            replaced: Mutex::default(),
            standing: Mutex::new(standing),
            changed: watch::Sender::new(()),
            last_warning: Mutex::default(),
        }
    }

    pub(super) fn now(&self) -> Timestamp {
        self.options.clock.wall()
    }

    /// The newest version of objects that all members can read, and so continue.
    pub(super) fn version(&self) -> Version {
        let cluster = self.engine.status().cluster;
        let level = if cluster.members().is_empty() { self.options.level } else { cluster.level() };
        if level < Level::COMPRESSION {
            Version::First
        } else {
            Version::Second(self.options.compression)
        }
    }

    /// The current epoch, if this member leads in it.
    pub(super) fn leading_epoch(&self) -> Option<Epoch> {
        let status = self.engine.status();
        (status.leader == status.member && status.stop_reason.is_none()).then_some(status.epoch)
    }

    /// A wait until the engine wakes or the standing changes; `None` if the engine is at work, the
    /// caller `has_work`, or the store is no account. The wait does not keep the context alive.
    pub(super) fn rest(&self, has_work: impl FnOnce() -> bool) -> Option<BoxFuture<'static, ()>> {
        self.binding.service.as_ref()?;

        // Subscribing comes first, so that no work is missed that arrives after the question.
        let mut resting = self.engine.resting();
        let mut changed = self.changed.subscribe();
        if !*resting.borrow_and_update() || has_work() {
            return None;
        }

        let woken = async move {
            tokio::select! {
                _ = resting.changed() => {}
                _ = changed.changed() => {}
            }
        };
        Some(woken.boxed())
    }

    /// Lists the archive in order to write to it, and takes it if it is empty.
    pub(super) async fn list(&self) -> Result<Catalog, Error> {
        let Binding { owner, store, .. } = &self.binding;
        owner.claim(store).await?;
        owner.list_in(store).await
    }

    pub(super) fn set_floor(&self, lost: Revision) {
        self.standing.lock().floor = lost;
    }

    /// True until the store has jumped above the history that it has lost. Once it had written to
    /// the archive, nothing would show a later start that it must.
    pub(super) fn has_to_jump(&self) -> bool {
        let floor = self.standing.lock().floor;
        floor > Revision::default() && self.engine.view().compact_revision() <= floor
    }

    /// The first challenge that this member has not answered.
    pub(super) fn next_challenge(&self) -> u64 {
        self.standing.lock().next_challenge
    }

    /// Changes with each [`Context::inspect`].
    pub(super) fn inspections(&self) -> u64 {
        self.standing.lock().inspections
    }

    /// Ends the pause of the maintenance.
    pub(super) fn inspect(&self) {
        self.standing.lock().inspections += 1;
        self.changed.send_replace(());
    }

    pub(super) fn skip_challenges_before(&self, number: u64) {
        let mut standing = self.standing.lock();
        standing.next_challenge = standing.next_challenge.max(number);
    }

    /// The last entry that was copied.
    pub(super) fn head(&self) -> Point {
        self.standing.lock().head
    }

    /// Records that everything up to `head` was copied to the archive, which lets the journal be
    /// trimmed up to there, even while the archive is broken.
    pub(super) fn set_head(&self, head: Point) {
        self.journal.release(head.link.slot);

        let mut standing = self.standing.lock();
        standing.head = head;
        if !standing.is_broken {
            self.stats.lock().archived = head;
        }
        self.changed.send_replace(());
    }

    /// Records that this member had nothing left to copy at the monotonic time `at`.
    pub(super) fn set_complete(&self, at: Duration) {
        self.standing.lock().set_complete(Some(at));
    }

    /// Records that this member has nothing to copy until its engine wakes.
    pub(super) fn set_complete_until_woken(&self) {
        self.standing.lock().set_complete(None);
    }

    /// Makes the lag at least the time since `written`, because a restore lacks a write of then.
    fn note_lacking(&self, standing: &mut Standing, written: Timestamp) {
        let age = Duration::from_millis(self.now().0.saturating_sub(written.0));
        let now = self.options.clock.monotonic();
        standing.earlier_lag = standing.lag(now).max(age);
        standing.complete_at = Some(now);
    }

    /// Dates the lag by the first entry that the store's timeline lacks, or else by the oldest that
    /// the journal has. A restart or a change of the leader would otherwise make it begin anew.
    pub(super) async fn date_lag(&self, catalog: &Catalog, lineage: &Lineage) {
        let own = lineage.own.and_then(|own| catalog.timeline(own));
        let lacking = own.map(|own| own.end().link.slot).unwrap_or_default().next();
        if self.leading_epoch().is_none() || lacking.0 > self.engine.status().applied.0 {
            return;
        }

        let record = match lineage::record_at(&*self.journal, lacking).await {
            Err(JournalError::Trimmed { first }) => lineage::record_at(&*self.journal, first).await,
            found => found,
        };
        // The copier reports an entry that cannot be read.
        if let Some(entry) = record.ok().and_then(|record| Entry::decode(&record.body).ok()) {
            self.note_lacking(&mut self.standing.lock(), entry.clock);
        }
    }

    /// The age of the oldest write that a restore would lack, as far as this member knows.
    pub(super) fn lag(&self) -> Duration {
        let status = self.engine.status();
        let archived = self.stats.lock().archived.link.slot;
        if status.leader != status.member || status.applied.0 <= archived.0 {
            return Duration::ZERO;
        }
        self.standing.lock().lag(self.options.clock.monotonic())
    }

    /// True while a timeline is being extended.
    pub(super) fn is_open(&self) -> bool {
        self.standing.lock().origin.is_some()
    }

    /// True while the head cannot be restored for want of a new checkpoint.
    pub(super) fn is_broken(&self) -> bool {
        self.standing.lock().is_broken
    }

    /// Records that nothing after `restorable` can be restored.
    pub(super) fn set_broken(&self, restorable: Point) {
        let mut standing = self.standing.lock();
        standing.is_broken = true;
        let since = restorable.time.max(standing.start_time);
        self.note_lacking(&mut standing, since);
        self.stats.lock().archived = restorable;
        self.changed.send_replace(());
    }

    /// Records that the newest checkpoint cannot be restored.
    pub(super) fn set_lost(&self, error: &Error) {
        tracing::warn!(
            %error,
            "the newest checkpoint in the archive is unusable; writing a new one"
        );
        self.set_broken(Point::default());
    }

    /// Records a new checkpoint, after which the head depends on nothing that is known to be lost.
    pub(super) fn note_checkpoint(&self) {
        let mut standing = self.standing.lock();
        standing.is_broken = false;
        standing.copied = 0;
    }

    /// Counts the bytes of a segment, before compression.
    pub(super) fn note_copied(&self, bytes: u64) {
        self.standing.lock().copied += bytes;
    }

    /// The part of a restore's replay that this member knows the real size of.
    pub(super) fn copied_since_checkpoint(&self) -> u64 {
        self.standing.lock().copied
    }

    /// Begins to write to `timeline`, whose history has the entry `known`. Notes its writer and its
    /// origin unless `catalog` has them.
    pub(super) async fn open(
        &self,
        catalog: &Catalog,
        timeline: TimelineId,
        known: Link,
    ) -> Result<(), Error> {
        let status = self.engine.status();
        let last = catalog.origin(timeline);
        // The last one may be from a deleted timeline with the same number and higher slots.
        let slot = Slot(status.applied.0).max(last.map_or(Slot(0), |last| last.since.slot.next()));
        let own = Origin {
            timeline,
            since: Link { slot, ..known },
            cluster_id: self.options.cluster_id,
            member_id: status.member.0,
            retention: self.options.retention,
        };

        let is_current =
            |noted: &Origin| noted.cluster_id == own.cluster_id && noted.retention == own.retention;

        if let Some(writer) = self.binding.store.writer()
            && catalog.succession().writer(timeline).is_none()
        {
            self.binding.store.write_note(Note::Writer(timeline, writer)).await?;
        }
        let noted = last.filter(is_current);
        if noted.is_none() {
            self.binding.store.write_note(Note::Origin(own)).await?;
        }

        let mut standing = self.standing.lock();
        standing.origin = Some(noted.unwrap_or(own));
        standing.start_time = catalog.timeline(timeline).map_or(self.now(), |it| it.start().time);
        standing.next_challenge = catalog.next_challenge();
        self.stats.lock().proof = catalog.proof(self.now());
        Ok(())
    }

    /// Has [`Context::confirm`] go by an origin that the archive has already, in order to delete
    /// where [`Context::open`] cannot write.
    pub(super) fn recognise_by(&self, origin: Origin) {
        self.standing.lock().origin = Some(origin);
    }

    /// Ends the writing to the open timeline.
    pub(super) fn close(&self) {
        self.standing.lock().origin = None;
        self.changed.send_replace(());
    }

    /// Checks that the URL still leads to the archive in which the timeline was opened. A volume
    /// can be mounted, unmounted or replaced at any time. If it was, the timeline is closed and
    /// nothing counts as archived.
    pub(super) async fn confirm(&self) -> Result<(), Error> {
        match self.binding.owner.is_in(&self.binding.store).await {
            Ok(true) => self.confirm_timeline().await,
            Ok(false) => Err(self.lose(Error::Replaced)),
            Err(Error::Foreign) => Err(self.lose(Error::Foreign)),
            Err(error) => Err(error),
        }
    }

    /// The owner is not enough. A restored cluster that starts before its volume is mounted makes a
    /// second archive with the same owner, in which the same timeline number means another history.
    async fn confirm_timeline(&self) -> Result<(), Error> {
        let origin = self.standing.lock().origin.ok_or(Error::Replaced)?;
        if self.binding.store.has_note(Note::Origin(origin)).await? {
            return Ok(());
        }
        Err(self.lose(Error::Replaced))
    }

    /// Closes the timeline and withdraws the figures. Returns `why`.
    fn lose(&self, why: Error) -> Error {
        self.close();
        self.stats.lock().archived = Point::default();
        why
    }

    /// Writes an object of the open timeline. It counts only if the archive is the right one before
    /// and after.
    pub(super) async fn upload(
        &self,
        end: Point,
        content: Content,
        version: Version,
        key: &WriteKey,
        payload: &[u8],
    ) -> Result<Wanted, Error> {
        let name = Name { end, content, key: KeyId::of(key) };
        self.confirm().await?;
        let bytes = self.binding.store.write(name, version, key, payload).await?;

        // If the check merely got no answer, the object stays, and the caller's next attempt finds
        // it there.
        if let Err(error) = self.confirm_timeline().await {
            if !self.is_open() {
                // The object may have landed among another history, whose restores it would spoil.
                drop(self.binding.store.delete_all(vec![name]).await);
            }
            return Err(error);
        }
        self.stats.lock().uploaded_bytes += bytes;
        self.journal.set_last_error(None);
        Ok(Wanted { name, bytes })
    }

    /// Counts and logs a failure to store something.
    pub(super) fn report(&self, operation: &str, error: &Error) {
        self.stats.lock().failures += 1;
        self.journal.set_last_error(Some(error.to_string()));
        let mut last = self.last_warning.lock();
        // The reason why a timeline was closed must not hide the remedy, which the attempt to open
        // it again has.
        if *error == Error::Replaced {
            *last = None;
            tracing::warn!(%error, "opening the archive again");
        } else if last.is_none_or(|last| last.elapsed() >= WARN_INTERVAL) {
            *last = Some(Instant::now());
            tracing::warn!(
                operation,
                %error,
                "archiving failed; the journal keeps all entries until they are copied"
            );
        }
    }
}
