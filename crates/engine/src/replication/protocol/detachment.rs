//! Lets a leader and a member that cannot reach it work side by side, through the journal alone.
//!
//! If each of the two took the other for dead, they would take turns for as long as the partition
//! lasts. So a member that has never reached the leader of an epoch does not claim the next one at
//! once. It *detaches*, and appends the commands of its clients itself. The leader *answers* such
//! entries by repeating its claim, which changes nothing and which no other member writes. Only a
//! leader that does not answer is replaced.
//!
//! A member that appends without a pause is always one round trip ahead, and wins every slot. So
//! each side leaves gaps for the other: the leader at regular intervals, and a detached member
//! while an answer is late.

use std::time::Duration;

use state::Entry;

use super::catch_up::{CatchUp, SLOW_POLL};
use super::event::{Action, Step};
use super::geography::Geography;
use super::leases::Renewals;

/// An idle detached member appends an empty entry this often.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(3);
/// The leader pauses once in this many ticks, until `PAUSE_WINDOW` after the last sign of a
/// detached member.
const PAUSE_EVERY_TICKS: u32 = 10;
const PAUSE_WINDOW: Duration = Duration::from_secs(10);
/// On a slow journal the window is as long as this many pauses, half of which take place.
const WINDOW_PAUSES: u32 = 10;
/// A gap for the other side lasts for this many requests to the journal.
const GAP_ROUND_TRIPS: u32 = 5;
/// No pause is longer than this many election time-outs, so that a request outlasts it.
const MAX_PAUSE_TIMEOUTS: u32 = 3;

/// By how much the leader's pauses may exceed their limit on a near journal.
///
/// An append to a bucket takes two round trips. A distance is the least of several, so an outage
/// does not lengthen it. A member that does not know the leader's distance goes by its own.
pub(super) fn extra_pause(step: &Step<'_>, geography: &Geography) -> Duration {
    let mut members = step.cluster().leader().into_iter().chain([step.config.member]);
    let distance = members.find_map(|member| geography.journal_distance(member));
    let gap = 2 * GAP_ROUND_TRIPS * distance.unwrap_or_default();
    let timeout = step.config.election_timeout;
    gap.min(MAX_PAUSE_TIMEOUTS * timeout).saturating_sub(near_pause_limit(timeout))
}

/// The least time between two answers.
fn answer_interval(step: &Step<'_>) -> Duration {
    step.config.election_timeout / 4
}

/// A detached member's side.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Detached {
    announce_at: Duration,
    last_entry: Duration,
    /// Since when this member has appended, or has had to, without an answer.
    unanswered_since: Option<Duration>,
    pub(super) renewals: Renewals,
}

impl Detached {
    pub(super) const fn new(now: Duration) -> Self {
        Self {
            announce_at: now,
            last_entry: now,
            unanswered_since: None,
            renewals: Renewals::InMemory,
        }
    }

    fn unanswered_for(&self, step: &Step<'_>) -> Duration {
        self.unanswered_since.map_or(Duration::ZERO, |since| step.since(since))
    }

    /// Appends the next entry, if one is due.
    pub(super) fn dispatch(&mut self, step: &mut Step<'_>, catch_up: &CatchUp) {
        let is_answer_late = self.unanswered_for(step) > 2 * answer_interval(step);
        let gap = answer_interval(step).max(GAP_ROUND_TRIPS * catch_up.latency());
        let leaves_gap = is_answer_late && step.since(self.last_entry) < gap;
        if leaves_gap || (!step.local.has_backlog && step.now < self.announce_at) {
            return;
        }

        self.unanswered_since.get_or_insert(step.now);
        if step.local.has_backlog {
            step.push(Action::AppendOneBatch);
        } else {
            step.push(Action::Append(Vec::new()));
        }
    }

    pub(super) fn own_entry_applied(&mut self, now: Duration) {
        self.last_entry = now;
        self.announce_at = now + ANNOUNCE_INTERVAL;
    }

    pub(super) fn other_entry_applied(&mut self, step: &mut Step<'_>, entry: &Entry) {
        if !step.is_answer(entry) {
            return;
        }
        self.unanswered_since = None;
        if std::mem::replace(&mut self.renewals, Renewals::InJournal) == Renewals::InMemory {
            step.push(Action::CoverUnseenRenewals);
        }
    }

