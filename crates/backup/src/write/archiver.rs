//! Follows the member's role and, on the leader, finds the timeline to continue.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use boxed::boxed;
use engine::{Engine, StopReason};
use parking_lot::Mutex;
use state::{Epoch, Revision};
use tokio::time::sleep;

use super::applicant::Applicant;
use super::binding::Binding;
use super::checkpoint::{self, Pinned};
use super::clearance::Refusal;
use super::context::{Context, Options};
use super::copier::{Copier, Reached};
use super::expirer::Expirer;
use super::expiry::Ages;
use super::hold::HeldJournal;
use super::jobs::{Job, JobProgress};
use super::lineage::Lineage;
use super::maintenance::{self, Maintenance};
use super::prover::Prover;
use super::stats::Stats;
use crate::catalog::Catalog;
use crate::challenge;
use crate::error::Error;
use crate::name::{Point, TimelineId};
use crate::note::Ending;
use crate::store::Store;

/// The pause after which a follower tries again to be cleared, in copy intervals.
const FOLLOWER_RETRY_INTERVALS: u32 = 10;

/// Copies a member's journal to the archive while the member is the leader. It is outside the
/// commit path. Another member that copies too does no harm: it writes the same entries, in
/// overlapping segments.
pub struct Archiver {
    context: Arc<Context>,
    /// The state of a stopping leader, in case that the archive needs a checkpoint after the engine
    /// has stopped.
    last_state: Mutex<Option<Pinned>>,
    applicant: Applicant,
}

impl Archiver {
    /// `journal` must be the one that `engine` was opened with. Call it before the member serves.
    #[must_use]
    pub fn new(
        engine: Engine,
        journal: Arc<HeldJournal>,
        binding: Binding,
        options: Options,
    ) -> Self {
        let context = Arc::new(Context::new(engine, journal, binding, options));
        Self { applicant: Applicant::new(&context), context, last_state: Mutex::default() }
    }

    /// The reason for which the archiver has stopped the engine, if it has.
    #[must_use]
    pub fn refusal(&self) -> Option<Refusal> {
        self.context.binding.clearance.refusal()
    }

    /// The progress so far.
    #[must_use]
    pub fn stats(&self) -> Stats {
        *self.context.stats.lock()
    }

    /// The age of the oldest write that a restore would lack; zero on a follower. It is computed in
    /// the call, so it also grows while the archiver is blocked.
    #[must_use]
    pub fn lag(&self) -> Duration {
        self.context.lag()
    }

    /// The upload of a checkpoint, while one is under way.
    #[must_use]
    pub fn uploading(&self) -> Option<JobProgress> {
        self.context.jobs.progress(Job::Checkpoint)
    }

    /// The restore test, while one is under way.
    #[must_use]
    pub fn testing(&self) -> Option<JobProgress> {
        self.context.jobs.progress(Job::RestoreTest)
    }

    /// The last failure, unless something has been uploaded after it.
    #[must_use]
    pub fn last_error(&self) -> Option<String> {
        self.context.journal.last_error()
    }

    /// The newest revision of the member, which the archive should have.
    #[must_use]
    pub fn applied_revision(&self) -> Revision {
        self.context.engine.status().revision
    }

    /// The settings.
    #[must_use]
    pub fn options(&self) -> &Options {
        &self.context.options
    }

    /// The archive, for reading.
    #[must_use]
    pub fn store(&self) -> &Store {
        &self.context.binding.store
    }

    /// Lists the archive.
    ///
    /// # Errors
    /// If the archive cannot be reached or belongs to another cluster.
    pub async fn catalog(&self) -> Result<Catalog, Error> {
        self.context.binding.catalog().await
    }

    /// Notes that the archive has turned out not to restore the present state. A leader then writes
    /// a new checkpoint. Returns false on any other member.
    #[must_use]
    pub fn replace_backup(&self, error: &Error) -> bool {
        let is_leader = self.context.leading_epoch().is_some();
        if is_leader {
            self.context.set_lost(error);
        }
        is_leader
    }

    /// Has a leader list and check the archive now, because somebody else has found work there.
    pub fn inspect(&self) {
        self.context.inspect();
    }

    /// The task that tests the archive, unless there is no [`Options::proof_interval`]. Its
    /// temporary files go to `scratch`.
    #[must_use]
    pub fn prover(&self, scratch: PathBuf) -> Option<Prover> {
        Prover::new(&self.context, scratch)
    }

    /// Archives until the future is dropped. It blocks its thread to read files and to encode
    /// checkpoints.
    #[boxed(local)]
    pub async fn run(&self) {
        let context = &*self.context;
        // A follower with a wrong mount or wrong credentials should say so before it becomes the
        // leader.
        if let Err(error) = self.reach().await {
            context.report("open the archive", &error);
        }
        let mut expirer = Expirer::default();
        self.await_clearance(&mut expirer).await;

        loop {
            match context.leading_epoch() {
                // All that a leader knows of the archive is dropped with its epoch. Another may
                // have written meanwhile, so the next one begins with a listing.
                Some(epoch) => tokio::select! {
                    () = self.lead(&mut expirer) => {}
                    () = self.end_of(epoch) => {}
                },
                // A follower has nothing to copy, and should not begin with a lag when it becomes
                // the leader.
                None => context.set_complete(context.options.clock.monotonic()),
            }
            context.close();
            sleep(context.options.interval).await;
        }
    }

