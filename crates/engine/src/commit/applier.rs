//! Applies durable entries to the state machine and publishes the result.
//!
//! Other tasks never see the state machine itself, only what is published here. They run at the
//! same time, so the order matters: the view goes last, and whoever finds an entry in it also finds
//! the lease deadlines, the status and the permissions of that entry. Responses follow after that,
//! so a client always reads its own write.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use budget::{Charge, Purpose};
use journal::remote::EntryId;
use state::{Command, Entry, Outcome, Reply, State};
use storage::Duty;
use storage::checkpoint::{Checkpointer, SaveError, Written};
use storage::damage::Scrubber;
use storage::values::{FailedReads, MoveResult, Mover};

use super::backlog::is_compaction;
use super::shared::Shared;
use crate::entries::Stored;
use crate::held_views::Tolerance;
use crate::observer::{Applied, Checkpointed, Observer};
use crate::status::{Activity, Status};
use crate::watch::Hub;

/// The records that one step of a compaction visits between two entries.
const COMPACTION_STEP: usize = 1_000;
/// How long a client that does not read may keep replaced value files on the disk.
const IDLE_READER: Duration = Duration::from_secs(60);

/// Owns the state machine and keeps everything that derives from it current: the published view,
/// the status, lease deadlines, value files and checkpoints.
pub(crate) struct Applier {
    pub(super) state: State,
    shared: Arc<Shared>,
    hub: Hub,
    observer: Arc<dyn Observer>,
    pub(super) checkpointer: Checkpointer,
    /// Authentication was on when a checkpoint was last considered.
    had_authentication: bool,
    pub(super) mover: Mover,
    scrubber: Scrubber,
    /// For the records that only slow readers still need, if the store has a budget.
    retained: Option<Charge>,
    /// When the running compaction was committed.
    compacting_since: Option<Duration>,
    /// The newest entry applied since the start. It is recorded in the data directory, so that the
    /// next start notices if the journal has lost it (`lost_entries.rs`).
    pub(crate) last: EntryId,
}

/// When an entry passed the stages before apply.
#[derive(Clone, Copy)]
pub(crate) struct EntryTimes {
    /// The duration of the append, if this member made it.
    pub(crate) append: Option<Duration>,
    /// When this member learnt that the entry is durable.
    pub(crate) durable: Duration,
}

impl Applier {
    pub(crate) fn new(
        state: State,
        shared: Arc<Shared>,
        hub: Hub,
        observer: Arc<dyn Observer>,
        checkpointer: Checkpointer,
        mover: Mover,
        scrubber: Scrubber,
    ) -> Self {
        Self {
            retained: shared.options.budget.as_ref().map(|it| it.empty_charge(Purpose::Call)),
            had_authentication: state.auth().is_enabled(),
            state,
            shared,
            hub,
            observer,
            checkpointer,
            mover,
            scrubber,
            compacting_since: None,
            last: EntryId::default(),
        }
    }

    /// Applies the next entry. Readers and watchers see its effect when this returns.
    pub(super) fn apply(
        &mut self,
        stored: Stored<'_>,
        entry: &Entry,
        times: EntryTimes,
        activity: Activity,
    ) -> Vec<Outcome> {
        let slot = stored.slot;
        let bytes = Entry::expanded_len(stored.body) as u64;
        self.checkpointer.appended(bytes);

        // Watchers get their events from published views, a little later. The hub keeps the view
        // from before a compaction, or watchers that were up to date could be cancelled as
        // compacted.
        if entry.commands.iter().any(is_compaction) {
            self.hub.before_compaction(self.shared.view());
            self.compacting_since = Some(times.durable);
        }

        let started = self.shared.clock.monotonic();
        let entry = if basics::planted("running-member-ignores-repair") {
            &without_repair(entry)
        } else {
            entry
        };
        let outcomes = self.shared.provenance.apply(&mut self.state, slot, entry);
        if self.state.undecided().is_some() {
            // A command needs a value that is damaged, so the entry was applied only in part. None
            // of it is published.
            return outcomes;
        }

        self.last = EntryId { slot: stored.slot, nonce: stored.nonce };
        self.update_leases(&entry.commands, &outcomes);
        if let [command] = &entry.commands[..]
            && matches!(command.bare(), Command::Timeline(_))
        {
            self.timeline_applied(&outcomes[0], times);
        }

        self.mover.free_memory(&mut self.state, started);
        let values = self.mover.report(self.state.sizes(), started);
        {
            let mut status = self.shared.status.lock();
            status.values = values;
            status.durable = slot;
            status.batches += 1;
            status.committed += outcomes.len() as u64;
            status.appended_bytes += bytes;
            // This precedes the update, while the status still names the previous leader.
            if status.epoch != self.state.epoch() {
                let Status { leader_history, cluster: before, .. } = &mut *status;
                let now = self.shared.clock.wall();
                leader_history.record(now, self.state.epoch(), before, self.state.cluster());
            }
            status.update(&self.state, activity);
            assert!(status.applied <= status.durable, "applied never runs ahead of durable");
        }
        let level = self.state.cluster().level();
        self.shared.level.send_if_modified(|known| std::mem::replace(known, level) != level);

        // Permissions go first, so that no reader of this view is checked against older ones.
        if !Arc::ptr_eq(self.state.auth(), &self.shared.auth.borrow()) {
            self.shared.auth.send_replace(Arc::clone(self.state.auth()));
        }
        self.publish_intake();
        self.hub.publish(&self.shared.published, self.state.view());

        let ended = self.shared.clock.monotonic();
        self.observer.applied(&Applied {
            commands: &entry.commands,
            outcomes: &outcomes,
            bytes,
            append: times.append,
            lag: ended.saturating_sub(times.durable),
            apply: ended.saturating_sub(started),
        });
        outcomes
    }