    /// True if the leader has had the time to find this member's entries and to answer them.
    pub(super) fn is_leader_overdue(
        &self,
        step: &Step<'_>,
        catch_up: &CatchUp,
        geography: &Geography,
    ) -> bool {
        let travel = 2 * GAP_ROUND_TRIPS * catch_up.latency();
        // The entry and the answer may each wait through a pause and the time between two.
        let pauses = 4 * extra_pause(step, geography);
        let waited = self.unanswered_for(step).min(catch_up.reachable_for(step));
        waited > SLOW_POLL + step.config.election_timeout + travel + pauses
    }
}

/// The leader's side.
#[derive(Default)]
pub(super) struct DetachedMembers {
    /// The last sign that a member may be detached.
    last_sign: Option<Duration>,
    /// When another member last appended, unless all have been connected since.
    last_entry: Option<Duration>,
    owes_answer: bool,
    no_answer_before: Duration,
    /// Set while the leader leaves the journal to detached members.
    paused_until: Option<Duration>,
    /// The time between two pauses grows with them, so that the leader keeps half of the journal.
    no_pause_before: Duration,
    /// Counts the ticks outside of pauses.
    ticks: u32,
    /// The duration of the leader's newest append.
    last_append: Duration,
}

impl DetachedMembers {
    pub(super) const fn note_sign(&mut self, now: Duration) {
        self.last_sign = Some(now);
    }

    /// Another member has appended while one was not connected.
    pub(super) const fn note_entry(&mut self, now: Duration) {
        self.last_entry = Some(now);
        self.owes_answer = true;
    }

    pub(super) const fn all_connected(&mut self) {
        self.last_entry = None;
        self.owes_answer = false;
    }

    pub(super) fn own_entry_applied(&mut self, step: &Step<'_>, entry: &Entry, took: Duration) {
        self.last_append = took;
        if step.is_answer(entry) {
            self.owes_answer = false;
            self.no_answer_before = step.now + answer_interval(step);
        }
    }

    pub(super) fn is_answer_due(&self, now: Duration) -> bool {
        self.owes_answer && now >= self.no_answer_before && !basics::planted("leader-never-answers")
    }

    /// True while further entries of theirs are to be expected.
    pub(super) fn are_at_work(&self, step: &Step<'_>) -> bool {
        self.last_entry.is_some_and(|at| step.since(at) < PAUSE_WINDOW)
    }

    /// A detached member can tell the remaining time of a lease only if it sees every renewal.
    pub(super) const fn renewals(&self) -> Renewals {
        if self.last_entry.is_some() { Renewals::InJournal } else { Renewals::InMemory }
    }

    pub(super) const fn have_turn(&self) -> bool {
        self.paused_until.is_some()
    }

    /// Ends a pause that is over, and begins one if it is due and there `may_be_any`.
    pub(super) fn tick(&mut self, step: &Step<'_>, geography: &Geography, may_be_any: bool) {
        if self.paused_until.is_some_and(|until| step.now < until) {
            return;
        }

        self.ticks = self.ticks.wrapping_add(1);
        let extra = extra_pause(step, geography);
        let length = pause_length(self.last_append, step.config.election_timeout, extra);
        let window = PAUSE_WINDOW.max(WINDOW_PAUSES * length);
        let pause = may_be_any
            && self.ticks.is_multiple_of(PAUSE_EVERY_TICKS)
            && step.now >= self.no_pause_before
            && self.last_sign.is_some_and(|sign| step.since(sign) < window);

        self.paused_until = pause.then(|| step.now + length);
        if pause {
            self.no_pause_before = step.now + length + extra.min(length);
        }
    }
}

/// The limit keeps a slow append during an outage from causing an election.
fn pause_length(append: Duration, election_timeout: Duration, extra: Duration) -> Duration {
    append.saturating_mul(GAP_ROUND_TRIPS).min(near_pause_limit(election_timeout) + extra)
}

fn near_pause_limit(election_timeout: Duration) -> Duration {
    election_timeout / 4
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_does_not_cause_a_long_pause() {
        let millis = Duration::from_millis;
        let timeout = Duration::from_secs(1);
        let [near, far] = [Duration::ZERO, millis(1750)];
        assert_eq!(pause_length(millis(5), timeout, near), millis(25));
        assert_eq!(pause_length(millis(40), timeout, near), millis(200));
        assert_eq!(pause_length(Duration::from_secs(10), timeout, near), millis(250));
        assert_eq!(pause_length(millis(200), timeout, far), millis(1000));
        assert_eq!(pause_length(Duration::from_secs(10), timeout, far), millis(2000));
    }
}
