//! The commit loop: the one task that changes a member's state.
//!
//! Each turn takes the new requests, lets the coordinator append or forward them, and then waits
//! for one event. A batch is whatever has arrived while the entry before became durable. So a lone
//! request is appended at once, and under load hundreds share an append. Only a steady stream of
//! writes to a shared journal makes the leader wait for more (`gathering`).
//!
//! The next batch is appended before the entry that has just become durable is applied, so that the
//! journal and the state machine work at the same time. That is possible because an entry holds
//! requests and not their effects, and so does not depend on the state.

use std::sync::Arc;
use std::time::Duration;

use basics::EngineError;
use futures::future::OptionFuture;
use journal::{JournalError, StoreFailure};
use state::Timeline;
use tokio::time::{Interval, MissedTickBehavior, sleep_until};

use super::applier::EntryTimes;
use super::coordinator::Coordinator;
use super::node::Node;
use super::outages::TICK;
use super::pipeline::{InFlight, transient};
use super::rest::{Rest, Waking};
use crate::append::AppendOutcome;
use crate::status::{Role, StopReason};

/// How long a shutdown waits for the appends in flight.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);
/// The queries that run between two entries.
const QUERIES_PER_TURN: usize = 256;
/// The least time between two log lines about refused appends: the log may be on the same full
/// disk.
const REFUSAL_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The name of this task in a [`StoreFailure`].
const PART: &str = "the commit loop";

/// Runs until the inbox is closed and every accepted request has its response, or until the store
/// fails.
pub(crate) async fn run(node: Node, coordinator: impl Coordinator) {
    let signal = node.shared.options.failure.clone();
    let mut commit_loop =
        CommitLoop { node, coordinator, refusals: LogLimit::default(), closed_at: None };

    tokio::select! {
        biased;
        _ = signal.wait() => {}
        () = signal.guard_task(PART, commit_loop.run()) => {}
    }

    // Each step has a guard of its own. After a panic the next may well panic too, and a panic in a
    // destructor that runs because of another panic would abort the process.
    if let Some(failure) = signal.get() {
        signal.guard(PART, || commit_loop.fail(&failure));
    }
    // Also after a failure: the threads that write checkpoints and values must end before the
    // directory is unlocked.
    let node = &mut commit_loop.node;
    let close = async {
        let is_silent = match node.journal_answers {
            Some(answers) if signal.get().is_none() => {
                answers.are_missing(&*node.pipeline.journal).await
            }
            _ => false,
        };
        node.applier.close(is_silent).await;
    };
    signal.guard_task(PART, close).await;
    signal.guard(PART, || drop(commit_loop));
}

struct CommitLoop<C> {
    node: Node,
    coordinator: C,
    refusals: LogLimit,
    /// The first tick that found the inbox closed.
    closed_at: Option<Duration>,
}

impl<C: Coordinator> CommitLoop<C> {
    async fn run(&mut self) {
        let mut tick = interval(TICK);
        let mut coordinator_tick = interval(C::TICK.unwrap_or(TICK));
        let shared = Arc::clone(&self.node.shared);
        let mut rest = Rest::new(&shared.options);
        loop {
            if let Some(timeline) = self.node.state().superseded() {
                self.make_way_for(timeline);
                break;
            }

            self.node.attune_to_journal();
            let closed = self.node.take_requests();
            self.run_queries();
            self.dispatch();
            if closed && self.is_drained() {
                break;
            }

            let Self { node, coordinator, .. } = &mut *self;
            let has_work = node.state().needs_maintenance() || !node.queries.is_empty();
            let missing_bytes = node.missing_bytes();
            let gathered = OptionFuture::from(node.gathering.deadline().map(sleep_until));
            let needs_ticks = !node.stopped && !coordinator.is_calm(node);

            // Rare events go first, or a busy inbox would starve them. Freeing compacted history
            // goes last, so it fills the time in which nothing else is ready. The branches that
            // lose are dropped, so each must be cancel safe.
            tokio::select! {
                biased;
                _ = tick.tick() => {
                    self.tick();
                    if let Some(rest) = &mut rest
                        && let Some(waking) = rest.wait(&mut self.node, &mut self.coordinator).await
                    {
                        // After a lone request the member thus wakes only once more, to rest again.
                        let pause = if waking == Waking::Request { TICK } else { Duration::ZERO };
                        tick.reset_after(pause);
                        coordinator_tick.reset_after(pause);
                    }
                }
                _ = coordinator_tick.tick(), if needs_ticks => {
                    coordinator.tick(node);
                }
                result = node.applier.checkpointer.finished() => {
                    node.applier.checkpoint_finished(result);
                }
                result = node.applier.mover.finished() => node.applier.move_finished(result),
                Some((append, outcome)) = node.pipeline.next() => {
                    self.complete(append, outcome).await;
                }
                Some(()) = gathered => node.advance_gathering(),
                input = coordinator.next_input(), if !node.stopped => {
                    coordinator.handle(node, input);
                }
                () = shared.inbox.changed(missing_bytes) => {}
                () = tokio::task::yield_now(), if has_work => node.maintain(),
            }
        }
        self.coordinator.shut_down(&mut self.node);
    }

    /// Fails every request at once. Entries in flight may still become durable, so their outcome is
    /// unknown.
    fn fail(&mut self, failure: &StoreFailure) {
        self.node.stop(StopReason::Failed, failure.to_string());
        self.node.abort(&EngineError::outcome_unknown());
    }

