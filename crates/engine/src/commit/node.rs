//! The steps of the commit path, from a batch to its responses.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use basics::EngineError;
use compression::Compression;
use journal::file::Reserve;
use journal::{Journal, Nonce, Writers};
use state::{Command, Entry, Epoch, LeaseId, Level, Outcome, State};
use storage::Duty;
use tokio::time::Instant;

use super::applier::{Applier, EntryTimes};
use super::backlog::{Backlog, Batch};
use super::deletions::KeptDeletions;
use super::gathering::Gathering;
use super::inbox::{Load, Query};
use super::outages::{JournalAnswers, Outages};
use super::pipeline::{InFlight, Pipeline};
use super::quota::{Quota, check_shortage};
use super::shared::Shared;
use crate::entries::{Stored, is_void};
use crate::level;
use crate::observer::CommitTimes;
use crate::provenance::Source;
use crate::status::{Activity, Role, StopReason};

/// The local half of a member: its backlog, appends and state machine. The commit loop owns it. It
/// knows no other member; the coordinator sets its role and tells it when to append.
pub(crate) struct Node {
    pub(crate) shared: Arc<Shared>,
    pub(crate) backlog: Backlog,
    pub(crate) pipeline: Pipeline,
    pub(crate) gathering: Gathering,
    pub(super) applier: Applier,
    /// The queries that wait for a moment between two entries.
    pub(super) queries: VecDeque<Query>,
    quota: Quota,
    kept_deletions: KeptDeletions,
    pub(crate) role: Role,
    /// Set while the leader that the state names has been silent for too long, or is cut off from
    /// the journal.
    pub(crate) leader_lost: bool,
    /// The journal had no room for the claim at the start, so this process must not lead the epoch.
    pub(crate) lacks_claim: bool,
    /// Set by the coordinator if the journal is shared.
    pub(crate) journal_answers: Option<JournalAnswers>,
    outages: Outages,
    /// Leases whose deadline is not after this moment have expired.
    expired_by: Duration,
    /// Leases have expired. Their revocation goes before all other commands.
    leases_due: bool,
    /// The member cannot continue: it starts no append, and takes no further entry from the leader
    /// or a read. Appends in flight may still complete, and if one loses its slot the winner is
    /// applied. That is a committed entry, and the next in order.
    pub(crate) stopped: bool,
}

impl Node {
    pub(crate) fn new(shared: Arc<Shared>, journal: Arc<dyn Journal>, applier: Applier) -> Self {
        let next_slot = applier.state.slot().next();
        // A replay that has stopped at a damaged value leaves a state to which nothing more can be
        // applied.
        let is_halted = applier.state.undecided().is_some();
        Self {
            backlog: Backlog::default(),
            pipeline: Pipeline::new(Arc::clone(&shared), journal, next_slot),
            gathering: Gathering::default(),
            applier,
            queries: VecDeque::new(),
            quota: Quota::new(shared.options.quota),
            kept_deletions: KeptDeletions::default(),
            role: Role::Leader,
            leader_lost: false,
            lacks_claim: false,
            journal_answers: None,
            outages: Outages::new(),
            expired_by: Duration::ZERO,
            leases_due: false,
            stopped: is_halted,
            shared,
        }
    }

    pub(crate) fn state(&self) -> &State {
        &self.applier.state
    }

    /// The nonce of the last entry that was applied, if it is known.
    pub(crate) fn last_nonce(&self) -> Option<Nonce> {
        self.applier.last.nonce
    }

    /// Moves the inbox to the backlog. True if the inbox is closed.
    pub(super) fn take_requests(&mut self) -> bool {
        self.backlog.take_from(&self.shared.inbox, &mut self.queries)
    }

    /// True if the next append directly follows the applied state, so that a decision made on this
    /// state still holds if that append is committed.
    ///
    /// An empty pipeline is not enough: a committed entry leaves the pipeline a moment before it is
    /// applied.
    pub(crate) fn is_at_tail(&self) -> bool {
        self.pipeline.is_empty() && self.pipeline.next_slot == self.state().slot().next()
    }

