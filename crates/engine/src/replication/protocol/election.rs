//! A follower's failure detector: decides when the leader must be replaced.

use std::time::Duration;

use super::catch_up::SLOW_POLL;
use super::contact::patience;
use super::event::{Config, Step};

/// A new leader that appends is not replaced for this many election time-outs. Otherwise two
/// members that cannot reach each other would take turns for ever.
const GRACE_TIMEOUTS: u32 = 10;

/// The reason to replace the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// It was removed from the cluster.
    Removed,
    /// It has sent nothing for an election time-out.
    Silent,
    /// Connections to it fail, which suggests that its process has ended.
    Unreachable,
    /// It sends heartbeats but appends nothing: it is cut off from the journal, and this member is
    /// not.
    Stalled,
}

/// The signs of life of one epoch's leader.
pub(super) struct FailureDetector {
    /// `None` if the member started within the epoch.
    epoch_began: Option<Duration>,
    last_message: Duration,
    last_applied: Duration,
    /// When a read of the journal last found new entries.
    last_progress: Option<Duration>,
    /// Since when there is no connection, and the failed attempts since then.
    outage: Option<(Duration, u32)>,
    /// Until when the leader is excused, because the journal was away for this member too.
    excused_until: Option<Duration>,
    /// The journal has answered since then. A journal that is always slow excuses a silent leader
    /// only once.
    is_excuse_final: bool,
}

impl FailureDetector {
    pub(super) fn new(now: Duration, epoch_began: Option<Duration>) -> Self {
        Self {
            epoch_began,
            last_message: now,
            last_applied: now,
            last_progress: None,
            outage: None,
            excused_until: None,
            is_excuse_final: false,
        }
    }

    pub(super) fn message_received(&mut self, now: Duration) {
        self.last_message = now;
        self.outage = None;
        self.excused_until = None;
        self.is_excuse_final = false;
    }

    /// Notes for how long this member has been waiting for the journal. If the journal is away for
    /// all, the leader sends its followers away, and needs a moment to notice its return. Replacing
    /// it then would gain nothing.
    pub(super) fn journal_waited(&mut self, step: &Step<'_>, wait: Duration) {
        // The leader's wait may have begun one read earlier.
        if wait + SLOW_POLL < patience(&step.config) {
            self.is_excuse_final = self.excused_until.is_some();
        } else if !self.is_excuse_final {
            self.excused_until = Some(step.now + patience(&step.config) / 2);
        }
    }

    pub(super) fn entry_applied(&mut self, now: Duration) {
        self.last_applied = now;
    }

    pub(super) fn journal_advanced(&mut self, now: Duration) {
        self.last_progress = Some(now);
    }

    pub(super) fn disconnected(&mut self, now: Duration) {
        self.outage = Some((now, 0));
    }

    pub(super) fn connect_failed(&mut self, now: Duration) {
        self.outage.get_or_insert((now, 0)).1 += 1;
    }

    /// Judges the leader. `blocked` is how long a forwarded command has waited while the journal
    /// was reachable, and `expected` how long its append should take. A learner never finds a
    /// failure, because it may not lead.
    pub(super) fn failure(
        &self,
        step: &Step<'_>,
        blocked: Duration,
        expected: impl FnOnce() -> Duration,
    ) -> Option<Failure> {
        let (timeout, delay) = (step.config.election_timeout, stagger(step)?);
        let (silence, after) =
            (step.since(self.last_message), |limit: Duration| limit.saturating_add(delay));
        if step.cluster().leader().is_none() && silence >= after(timeout / 20) {
            Some(Failure::Removed)
        } else if self.excused_until.is_some_and(|until| step.now < until) {
            None
        } else if silence >= after(timeout) {
            Some(Failure::Silent)
        } else if self.outage.is_some_and(|(since, attempts)| {
            attempts >= 2 && step.since(since) >= after(timeout / 5)
        }) {
            Some(Failure::Unreachable)
        } else {
            let waited = blocked.min(step.since(self.last_applied));
            let overdue = waited.saturating_sub(after(2 * timeout));
            (!overdue.is_zero() && overdue > expected()).then_some(Failure::Stalled)
        }
    }

    /// True if the leader is new and the journal shows that it appends.
    pub(super) fn is_in_grace(&self, step: &Step<'_>) -> bool {
        let timeout = step.config.election_timeout;
        self.last_progress.is_some_and(|moment| step.since(moment) < 2 * timeout)
            && self.epoch_began.is_some_and(|moment| step.since(moment) < GRACE_TIMEOUTS * timeout)
    }

    pub(super) fn has_recent_message(&self, step: &Step<'_>) -> bool {
        step.since(self.last_message) < step.config.election_timeout
    }

    pub(super) fn has_lost_leader(&self, config: &Config, now: Duration) -> bool {
        let last_sign = self.last_message.max(self.last_progress.unwrap_or_default());
        now.saturating_sub(last_sign) > 2 * config.election_timeout
    }
}

/// This member's extra wait by its rank among the voters, so that two rarely claim at once. `None`
/// for a learner.
fn stagger(step: &Step<'_>) -> Option<Duration> {
    let voters = step.cluster().members().iter().filter(|(_, member)| !member.learner);
    let (rank, _) = (0..).zip(voters).find(|(_, (id, _))| **id == step.config.member)?;
    Some(step.config.election_timeout / 10 * u32::min(rank, 10))
}