    /// Stops the member, whose next start loads the timeline's base. The entries in flight are void
    /// in that timeline.
    fn make_way_for(&mut self, timeline: Timeline) {
        tracing::warn!(
            last_revision = %self.node.state().revision(),
            revision = %timeline.first,
            "a new timeline replaces the store"
        );

        let why = "the member is loading a new timeline".to_owned();
        let error = self.node.stop(StopReason::Overtaken, why);
        self.node.abort(&error);
        self.node.queries.clear();
    }

    fn run_queries(&mut self) {
        if !self.node.applier.is_whole() {
            return self.node.queries.clear();
        }

        let count = self.node.queries.len().min(QUERIES_PER_TURN);
        for query in self.node.queries.drain(..count) {
            query(&self.node.applier.state);
        }
    }

    fn dispatch(&mut self) {
        if !self.node.stopped {
            self.coordinator.dispatch(&mut self.node);
        }
    }

    /// True if no request is left that this loop could still answer.
    fn is_drained(&self) -> bool {
        let node = &self.node;
        node.pipeline.is_empty()
            && (node.stopped || (node.queries.is_empty() && node.backlog.pending() == 0))
    }

    /// Acts on the outcome of the oldest append. An unknown outcome never gets here: see
    /// `append_until_known`.
    async fn complete(&mut self, append: InFlight, outcome: AppendOutcome) {
        match outcome {
            AppendOutcome::Committed => self.committed(append).await,
            AppendOutcome::Lost(entry, record) => {
                // The winner is applied first. It may end the epoch, and that decides which of the
                // batch's commands are this member's to retry.
                self.coordinator.apply_foreign(&mut self.node, (&record).into(), &entry);
                self.node.retry(append.entry.epoch, append.into_batch());
            }
            AppendOutcome::Refused(why) => self.refused(append, &why),
            AppendOutcome::Overtaken(why) => self.give_up(append, StopReason::Overtaken, why),
            AppendOutcome::Failed(why) => self.give_up(append, StopReason::Failed, why),
            AppendOutcome::Diverged(why) => self.give_up(append, StopReason::Diverged, why),
        }
    }

    /// Applies an entry of this member that has become durable, and responds to its clients.
    async fn committed(&mut self, append: InFlight) {
        let durable = self.node.shared.clock.monotonic();

        // The journal is given its next entry before this one is applied. Only a leader can do
        // that: what another member appends next depends on the outcome of this entry, which may be
        // its claim.
        if self.node.role == Role::Leader {
            self.node.take_requests();
            self.dispatch();
        }
        if !self.node.pipeline.is_empty() {
            // The journal's connection may run on this thread: let it send the next entry.
            tokio::task::yield_now().await;
        }

        let times = EntryTimes { append: Some(durable.saturating_sub(append.sent_at)), durable };
        self.coordinator.commit(&mut self.node, append, times);
        self.node.maintain();
        self.node.applier.checkpoint_if_due(self.node.role == Role::Leader);
    }

    /// Fails the clients of an entry that the journal has certainly not stored. The member goes on
    /// if the journal may take a later one.
    fn refused(&mut self, append: InFlight, why: &JournalError) {
        if let Some(suppressed) = self.refusals.allow(self.node.shared.clock.monotonic()) {
            let slot = append.record.slot;
            tracing::error!(
                %slot,
                error = %why,
                "left-out" = suppressed,
                "the journal refused a batch"
            );
        }

        let Some(error) = transient(why) else {
            return self.give_up(append, StopReason::Failed, why.to_string());
        };
        for append in self.node.pipeline.take_refused(append, self.node.applier.state.epoch()) {
            self.coordinator.refused(&mut self.node, &append.entry, &error);
            self.node.fail(append, &error);
        }
    }

    /// Stops the member because the journal takes no further entry from it.
    fn give_up(&mut self, append: InFlight, reason: StopReason, why: String) {
        let error = self.node.stop(reason, why);
        self.node.fail(append, &error);
        self.node.abort(&error);
    }

    fn tick(&mut self) {
        let now = self.node.shared.clock.monotonic();
        self.node.tick(now);
        if !self.node.stopped && self.coordinator.is_calm(&self.node) {
            self.coordinator.tick(&mut self.node);
        }

        // An append is repeated for as long as the journal is away, so a shutdown needs a limit of
        // its own.
        if self.node.shared.inbox.is_closed()
            && now.saturating_sub(*self.closed_at.get_or_insert(now)) >= SHUTDOWN_GRACE
        {
            tracing::warn!(
                entries = self.node.pipeline.len(),
                "stopping before the journal has answered"
            );
            self.node.abort(&EngineError::outcome_unknown());
        }
    }
}

fn interval(period: Duration) -> Interval {
    let mut interval = tokio::time::interval(period);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    interval
}

/// Allows one log line in each [`REFUSAL_LOG_INTERVAL`].
#[derive(Default)]
struct LogLimit {
    last: Option<Duration>,
    suppressed: u64,
}

impl LogLimit {
    /// If a line is allowed now, returns the number of lines suppressed since the last one.
    fn allow(&mut self, now: Duration) -> Option<u64> {
        if self.last.is_some_and(|last| now.saturating_sub(last) < REFUSAL_LOG_INTERVAL) {
            self.suppressed += 1;
            return None;
        }
        self.last = Some(now);
        Some(std::mem::take(&mut self.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_logged_once_in_an_interval() {
        let mut limit = LogLimit::default();
        let now = Duration::from_secs(100);
        assert_eq!(limit.allow(now), Some(0));
        for _ in 0..1000 {
            assert_eq!(limit.allow(now + REFUSAL_LOG_INTERVAL / 2), None);
        }
        assert_eq!(limit.allow(now + REFUSAL_LOG_INTERVAL), Some(1000));
        assert_eq!(limit.allow(now + 3 * REFUSAL_LOG_INTERVAL), Some(0));
    }
}