    /// The next batch to append. While an append is in flight a small batch waits for more
    /// commands.
    pub(crate) fn next_batch(&mut self, max_in_flight: usize) -> Option<Batch> {
        let options = &self.shared.options;
        let mut max_bytes = options.max_batch_bytes;
        if let Err(error) = check_shortage(&self.shared) {
            // These were admitted before the shortage began, and would use up the reserve.
            self.backlog.refuse_growth(&error);
            max_bytes = max_bytes.min(Reserve::MAX_ENTRY_BYTES / 4);
        }

        while !self.backlog.is_empty() {
            // Every append has a fixed cost. A second one in flight pays only if enough is waiting.
            // But expiries must not hold clients up: each could take a whole turn at the journal.
            let is_worth_it = self.backlog.bytes() >= options.eager_bytes
                || self.pipeline.newest().is_some_and(InFlight::is_expiry);
            let eager = self.pipeline.len() < max_in_flight && is_worth_it;
            if !self.pipeline.is_empty() && !eager {
                break;
            }

            let batch = self.backlog.next_batch(max_bytes);
            if !batch.commands.is_empty() {
                return Some(batch);
            }
        }
        None
    }

    /// Tells the journal what the level allows, and the gathering what the journal prefers. After a
    /// move, that is another journal.
    pub(super) fn attune_to_journal(&mut self) {
        let journal = &self.pipeline.journal;
        let heeds_heads = self.applier.state.cluster().level() >= Level::HEADS;
        journal.serve(if heeds_heads { Writers::HeedingHeads } else { Writers::Any });
        self.gathering.fixed = self.shared.options.gather_writes.or_else(|| journal.gathers_for());
    }

    /// True while the backlog waits for more commands, although it could be appended.
    pub(crate) fn gathers(&self) -> bool {
        self.gathering.deadline().is_some() && self.backlog.bytes() < self.gathering.enough_bytes()
    }

    /// Ends the present step of the gathering, whose deadline has come.
    pub(super) fn advance_gathering(&mut self) {
        self.take_requests();
        self.gathering.advance(Instant::now(), self.backlog.pending());
    }

    /// The size of further commands for which the leader starts another append. Fewer need not wake
    /// the commit loop: the outcome of the append in flight does, or the end of the gathering.
    pub(super) fn missing_bytes(&self) -> usize {
        if self.role != Role::Leader {
            return 0;
        }
        let for_second = if self.pipeline.is_empty() { 0 } else { self.shared.options.eager_bytes };
        let for_gathering = if self.gathers() { self.gathering.enough_bytes() } else { 0 };
        for_second.max(for_gathering).saturating_sub(self.backlog.bytes())
    }

    /// Appends a batch to the next slot, in the current epoch.
    pub(crate) fn append(&mut self, batch: Batch) {
        let append = self.pipeline.prepare(self.pipeline.next_slot, self.state().epoch(), batch);

        // An entry cannot be taken back, and a member that cannot apply it could never get past it.
        // Commands were checked when they were accepted; this is the last line of defence.
        let supported = level::is_supported_by_all(
            &append.entry,
            self.state().cluster(),
            self.shared.options.level,
        );
        assert!(supported, "every member can apply an entry that is appended");
        self.pipeline.send(append, self.compression());
    }

    /// How the next entry is stored. A server on a file has no list of members, and its disk takes
    /// bytes faster than they are compressed.
    fn compression(&self) -> Compression {
        let cluster = self.state().cluster();
        let is_allowed = cluster.level() >= Level::COMPRESSION && !cluster.members().is_empty();
        if is_allowed { self.shared.options.compression } else { Compression::None }
    }

