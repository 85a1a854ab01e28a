//! A follower's failure detector: decides when the leader must be replaced.
//!
//! There are no votes. A follower that finds the leader dead appends a claim, and the journal
//! grants the first that gets a slot. A mistake is therefore safe, but not free: the commands in
//! flight are ordered again, and leases in use get their full time back. The rules here keep
//! three situations from causing elections that would not help:
//!
//! * Several followers notice the same failure. Each waits a little longer than the one before it
//!   ([`stagger`]).
//! * The journal is away for all members. The leader is *excused* until it has had time to see the
//!   journal return.
//! * Only the network between two members is broken. A follower that has never reached a new
//!   leader works around it instead of taking the epoch back (`detachment`).
//!
//! `caution` adds the rules for a leader in another region. On a host, the leader is also judged by
//! the host's verdicts, which come sooner than any time-out here.

use std::time::Duration;

use super::catch_up::SLOW_POLL;
use super::contact::patience;
use super::event::{Config, Step};
use super::geography::Geography;
use crate::verdicts::PeerFault;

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
    /// Its host says that it lacks the journal or its disk.
    Unfit,
}

/// The signs of life of one epoch's leader.
pub(super) struct FailureDetector {
    /// This member has seen the epoch begin, and has had no message of its leader.
    is_unreached: bool,
    /// True from the member's start until its first tick or message.
    is_starting: bool,
    last_tick: Duration,
    /// When this member went on after a whole time-out without a tick. Only the first time in a
    /// silence counts, so that a member whose ticks are all late still claims.
    resumed: Option<Duration>,
    last_message: Duration,
    /// The last message, or the last moment at which the leader's host stood in for one.
    last_heard: Duration,
    last_applied: Duration,
    /// When a read of the journal last found new entries.
    last_progress: Option<Duration>,
    /// Set from the loss of the connection until the leader's next message.
    disconnection: Option<Disconnection>,
    /// Until when the leader is excused, because the journal was away for this member too.
    excused_until: Option<Duration>,
    /// The journal has answered since then. A journal that is always slow excuses a silent leader
    /// only once.
    is_excuse_final: bool,
    /// When the leader last refused a connection, as it does while it lacks the journal.
    last_refusal: Option<Duration>,
}

/// A time without a connection to the leader.
#[derive(Clone, Copy)]
struct Disconnection {
    since: Duration,
    failed_attempts: u32,
}

impl Disconnection {
    fn since(now: Duration) -> Self {
        Self { since: now, failed_attempts: 0 }
    }
}

impl FailureDetector {
    pub(super) fn new(now: Duration, epoch_began: Option<Duration>) -> Self {
        Self {
            is_unreached: epoch_began.is_some(),
            is_starting: epoch_began.is_none(),
            last_tick: now,
            resumed: None,
            last_message: now,
            last_heard: now,
            last_applied: now,
            last_progress: None,
            disconnection: None,
            excused_until: None,
            is_excuse_final: false,
            last_refusal: None,
        }
    }

    /// The silence counts from a member's first tick. The rest of its start may have taken long,
    /// and it had no connection on which the leader could have sent anything.
    pub(super) fn ticked(&mut self, step: &Step<'_>) {
        let now = step.now;
        if std::mem::take(&mut self.is_starting) {
            self.last_message = now;
            self.last_heard = now;
        } else if step.since(self.last_tick) >= step.config.election_timeout {
            self.resumed = self.resumed.filter(|at| *at > self.last_heard).or(Some(now));
        }
        self.last_tick = now;
    }

    pub(super) fn message_received(&mut self, now: Duration) {
        self.is_starting = false;
        self.is_unreached = false;
        self.last_message = now;
        self.last_heard = now;
        self.disconnection = None;
        self.excused_until = None;
        self.is_excuse_final = false;
    }

