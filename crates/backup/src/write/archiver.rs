//! Follows the member's role and, on the leader, finds the timeline to continue.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use boxed::boxed;
use engine::{Engine, StopReason};
use parking_lot::Mutex;
use state::{Epoch, Revision};
use tokio::time::sleep;

use super::checkpoint::{self, Pinned};
use super::context::{Context, Options};
use super::copier::{Copier, Reached};
use super::hold::HeldJournal;
use super::lineage;
use super::maintenance::{self, Maintenance};
use super::prover::Prover;
use super::stats::Stats;
use crate::catalog::Catalog;
use crate::error::Error;
use crate::name::Point;
use crate::owner::Owner;
use crate::store::Store;

/// More revisions than a store can commit between being told to begin a timeline and doing so.
const WRITES_UNTIL_TIMELINE: i64 = 1_000_000;

/// Copies a member's journal to the archive while the member is the leader. It is outside the
/// commit path. Another member that copies too does no harm: it writes the same entries, in
/// overlapping segments.
pub struct Archiver {
    context: Arc<Context>,
    /// The state of a stopping leader, in case that the archive needs a checkpoint after the engine
    /// has stopped.
    last_state: Mutex<Option<Pinned>>,
    /// The revision with which the member has started, until it has been compared with the archive.
    unchecked_start: Mutex<Option<Revision>>,
}

impl Archiver {
    /// `journal` must be the one that `engine` was opened with.
    #[must_use]
    pub fn new(
        engine: Engine,
        journal: Arc<HeldJournal>,
        store: Store,
        owner: Owner,
        options: Options,
    ) -> Self {
        let context = Arc::new(Context::new(engine, journal, store, owner, options));
        Self { context, last_state: Mutex::default(), unchecked_start: Mutex::default() }
    }

    /// Has [`lost_revision`](super::lost_revision) looked up when this member first opens the
    /// archive as the leader, because that has failed at its start. A store that had gone back then
    /// begins a timeline. Call it before the member serves.
    pub fn check_start_later(&self) {
        *self.unchecked_start.lock() = Some(self.applied_revision());
    }

    /// The progress so far.
    #[must_use]
    pub fn stats(&self) -> Stats {
        *self.context.stats.lock()
    }

    /// For how long entries have been waiting for this member to copy them; zero on a follower. It
    /// is computed in the call, so it also grows while the archiver is blocked.
    #[must_use]
    pub fn lag(&self) -> Duration {
        self.context.lag()
    }

    /// The last failure, unless something has been uploaded after it.
    #[must_use]
    pub fn last_error(&self) -> Option<String> {
        self.context.last_error.lock().clone()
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
        &self.context.store
    }