    /// Revokes expired leases. Returns false if that has to wait for the pipeline to drain; nothing
    /// else may be appended meanwhile.
    ///
    /// A detached member renews a lease by an entry, and tells its client as soon as that is
    /// committed. A revocation in a later slot would break that promise. At the tail there is no
    /// such slot: the renewal is either applied already, or it takes the very slot of the
    /// revocation, which is then dropped, or it comes too late and finds no lease.
    pub(crate) fn revoke_expired_leases(&mut self) -> bool {
        if !self.leases_due {
            return true;
        }
        if !self.is_at_tail() && !basics::planted("revoke-before-tail") {
            return false;
        }

        self.leases_due = false;
        // The present time would be wrong here: the pipeline may have taken a whole outage to
        // drain.
        let due = self.shared.leases.take_due(self.expired_by);
        if !due.is_empty() {
            self.shared.status.lock().leases_expired += due.len() as u64;
            let revocations =
                due.into_iter().map(|id| self.shared.internal(Command::LeaseRevoke { id }));
            self.append(Batch::internal(revocations.collect()));
        }
        true
    }

    /// Applies and publishes the next durable entry, of this member or another.
    pub(crate) fn apply(
        &mut self,
        stored: Stored<'_>,
        entry: &Entry,
        times: EntryTimes,
    ) -> Vec<Outcome> {
        // Another member's entry moves the next free slot too.
        self.pipeline.next_slot = self.pipeline.next_slot.max(stored.slot.next());
        let outcomes = self.applier.apply(stored, entry, times, self.activity());

        if let Some(undecided) = self.state().undecided() {
            // The entry is committed, so it must be applied. Recovery can wait for a good copy;
            // this loop cannot.
            let error = self.stop(StopReason::Overtaken, undecided.to_string());
            self.abort(&error);
            return outcomes;
        }

        // A timeline with a base replaces this state, so nothing more may be applied to it. The
        // commit loop ends the member only after the entry's own client has its response.
        self.stopped |= self.state().superseded().is_some();
        self.quota.applied(&entry.commands, &outcomes);
        outcomes
    }

    /// Responds to the clients of an applied entry. If its epoch was over, their commands are tried
    /// again.
    pub(crate) fn respond(&mut self, append: InFlight, outcomes: Vec<Outcome>, durable: Duration) {
        assert_eq!(outcomes.len(), append.entry.commands.len());
        if self.state().undecided().is_some() {
            return self.fail(append, &EngineError::outcome_unknown());
        }
        if is_void(&outcomes) {
            // The entry has landed behind another member's claim. It is void on every member, so
            // its commands can go into another one.
            return self.retry(append.entry.epoch, append.into_batch());
        }

        // The inbox gets its room back first: a client may send its next request at once.
        self.backlog.release(append.load);
        self.take_requests();
        if append.load == Load::default() {
            self.note_expiries(&append.entry.commands, &outcomes);
        }
        for (waiter, outcome) in append.waiters.into_iter().zip(outcomes) {
            let Some(waiter) = waiter else { continue };
            if let Some(times) = &waiter.times {
                let applied = self.shared.clock.monotonic();
                times.get_or_init(|| CommitTimes {
                    queued: waiter.since,
                    sent: append.sent_at,
                    durable,
                    applied,
                });
            }
            waiter.respond(Ok(self.shared.with_view(outcome)));
        }
    }

    /// Concludes the appends that were set aside, as far as the entry just applied decides them.
    pub(crate) fn decide_by(&mut self, stored: Stored<'_>, outcomes: &[Outcome]) {
        for append in self.pipeline.take_decided(stored.slot, self.state().epoch()) {
            match stored.nonce {
                Some(nonce) if nonce == append.record.nonce => {
                    self.respond(append, outcomes.to_vec(), self.shared.clock.monotonic());
                }
                Some(_) => self.retry(append.entry.epoch, append.into_batch()),
                None => self.fail(append, &EngineError::outcome_unknown()),
            }
        }
    }