    /// Runs before the view is published, so that no client gets a view of a partial copy.
    fn publish_intake(&self) {
        let intake = self.state.intake();
        if intake.is_some() || self.shared.is_importing.load(Ordering::Relaxed) {
            self.shared.is_importing.store(intake.is_some(), Ordering::Release);
            self.shared.intake.send_replace(intake.cloned());
        }
    }

    /// Acts on the entry of a timeline. Runs before anything of it is published.
    fn timeline_applied(&self, outcome: &Outcome, times: EntryTimes) {
        if self.state.superseded().is_some() {
            // The content of the new timeline is in its base, which only a start loads. Until then
            // a linearizable read would find the old content.
            self.shared.superseded.store(true, Ordering::Release);
            return;
        }
        if let Ok(Reply::Timeline { last }) = outcome.result {
            tracing::info!(
                last_revision = %last,
                revision = %outcome.revision,
                "a new timeline has begun"
            );
            self.checkpointer.enter_timeline(outcome.revision);
        }

        // Only this member's own entry ends its doubt. Another member's may be from before the
        // event that is in doubt.
        if times.append.is_some() && outcome.result != Ok(Reply::Void) {
            self.shared.continuity.lock().settle();
        }
    }

    /// Keeps the lease clock in step with the leases of the state. Followers do this too, so that
    /// they have a deadline for every lease when they come to lead.
    fn update_leases(&self, commands: &[Command], outcomes: &[Outcome]) {
        let leases = &self.shared.leases;
        let now = || self.shared.clock.monotonic();
        let mut revoked = false;
        for (command, outcome) in commands.iter().zip(outcomes) {
            match (command.bare(), &outcome.result) {
                (_, Ok(Reply::LeaseGrant { id, ttl })) => leases.start(*id, *ttl, now()),
                (Command::LeaseRevoke { id }, Ok(Reply::LeaseRevoke)) => {
                    leases.remove(*id);
                    revoked = true;
                }
                // The revocation was void or refused, so another may be proposed.
                (Command::LeaseRevoke { id }, _) => leases.postpone(*id, now()),
                (Command::LeaseRenew { ids }, Ok(Reply::LeaseRenew(_))) => {
                    ids.iter().for_each(|id| leases.renewed(*id, now()));
                }
                (Command::Import(import), Ok(Reply::Import))
                    if import.step == state::ImportStep::Finish =>
                {
                    self.state.leases().iter().for_each(|(id, ttl)| leases.start(id, ttl, now()));
                }
                _ => {}
            }
        }
        if revoked {
            leases.notify_removed();
        }
    }

    /// Frees a part of the compacted history. True if that finished the compaction.
    pub(super) fn compaction_step(&mut self) -> bool {
        let started = self.shared.clock.monotonic();
        let finished = !self.state.maintain(COMPACTION_STEP);
        let ended = self.shared.clock.monotonic();
        self.observer.compaction_step(ended.saturating_sub(started));
        if let Some(since) = self.compacting_since.take_if(|_| finished) {
            self.observer.compacted(ended.saturating_sub(since));
        }
        if finished {
            // The published view would keep the removed records until the next entry.
            self.hub.publish(&self.shared.published, self.state.view());
            self.move_values_if_due();
        }
        finished
    }

    pub(super) fn move_values_if_due(&mut self) {
        let now = self.shared.clock.monotonic();
        self.mover.free_memory(&mut self.state, now);
        self.mover.rewrite_files(&mut self.state, now);
        self.limit_held_views(now);

        let sizes = self.state.sizes();
        let mut status = self.shared.status.lock();
        status.values = self.mover.report(sizes, now);
        status.allocated_bytes = sizes.allocated;
    }

