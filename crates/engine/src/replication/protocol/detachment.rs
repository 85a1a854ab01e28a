//! Lets a leader and a member that cannot reach it work side by side, through the journal alone.
//!
//! If each of the two took the other for dead, they would take the lead from each other for as
//! long as the partition lasts. So a member that has never reached the leader of an epoch does not
//! claim the next one at once. It *detaches*, and appends the commands of its clients itself. The
//! leader *answers* such entries by repeating its claim, which changes nothing and which no other
//! member writes. Only a leader that does not answer is replaced.
//!
//! Both sides share the journal in `turns`.

use std::time::Duration;

use state::Entry;

use super::catch_up::{CatchUp, SLOW_POLL};
use super::event::{Action, Step};
use super::geography::Geography;
use super::leases::Renewals;
use super::turns::{GAP_APPENDS, Share, TURN, Turns, extra_gap};

/// An idle detached member appends an empty entry this often.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(3);
/// The leader takes turns for this long after the last sign of a detached member.
const SHARING_WINDOW: Duration = Duration::from_secs(10);
/// On a slow journal the window is as long as this many gaps.
const WINDOW_GAPS: u32 = 10;

/// The least time between two answers.
fn answer_interval(step: &Step<'_>) -> Duration {
    step.config.election_timeout / 4
}

/// A detached member's side.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Detached {
    announce_at: Duration,
    turns: Turns,
    /// Since when this member has appended, or has had to, without an answer.
    unanswered_since: Option<Duration>,
    pub(super) renewals: Renewals,
}

impl Detached {
    pub(super) fn new(now: Duration) -> Self {
        Self {
            announce_at: now,
            turns: Turns::default(),
            unanswered_since: None,
            renewals: Renewals::InMemory,
        }
    }

    fn unanswered_for(&self, step: &Step<'_>) -> Duration {
        self.unanswered_since.map_or(Duration::ZERO, |since| step.since(since))
    }

    /// A detached member does not know who else wants to append. So it waits for the leader's
    /// answer, and then for as many turns as it saw in the last round.
    fn share(&self, step: &Step<'_>, geography: &Geography) -> Share {
        let gap = self.turns.gap(step, geography);
        let others = step.cluster().members().len().saturating_sub(1) as u32;
        if let Some(expected) = self.turns.expected_after_answer() {
            return Share { turn: TURN, gap, rivals: expected.min(others) };
        }

        // A leader that is farther from the journal needs a longer gap than this member would.
        let is_answer_late = self.unanswered_for(step) > 2 * answer_interval(step);
        let least = if is_answer_late { answer_interval(step) } else { Duration::ZERO };
        Share { turn: TURN, gap: (2 * gap).max(least), rivals: others }
    }

    /// Appends the next entry, if one is due.
    pub(super) fn dispatch(&mut self, step: &mut Step<'_>, geography: &Geography) {
        if !step.local.has_backlog && step.now < self.announce_at {
            return;
        }

        let share = self.share(step, geography);
        if !self.turns.may_append(step, share) {
            return;
        }

        self.unanswered_since.get_or_insert(step.now);
        if step.local.has_backlog {
            step.push(Action::AppendOneBatch);
        } else {
            step.push(Action::Append(Vec::new()));
        }
    }

    pub(super) fn own_entry_applied(&mut self, step: &Step<'_>, entry: &Entry, took: Duration) {
        self.turns.own_entry_applied(step, entry, took);
        self.announce_at = step.now + ANNOUNCE_INTERVAL;
    }

    pub(super) fn other_entry_applied(&mut self, step: &mut Step<'_>, entry: &Entry) {
        self.turns.other_entry_applied(step, entry);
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
        let travel = 2 * GAP_APPENDS * catch_up.latency();
        // The entry and the answer may each wait for the turns of the others.
        let turns = 4 * extra_gap(step, geography);
        let waited = self.unanswered_for(step).min(catch_up.reachable_for(step));
        waited > SLOW_POLL + step.config.election_timeout + travel + turns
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
    turns: Turns,
    /// The members with which the leader takes turns, as of the last tick.
    rivals: u32,
    /// Another member has taken a slot, and may have taken further ones.
    behind: bool,
}

impl DetachedMembers {
    pub(super) const fn note_sign(&mut self, now: Duration) {
        self.last_sign = Some(now);
    }

    pub(super) fn other_entry_applied(&mut self, step: &Step<'_>, entry: &Entry) {
        self.note_sign(step.now);
        self.turns.other_entry_applied(step, entry);
        self.behind = true;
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
        self.turns.own_entry_applied(step, entry, took);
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
        self.last_entry.is_some_and(|at| step.since(at) < SHARING_WINDOW)
    }

    /// A detached member can tell the remaining time of a lease only if it sees every renewal.
    pub(super) const fn renewals(&self) -> Renewals {
        if self.last_entry.is_some() { Renewals::InJournal } else { Renewals::InMemory }
    }

    pub(super) const fn journal_read(&mut self) {
        self.behind = false;
    }

    /// Decides whether the leader takes turns with `rivals` members that may be detached.
    pub(super) fn tick(&mut self, step: &Step<'_>, geography: &Geography, rivals: u32) {
        let gap = self.turns.gap(step, geography);
        let window = SHARING_WINDOW.max(WINDOW_GAPS * gap);
        let has_sign = self.last_sign.is_some_and(|sign| step.since(sign) < window);
        self.rivals = if has_sign { rivals } else { 0 };
    }

    /// True if the leader may append now.
    pub(super) fn let_leader_append(
        &mut self,
        step: &mut Step<'_>,
        catch_up: &mut CatchUp,
        geography: &Geography,
    ) -> bool {
        if self.rivals == 0 {
            return true;
        }
        if self.behind {
            catch_up.read(step);
            return false;
        }

        // The absent members may just be dead, so the leader keeps half of the time at first.
        let gap = self.turns.gap(step, geography);
        let turn = if self.are_at_work(step) { TURN } else { TURN.max(gap) };
        self.turns.may_append(step, Share { turn, gap, rivals: self.rivals })
    }
}