    /// Takes an entry without commands of this member's clients. Without authentication, an expiry
    /// looks like a client's revocation in the journal, so only its proposer can tell them apart.
    fn note_expiries(&self, commands: &[Command], outcomes: &[Outcome]) {
        for (command, outcome) in commands.iter().zip(outcomes) {
            if let Command::LeaseRevoke { id } = command.bare()
                && outcome.result.is_ok()
            {
                self.shared.provenance.note_revocation(outcome.revision, *id, &Source::Expiry);
            }
        }
    }

    /// Queues a batch of `epoch` again that had no effect.
    ///
    /// If the epoch is over, the commands of followers are dropped, because they send them to the
    /// new leader themselves. Internal commands are always dropped: they were decided on a state
    /// that another entry has changed since. For example, that entry may have renewed the lease
    /// that they revoke.
    pub(crate) fn retry(&mut self, epoch: Epoch, batch: Batch) {
        let still_leading = self.role == Role::Leader && epoch == self.state().epoch();
        let internal = self.backlog.retry(batch, still_leading);
        if basics::planted("revoke-retried") {
            return internal.into_iter().for_each(|command| self.backlog.push(command, None));
        }

        // Beside a busy detached member, a revocation that waited for a tick would always lose.
        for command in &internal {
            if let Command::LeaseRevoke { id } = command.bare() {
                self.shared.leases.withdraw(*id);
                self.leases_due = still_leading;
            }
        }
        self.cancel_proposals(&internal);
    }

    /// Fails the clients of an append.
    pub(super) fn fail(&mut self, append: InFlight, error: &EngineError) {
        self.backlog.release(append.load);
        self.cancel_proposals(&append.entry.commands);
        append.waiters.into_iter().flatten().for_each(|waiter| waiter.respond(Err(error.clone())));
    }

    /// Drops the queued commands that only a leader may order.
    pub(crate) fn step_down(&mut self) {
        let internal = self.backlog.retain_clients();
        self.cancel_proposals(&internal);
    }

    /// Lets the lease clock and the quota propose these commands anew.
    fn cancel_proposals(&mut self, commands: &[Command]) {
        for command in commands.iter().map(Command::bare) {
            if let Command::LeaseRevoke { id } = command {
                self.shared.leases.postpone(*id, self.shared.clock.monotonic());
            }
            self.quota.cancel(command);
        }
    }

    /// Continues a compaction by one step, and ends the NOSPACE alarm once there is room.
    pub(crate) fn maintain(&mut self) {
        if self.state().needs_maintenance() {
            if !self.applier.compaction_step() {
                return;
            }
            self.publish_status();
        }
        if self.role == Role::Leader
            && let Some(command) = self.quota.relief(&self.applier.state)
        {
            self.backlog.push(self.shared.internal(command), None);
        }
    }

    /// The seconds that a lease has left. A call that has waited for the end of an outage arrives
    /// before the tick that gives its time back.
    pub(crate) fn lease_remaining(&self, id: LeaseId, now: Duration) -> Option<i64> {
        self.shared.leases.remaining(id, now.saturating_sub(self.outages.owed()))
    }

    /// Checks the deadlines of leases, requests and checkpoints.
    pub(super) fn tick(&mut self, now: Duration) {
        if self.state().undecided().is_some() {
            return;
        }

        // The time of an outage is given back before any deadline is looked at. During an outage
        // `expired_by` stands still.
        let answers = self.journal_answers.unwrap_or_else(|| self.standalone_answers(now));
        if let Some(moment) = self.outages.tick(&self.shared.leases, answers, now) {
            self.expired_by = moment;
        }

        let is_leader = self.role == Role::Leader;
        // Only the leader's deadlines know of renewals. By a follower's, every lease would expire.
        self.leases_due = (is_leader || basics::planted("follower-expires"))
            && self.shared.leases.is_due(self.expired_by);

        self.pipeline.expire(self.shared.options.request_timeout, now);
        self.backlog.expire(self.shared.options.request_timeout, now);

        self.quota.set_limit(self.shared.status.lock().quota);
        self.maintain();
        if is_leader
            && let Some(command) =
                self.kept_deletions.relief(&self.applier.state, &self.applier.mover, now)
        {
            self.backlog.push(self.shared.internal(command), None);
        }

        self.applier.check_values_if_due(now);
        self.applier.move_values_if_due();
        self.applier.checkpoint_if_due(is_leader);
        self.applier.record_applied_if_due(now);
        self.publish_status();
        self.shared.ticked.notify_waiters();
    }