    /// Returns once this process may write, and never if it is refused. A follower applies too,
    /// because it flushes when it stops, and the accounts of its host depend on it.
    async fn await_clearance(&self, expirer: &mut Expirer) {
        let context = &*self.context;
        while let Err(error) = self.applicant.obtain(context).await {
            self.applicant.yield_to_owner(context, &error).await;
            if self.refusal().is_some() {
                return std::future::pending().await;
            }

            for _ in 0..FOLLOWER_RETRY_INTERVALS {
                let is_leader = context.leading_epoch().is_some();
                if is_leader {
                    context.report("open the archive", &error);
                    self.make_room(&error, expirer).await;
                } else {
                    context.set_complete(context.options.clock.monotonic());
                }
                sleep(context.options.interval).await;
                if is_leader {
                    break;
                }
            }
        }
    }

    /// Checks that the archive answers and is this cluster's, and takes it if it is empty.
    async fn reach(&self) -> Result<(), Error> {
        self.context.binding.owner.claim(&self.context.binding.store).await
    }

    /// Checks before [`Archiver::flush`] that the archive answers and is this cluster's.
    ///
    /// # Errors
    /// If not. A follower does not take an empty archive: it has no state to begin one with, and
    /// its store may have been erased while it was cut off.
    pub async fn reach_for_flush(&self) -> Result<(), Error> {
        let binding = &self.context.binding;
        if self.last_state.lock().is_some() {
            return self.reach().await;
        }
        let is_owned = binding.owner.is_in(&binding.store).await?;
        is_owned.then_some(()).ok_or_else(|| Error::Unavailable("it has no owner".to_owned()))
    }

    /// Keeps the leader's state for [`Archiver::flush`]. Call it just before the engine is stopped.
    pub async fn prepare_flush(&self) {
        if self.context.leading_epoch().is_some() {
            let pinned = Pinned::now(&self.context).await.ok();
            *self.last_state.lock() = pinned;
        }
    }

    /// True if the member should call [`Archiver::flush`] when it stops.
    ///
    /// A follower should, too. When all members stop together, the leadership passes to one that
    /// will never copy, and nobody knows who has applied the last entry. So each sees to it that
    /// the archive has what it has acknowledged.
    #[must_use]
    pub fn must_flush(&self) -> bool {
        let status = self.context.engine.status();
        match status.stop_reason {
            None => self.refusal().is_none(),
            // The journal may not have what this member has applied.
            Some(StopReason::Diverged | StopReason::Failed) => false,
            // The cluster goes on, and the next leader copies what this one cannot.
            Some(_) => status.leader == status.member,
        }
    }

    /// Makes the archive complete up to the member's last entry, after [`Archiver::run`] was
    /// dropped.
    ///
    /// # Errors
    /// The entries stay in the journal then, for the next leader to copy.
    #[boxed(local)]
    pub async fn flush(&self) -> Result<(), Error> {
        let context = &*self.context;
        let last_state = self.last_state.lock().take();
        self.applicant.obtain(context).await?;
        let (catalog, lineage) = self.find_place().await?;

        // Usually the last entries just continue the timeline. A checkpoint is needed if there is
        // none to continue, or if it has lost an object.
        let mut continued = None;
        if self.continue_timeline(&catalog, &lineage).await?
            && Copier::new(context).catch_up().await? == Reached::Applied
        {
            if !context.is_broken() {
                return Ok(());
            }
            continued = Some(context.head().timeline);
        }

        let no_checkpoint =
            || Error::Unavailable("it has no checkpoint that the last entries follow".to_owned());
        let pinned = last_state.ok_or_else(no_checkpoint)?;
        if let Some(timeline) = continued {
            checkpoint::upload(context, &catalog, timeline, pinned, &[]).await?;
        } else {
            drop(catalog);
            self.start_timeline(pinned).await?;
        }

        // The engine may have applied more entries after the state was pinned.
        Copier::new(context).catch_up().await.map(drop)
    }

    /// Completes when this member no longer leads in `epoch`.
    async fn end_of(&self, epoch: Epoch) {
        let has_ended = || self.context.leading_epoch() != Some(epoch);
        while !has_ended() {
            match self.context.rest(has_ended) {
                Some(rest) => rest.await,
                None => sleep(self.context.options.interval).await,
            }
        }
    }

    /// Extends timelines for as long as one leads to the next.
    async fn lead(&self, expirer: &mut Expirer) {
        let context = &*self.context;
        let mut opened = self.open_timeline().await;

        while opened.is_ok() {
            // Each of the two ends when it finds that the timeline cannot go on. Unless an entry
            // has ended it, `run` begins again with a listing.
            let reached = tokio::select! {
                reached = Copier::new(context).run() => reached,
                () = Maintenance::new(context).run() => None,
            };
            if reached != Some(Reached::EndOfTimeline) {
                return;
            }
            opened = async { self.start_timeline(Pinned::now(context).await?).await }.await;
        }
        if let Err(error) = opened {
            context.report("open the archive", &error);
            self.applicant.yield_to_owner(context, &error).await;
            self.make_room(&error, expirer).await;
        }
    }