    /// The connection is open or opening, and the leader's host has been answering until `now`.
    pub(super) fn host_answered(&mut self, now: Duration) {
        self.last_heard = now;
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

    /// True if a connection has broken or failed since the leader's last message.
    pub(super) fn has_lost_connection(&self) -> bool {
        self.disconnection.is_some()
    }

    pub(super) fn has_failed_to_connect(&self) -> bool {
        self.disconnection.is_some_and(|it| it.failed_attempts > 0)
    }

    pub(super) fn disconnected(&mut self, now: Duration) {
        self.disconnection = Some(Disconnection::since(now));
    }

    pub(super) fn connect_failed(&mut self, now: Duration, is_refusal: bool) {
        if is_refusal {
            self.last_refusal = Some(now);
        }
        self.disconnection.get_or_insert(Disconnection::since(now)).failed_attempts += 1;
    }

    /// Judges the leader. `blocked` is how long a forwarded command has waited while the journal
    /// was reachable, and `expected` how long its append should take. A learner or an observer
    /// never finds a failure, because it may not lead.
    pub(super) fn failure(
        &self,
        step: &Step<'_>,
        geography: &Geography,
        blocked: Duration,
        expected: impl FnOnce() -> Duration,
    ) -> Option<Failure> {
        let timeout = step.config.election_timeout;
        let delay = stagger(step, geography)?;
        let staggered = |limit: Duration| limit.saturating_add(delay);
        let silence = step.since(self.last_heard);

        // The state itself says that nobody leads, so there is no leader to wait for or to excuse.
        if step.cluster().leader().is_none() && silence >= staggered(timeout / 20) {
            return Some(Failure::Removed);
        }
        if let Some(failure) = self.reported_failure(step, geography) {
            return Some(failure);
        }
        // A claim would only wait for the journal, and depose a healthy leader when that is back.
        if step.lacks_journal() || self.is_excused(step, geography) {
            return None;
        }
        // A member that was suspended could hear nothing, and must first read or connect again.
        let has_listened = self.resumed.is_none_or(|at| step.since(at) >= timeout / 2);
        if silence >= staggered(timeout) && has_listened {
            return Some(Failure::Silent);
        }

        // Failing connections say more than silence, so they shorten the wait. A single failure
        // may be an accident.
        if let Some(Disconnection { since, failed_attempts }) = self.disconnection
            && failed_attempts >= 2
            && step.since(since) >= staggered(timeout / 5)
        {
            return Some(Failure::Unreachable);
        }

        // A leader that commits other entries is busy, not stalled, so each entry restarts the
        // wait.
        let waited = blocked.min(step.since(self.last_applied));
        let overdue = waited.saturating_sub(staggered(2 * timeout));
        (!overdue.is_zero() && overdue > expected()).then_some(Failure::Stalled)
    }

    /// The failure that this member's host has found. It is not staggered, because a follower
    /// that loses the slot thereby learns the winner soonest.
    fn reported_failure(&self, step: &Step<'_>, geography: &Geography) -> Option<Failure> {
        if step.local.verdicts.own.is_some() {
            return None;
        }

        // A long link loses a packet now and then, and a message proves the verdict out of date.
        let timeout = step.config.election_timeout;
        let is_quiet = match geography.distance_to_remote_leader() {
            Some(_) => step.since(self.last_heard) >= timeout / 2,
            None => self.has_lost_connection() || step.since(self.last_message) >= timeout / 5,
        };
        match step.leader_fault()? {
            PeerFault::Silent if is_quiet => Some(Failure::Silent),
            PeerFault::Unfit if !geography.is_far(step.config.member) => Some(Failure::Unfit),
            _ => None,
        }
    }

    /// A leader in another region may have vanished together with the database's primary, and then
    /// every moment counts. So it is excused only while it shows that it runs.
    fn is_excused(&self, step: &Step<'_>, geography: &Geography) -> bool {
        let is_alive =
            self.last_refusal.is_some_and(|at| step.since(at) < step.config.election_timeout);
        self.excused_until.is_some_and(|until| step.now < until)
            && (is_alive || geography.distance_to_remote_leader().is_none())
    }

    /// True if the leader has taken over while this member ran, and was never heard. Then the way
    /// between the two is more likely at fault than the leader.
    pub(super) const fn is_unreached(&self) -> bool {
        self.is_unreached
    }

    /// True if the leader counts as silent at `moment`, unless it sends something before.
    pub(super) fn is_silent_by(&self, config: &Config, moment: Duration) -> bool {
        moment.saturating_sub(self.last_heard) >= config.election_timeout
    }

    pub(super) fn has_recent_message(&self, step: &Step<'_>) -> bool {
        step.since(self.last_heard) < step.config.election_timeout
    }

    /// The time since the leader's last message.
    pub(super) fn silence(&self, now: Duration) -> Duration {
        now.saturating_sub(self.last_heard)
    }

    /// The time since a message or the journal has shown a leader at work.
    pub(super) fn since_last_sign(&self, now: Duration) -> Duration {
        now.saturating_sub(self.last_heard.max(self.last_progress.unwrap_or_default()))
    }
}

/// How long a follower on a host puts up with a failure while none of its clients needs a leader.
///
/// Elections in hundreds of accounts at once would delay those that are waited for, and make
/// further hosts look silent. So the others are spread out, and most never take place, because the
/// host was only busy or is reached another way.
pub(super) fn idle_delay(config: &Config, failure: Failure) -> Duration {
    let least = match failure {
        Failure::Removed | Failure::Stalled => Duration::ZERO,
        // The leader's own clients may be waiting.
        Failure::Unfit => config.election_timeout / 3,
        Failure::Silent | Failure::Unreachable => config.election_timeout * 3,
    };
    least + least * (config.session % 100) as u32 / 100
}

/// This member's extra wait by its rank among those that may lead, so that two rarely claim at
/// once. Far members come last. `None` for a learner or an observer.
fn stagger(step: &Step<'_>, geography: &Geography) -> Option<Duration> {
    let voters = step.cluster().members().keys().copied();
    let voters = voters.filter(|id| step.cluster().may_lead(*id) && !geography.is_observer(*id));
    let own = voters.clone().find(|id| *id == step.config.member)?;

    let order = |id| (geography.is_far(id), id);
    let rank = voters.filter(|id| order(*id) < order(own)).count() as u32;
    Some(step.config.election_timeout / 10 * u32::min(rank, 10))
}