    /// Lists the archive.
    ///
    /// # Errors
    /// If the archive cannot be reached or belongs to another cluster.
    pub async fn catalog(&self) -> Result<Catalog, Error> {
        self.context.owner.catalog(&self.context.store).await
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

        loop {
            match context.leading_epoch() {
                // All that a leader knows of the archive is dropped with its epoch. Another may
                // have written meanwhile, so the next one begins with a listing.
                Some(epoch) => tokio::select! {
                    () = self.lead() => {}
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

    /// Checks that the archive answers and is this cluster's, and takes it if it is empty.
    ///
    /// # Errors
    /// If not.
    pub async fn reach(&self) -> Result<(), Error> {
        self.context.owner.claim(&self.context.store).await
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
            None => true,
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
        let catalog = self.list().await?;

        // Usually the last entries just continue the timeline. A checkpoint is needed if there is
        // none to continue, or if it has lost an object.
        let mut timeline = None;
        if self.continue_timeline(&catalog).await?
            && Copier::new(context).catch_up().await? == Reached::Applied
        {
            if !context.is_broken() {
                return Ok(());
            }
            timeline = Some(context.head().timeline);
        }

        let no_checkpoint =
            || Error::Unavailable("it has no checkpoint that the last entries follow".to_owned());
        let pinned = last_state.ok_or_else(no_checkpoint)?;
        match timeline {
            Some(timeline) => drop(checkpoint::upload(context, &catalog, timeline, pinned).await?),
            None => {
                self.keep_sign_of_loss(&catalog).await?;
                self.start_timeline(&catalog, pinned).await?;
            }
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
    async fn lead(&self) {
        let context = &*self.context;
        let mut opened = self.open_timeline().await;

        while opened.is_ok() {
            // A folder holds the cluster's shared checkpoints too. If it has just replaced a lost
            // one, this is where the leader first gets through to it.
            context.engine.replace_lost_checkpoint().await;

            // Each of the two ends when it finds that the timeline cannot go on. Unless an entry
            // has ended it, `run` begins again with a listing.
            let reached = tokio::select! {
                reached = Copier::new(context).run() => reached,
                () = Maintenance::new(context).run() => None,
            };
            if reached != Some(Reached::EndOfTimeline) {
                return;
            }
            opened = async {
                let catalog = self.list().await?;
                self.start_timeline(&catalog, Pinned::now(context).await?).await
            }
            .await;
        }
        if let Err(error) = opened {
            context.report("open the archive", &error);
        }
    }

    /// Opens the timeline that the journal continues, or starts a new one if there is none.
    async fn open_timeline(&self) -> Result<(), Error> {
        let catalog = self.list().await?;
        // Once the store has a timeline of its own, nothing shows any more that it had gone back.
        self.check_start(&catalog).await?;
        if !self.continue_timeline(&catalog).await? {
            return self.start_timeline(&catalog, Pinned::now(&self.context).await?).await;
        }

        let head = self.context.head();
        tracing::info!(timeline = %head.timeline, slot = %head.link.slot, "continuing the archive");
        Ok(())
    }

    /// Makes up for the comparison of [`Archiver::check_start_later`], once.
    async fn check_start(&self, catalog: &Catalog) -> Result<(), Error> {
        let Some(started) = *self.unchecked_start.lock() else { return Ok(()) };
        let lost = lineage::lost_revision(catalog, &*self.context.journal).await?;
        *self.unchecked_start.lock() = None;

        if let Some(lost) = lost.filter(|lost| *lost > started) {
            // The store may have passed that revision since, with other contents. Its clients must
            // list again all the same.
            let ahead = Revision(self.applied_revision().0 + WRITES_UNTIL_TIMELINE);
            self.context.engine.stay_above(lost.max(ahead));
        }
        Ok(())
    }

    /// Fails if the start is still unchecked, and the store is behind a history that it does not
    /// continue. A stopping engine cannot jump above that any more. The next start does, but only
    /// if the store has no timeline of its own in the archive by then.
    ///
    /// A store that has passed the lost revisions meanwhile would not jump at a start either, so
    /// its entries are archived.
    async fn keep_sign_of_loss(&self, catalog: &Catalog) -> Result<(), Error> {
        if self.unchecked_start.lock().is_none() {
            return Ok(());
        }

        let lost = lineage::lost_revision(catalog, &*self.context.journal).await?;
        if lost.is_some_and(|lost| lost > self.applied_revision()) {
            let why = "it has later revisions than the store, which its next start will skip";
            return Err(Error::Unavailable(why.to_owned()));
        }
        Ok(())
    }

    /// Lists the archive in order to write to it.
    async fn list(&self) -> Result<Catalog, Error> {
        let Context { owner, store, .. } = &*self.context;
        self.reach().await?;
        let objects = store.list().await?;
        owner.list_in(store, &objects).await?;
        Ok(Catalog::new(&objects))
    }

    /// Opens the timeline that the journal continues. Returns false if there is none.
    async fn continue_timeline(&self, catalog: &Catalog) -> Result<bool, Error> {
        let context = &*self.context;
        let Some(timeline) = lineage::continued(catalog, &*context.journal).await? else {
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
    async fn start_timeline(&self, catalog: &Catalog, pinned: Pinned) -> Result<(), Error> {
        let context = &*self.context;
        let timeline = catalog.next_id();
        let pinned = pinned.since_last_entry(context).await?;
        context.open(catalog, timeline, pinned.link(context).await?).await?;

        // The head is set only when the checkpoint is complete, so the journal keeps its entries
        // until then.
        let start = checkpoint::upload(context, catalog, timeline, pinned).await?;
        context.set_head(start);
        tracing::info!(%timeline, "started a new timeline in the archive");
        Ok(())
    }
}