    /// Deletes what has expired, if `error` says that the archive is too full to open a timeline.
    /// Maintenance, which does that otherwise, runs only on an open one.
    ///
    /// This does not wait for a clearance. No original could answer a challenge in a full archive,
    /// so a copy that has all of its entries would be cleared too.
    async fn make_room(&self, error: &Error, expirer: &mut Expirer) {
        let context = &*self.context;
        if !matches!(error, Error::Full(_)) || self.refusal().is_some() {
            return;
        }

        let deleting = async {
            let (catalog, lineage) = self.find_place().await?;
            let own = lineage.own.filter(|_| lineage.continues && lineage.missing.is_empty());
            let Some(own) = own.and_then(|own| catalog.timeline(own)) else { return Ok(()) };
            let Some(origin) = catalog.origin(own.id()) else { return Ok(()) };
            context.recognise_by(origin);
            context.confirm().await?;

            let ages = Ages::new(&catalog, own, context.options.running_time.now(&catalog));
            expirer.delete_expired(context, &catalog, own, &ages).await
        };
        if let Err(error) = deleting.await {
            context.report("delete expired backups", &error);
        }
        context.close();
    }

    /// Opens the timeline that the journal continues, or starts a new one if there is none.
    async fn open_timeline(&self) -> Result<(), Error> {
        let context = &*self.context;
        let (catalog, lineage) = self.find_place().await?;
        let is_continued = self.continue_timeline(&catalog, &lineage).await?;
        drop(catalog);
        if !is_continued {
            return self.start_timeline(Pinned::now(context).await?).await;
        }

        // This is the answer to a challenge that came while no timeline was open.
        if !lineage.missing.is_empty() {
            drop(context.engine.commit_nothing().await);
        }
        let head = context.head();
        tracing::info!(timeline = %head.timeline, slot = %head.link.slot, "continuing the archive");
        Ok(())
    }

    /// Lists the archive in order to write to it, and compares the store with it.
    async fn find_place(&self) -> Result<(Catalog, Lineage), Error> {
        let context = &*self.context;
        if context.has_to_jump() {
            let why = "the store has yet to skip the revisions of an abandoned timeline";
            return Err(Error::Unavailable(why.to_owned()));
        }

        let catalog = context.list().await?;
        let view = context.engine.view();
        let position = context.binding.position(view.revision(), view.compact_revision());
        drop(view);
        let lineage = Lineage::find(&catalog, &*context.journal, position).await?;
        context.date_lag(&catalog, &lineage).await;

        // The engine is about to stop for this. After a new timeline, no start would be refused.
        if context.engine.is_in_doubt() && context.binding.lacks_own_entries(&catalog, &lineage) {
            return Err(Error::Unavailable("it has entries that the journal has lost".to_owned()));
        }
        Ok((catalog, lineage))
    }

    /// Opens the timeline that the journal continues. Returns false if there is none.
    async fn continue_timeline(&self, catalog: &Catalog, lineage: &Lineage) -> Result<bool, Error> {
        let context = &*self.context;
        let own = lineage.own.and_then(|own| catalog.timeline(own));
        let (Some(timeline), true) = (own, lineage.continues) else {
            context.stats.lock().archived = Point::default();
            return Ok(false);
        };

        let head = timeline.head();
        context.open(catalog, head.timeline, head.link).await?;

        // The chain is checked first, or a head that cannot be restored would be reported as
        // archived for a moment.
        maintenance::check_chain(context, timeline, head);
        context.set_head(head);
        Ok(true)
    }

    /// Begins the next timeline with `pinned` as its first checkpoint.
    async fn start_timeline(&self, pinned: Pinned) -> Result<(), Error> {
        let context = &*self.context;
        let store = &context.binding.store;
        let (catalog, lineage) = self.find_place().await?;
        let by = catalog.next_id(store.writer());
        let pinned = pinned.since_last_entry(context).await?;
        context.open(&catalog, by, pinned.link(context).await?).await?;
        let endings = lineage.follows.iter().map(|(&timeline, &at)| Ending { timeline, at, by });
        let endings = Vec::from_iter(endings);
        let start = checkpoint::upload(context, &catalog, by, pinned, &endings).await?;
        drop(catalog);

        // A store that was taken for gone can now show otherwise, and learns of this timeline.
        let is_of_other = |timeline: &TimelineId| Some(*timeline) != lineage.own;
        if context.binding.service.is_none() && lineage.follows.keys().any(is_of_other) {
            challenge::issue(store, &store.catalog().await?).await?;
        }

        // The head is set only when the checkpoint is complete, so the journal keeps its entries
        // until then.
        context.set_head(start);
        tracing::info!(timeline = %by, "started a new timeline in the archive");
        Ok(())
    }
}