    /// True if this member leads or follows, and has no command, query or compaction in progress.
    pub(super) fn is_idle(&self) -> bool {
        let has_work = self.backlog.pending() > 0
            || !self.queries.is_empty()
            || self.leases_due
            || self.state().needs_maintenance();
        let is_ending = self.stopped || self.shared.inbox.is_closed();
        matches!(self.role, Role::Leader | Role::Follower)
            && self.is_at_tail()
            && !has_work
            && !is_ending
    }

    /// When the next tick is needed, as of the one that has just ended.
    pub(super) fn next_duty(&self, now: Duration) -> Duty {
        let revision = self.state().revision();
        if !self.is_idle() || !self.shared.continuity.lock().is_free_of_doubt(revision) {
            return Duty::Busy;
        }

        let leases =
            if self.role == Role::Leader { self.shared.leases.next_duty() } else { Duty::None };
        leases.min(self.kept_deletions.next_duty(now)).min(self.applier.next_duty(now))
    }

    /// The member wakes from a rest that was to last until `alarm`.
    pub(super) fn end_rest(&mut self, alarm: Option<Instant>) {
        self.outages.end_rest(alarm);
    }

    /// A standalone member renews without its journal. But the renewal of an expired lease waits
    /// for the revocation, and holds up all later ones on its stream.
    fn standalone_answers(&self, now: Duration) -> JournalAnswers {
        let is_revoking = self.leases_due || self.shared.leases.is_revoking();
        let wait = if is_revoking { self.pipeline.longest_wait(now) } else { Duration::ZERO };
        JournalAnswers { last: now, wait }
    }

    fn activity(&self) -> Activity {
        let pending = self.backlog.pending() + self.pipeline.commands();
        let oldest_append = self.pipeline.oldest_sent_at();
        Activity { role: self.role, leader_lost: self.leader_lost, oldest_append, pending }
    }

    pub(crate) fn publish_status(&self) {
        self.shared.status.lock().update(self.state(), self.activity());
    }

    /// Stops the member and fails all queued requests with the error that it returns. Appends in
    /// flight still complete, unless the journal has lost entries.
    pub(crate) fn stop(&mut self, reason: StopReason, mut why: String) -> EngineError {
        if reason == StopReason::Diverged {
            let slot = self.state().slot();
            let revision = self.state().revision();
            why = format!(
                "the journal's database has lost entries: {why}. This member has applied all up \
                 to slot {slot} (revision {revision})"
            );
            // From here on no read is served, and the applier saves the state when it closes.
            self.shared.diverged.get_or_init(|| why.clone());
        }

        if reason != StopReason::Removed && self.state().superseded().is_none() {
            tracing::error!(error = %why, "this member stops");
        }

        // The inbox is closed before it is emptied, so that no request is left in it without a
        // response.
        self.stopped = true;
        self.shared.status.lock().stop_reason.get_or_insert(reason);
        self.shared.inbox.close();
        self.take_requests();

        let error = EngineError::Unavailable(why);
        self.backlog.fail(&error, |_| true);
        if reason == StopReason::Diverged {
            self.abort(&error);
        }
        error
    }

    /// Fails every request and stops waiting for the journal. Entries in flight may still become
    /// durable.
    pub(super) fn abort(&mut self, error: &EngineError) {
        self.stopped = true;
        for append in self.pipeline.abandon() {
            self.fail(append, error);
        }
        self.backlog.fail(error, |_| true);
    }
}

impl Drop for Node {
    /// Drops the requests that are still in the inbox, which fails their clients.
    fn drop(&mut self) {
        self.shared.inbox.close();
        self.take_requests();
    }
}