    /// Runs at each tick, and whenever a move or a compaction has replaced segments.
    fn limit_held_views(&mut self, now: Duration) {
        let readers = &self.shared.readers;
        let memory = readers.shares.held_views(self.state.sizes());
        let memory = self.retained.as_ref().map_or(memory, |charge| memory.min(charge.most() / 2));

        let tolerance = Tolerance { memory, idle: IDLE_READER };
        let retained = readers.views.limit(&self.shared.view(), tolerance, now);
        if let Some(charge) = &mut self.retained {
            charge.force(retained as usize);
        }
    }

    pub(super) fn move_finished(&mut self, result: MoveResult) {
        self.mover.complete(&mut self.state, result, self.shared.clock.monotonic());
        // The published view would keep the replaced segments until the next entry.
        self.hub.publish(&self.shared.published, self.state.view());
        self.move_values_if_due();
    }

    pub(super) fn check_values_if_due(&mut self, now: Duration) {
        if let Some(report) = self.scrubber.tick(&self.shared.view(), now) {
            self.shared.status.lock().damage = Arc::new(report);
        }
    }

    /// False if the state stands at a slot whose entry it has not fully obeyed. Such a state must
    /// be neither saved nor shown, because whoever went on from it would skip the rest.
    pub(super) fn is_whole(&self) -> bool {
        self.state.undecided().is_none() && self.state.superseded().is_none()
    }

    pub(super) fn checkpoint_if_due(&mut self, is_leader: bool) {
        if !self.is_whole() {
            return;
        }

        // If a shared journal goes back, only a checkpoint still shows that authentication was on.
        let has_authentication = self.state.auth().is_enabled();
        let is_new = !std::mem::replace(&mut self.had_authentication, has_authentication);
        if has_authentication && is_new && !self.state.cluster().members().is_empty() {
            self.checkpointer.make_shared_due();
        }

        let lacks_shared = &self.shared.lacks_shared_checkpoint;
        if lacks_shared.load(Ordering::Relaxed) {
            lacks_shared.store(false, Ordering::Relaxed);
            self.checkpointer.make_shared_due();
        }
        self.checkpointer.consider(
            &self.state,
            self.last,
            &self.mover,
            self.shared.clock.monotonic(),
            is_leader,
        );
    }

    pub(super) fn record_applied_if_due(&mut self, now: Duration) {
        self.checkpointer.follow(self.last, now);
    }

    /// When checkpoints, value files or slow readers next need a tick.
    pub(super) fn next_duty(&self, now: Duration) -> Duty {
        if self.mover.is_busy() || self.shared.readers.views.keeps_files() {
            return Duty::Busy;
        }
        let checks = self.scrubber.next_duty(&self.shared.view());
        checks.min(self.checkpointer.next_duty(self.last, now))
    }

    pub(super) fn failed_reads(&self) -> FailedReads {
        self.scrubber.failed_reads().clone()
    }

    pub(super) fn checkpoint_finished(&mut self, result: Result<Written, SaveError>) {
        match result {
            Ok(Written { slot, bytes, took, sync, .. }) => {
                assert!(slot <= self.state.slot(), "a checkpoint holds only applied entries");
                self.observer.checkpointed(&Checkpointed { took, sync });
                let mut status = self.shared.status.lock();
                status.checkpoint = slot;
                status.checkpoint_at = Some(self.shared.clock.wall());
                status.checkpoint_bytes = bytes;
                status.checkpoint_error = None;
                drop(status);
                tracing::info!(position = %slot, bytes, ?took, "checkpoint is durable");
                self.shared.admission.checkpointed(slot);
                self.mover.removed(self.checkpointer.removes);
                self.move_values_if_due();
            }
            Err(error) => {
                tracing::error!(%error, "checkpoint failed, will be tried again");
                self.shared.status.lock().checkpoint_error = Some(error.to_string().into());
            }
        }
    }

    /// Saves what the next start or a recovery needs, and waits for running jobs. A shared
    /// journal that `is_silent` may be lost, and this member may have the last copy of the store.
    pub(super) async fn close(&mut self, is_silent: bool) {
        // This goes first. After a loss, the record is what keeps the next start from serving.
        self.checkpointer.remember(self.last).await;
        if is_silent && self.shared.diverged.get().is_none() && self.is_whole() {
            self.checkpointer.begin_last(&self.state, self.last, &self.mover).await;
        }
        self.checkpointer.abandon().await;
        if self.mover.is_running() {
            self.mover.finished().await;
        }
        if self.shared.diverged.get().is_some() && self.is_whole() {
            self.checkpointer.preserve(&self.state);
        }
    }
}

/// For a planted fault: a copy of `entry` that does nothing if it is a repair.
fn without_repair(entry: &Entry) -> Entry {
    let mut entry = entry.clone();
    if entry.timeline().is_some_and(|timeline| timeline.base == Some(state::Base::Everything)) {
        entry.commands = vec![Command::LeaseRenew { ids: Vec::new() }];
    }
    entry
}
