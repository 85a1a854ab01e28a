//! Shares the journal between members that append without being able to talk to each other.
//!
//! A member that appends without a pause is always one round trip ahead, and wins every slot. So
//! each appends for one *turn*, and then leaves a *gap* in which another can read to the end of the
//! journal and take a slot. It goes on when each of its rivals has had a turn, or when a gap has
//! stayed unused. Busy members thereby fall into a fixed order, which matters because a lost slot
//! costs several round trips.
//!
//! Entries do not name their author, so turns are told apart by the time in them. A mistake in
//! that costs time, and nothing more.

use std::time::Duration;

use state::{Entry, Timestamp};

use super::event::Step;
use super::geography::Geography;

/// For how long a member may start appends in one turn. On a distant journal, that is one entry.
pub(super) const TURN: Duration = Duration::from_millis(225);
/// A gap lasts for this many appends. A rival may need five round trips: it loses a slot, asks
/// who has won it, reads that entry, finds no further one, and appends. Its reads may also wait for
/// those of its clients.
pub(super) const GAP_APPENDS: u32 = 6;
/// Just under a tick, so that on a near journal a gap ends with the next one.
const MIN_GAP: Duration = Duration::from_millis(20);
/// No gap is longer than this many election time-outs, so that a request outlasts it.
const MAX_GAP_TIMEOUTS: u32 = 3;

/// By how much a gap may exceed its limit on a near journal.
///
/// An append to a bucket takes two round trips. A distance is the least of several, so an outage
/// does not lengthen it. A member that does not know the leader's distance goes by its own.
pub(super) fn extra_gap(step: &Step<'_>, geography: &Geography) -> Duration {
    let mut members = step.cluster().leader().into_iter().chain([step.config.member]);
    let distance = members.find_map(|member| geography.journal_distance(member));
    let gap = 2 * GAP_APPENDS * distance.unwrap_or_default();
    let timeout = step.config.election_timeout;
    gap.min(MAX_GAP_TIMEOUTS * timeout).saturating_sub(near_gap_limit(timeout))
}

fn near_gap_limit(election_timeout: Duration) -> Duration {
    election_timeout / 4
}

/// The limit keeps a slow append during an outage from causing an election.
fn gap_length(append: Duration, election_timeout: Duration, extra: Duration) -> Duration {
    append.saturating_mul(GAP_APPENDS).max(MIN_GAP).min(near_gap_limit(election_timeout) + extra)
}

/// How a member shares the journal at present.
#[derive(Clone, Copy)]
pub(super) struct Share {
    pub(super) turn: Duration,
    pub(super) gap: Duration,
    /// The turns of others after which the member goes on without a gap.
    pub(super) rivals: u32,
}

/// One member's turns.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Turns {
    /// When the present turn began, or the last one.
    began: Duration,
    /// True once this member's turn has won a slot. A turn without one may begin anew.
    has_won: bool,
    /// `None` before this member's first entry.
    since_own: Option<SinceOwn>,
    /// [`SinceOwn::prompt_turns`] as it was when this member's last turn won a slot.
    last_round: u32,
    /// The duration of this member's newest append.
    last_append: Duration,
}

/// What has happened since a member's newest entry.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct SinceOwn {
    is_answered: bool,
    other_turns: u32,
    /// The others' turns that followed without a gap. After a gap, the same member may go again.
    prompt_turns: u32,
    /// The time in the first entry of the others' newest turn.
    other_began: Option<Timestamp>,
    /// When the newest entry of any member was applied.
    last_entry: Duration,
}

impl Turns {
    /// The gap that this member's appends call for.
    pub(super) fn gap(&self, step: &Step<'_>, geography: &Geography) -> Duration {
        gap_length(self.last_append, step.config.election_timeout, extra_gap(step, geography))
    }

    /// The turns of others that are to be expected in this round. `None` until the leader has
    /// answered this member's last one.
    pub(super) fn expected_after_answer(&self) -> Option<u32> {
        self.since_own.filter(|since| since.is_answered).map(|_| self.last_round)
    }

    /// True if the member may start an append. Its next turn begins if that is due.
    pub(super) fn may_append(&mut self, step: &Step<'_>, share: Share) -> bool {
        let has_time = step.since(self.began) < share.turn;
        if !step.local.at_tail || (self.has_won && has_time) {
            return has_time;
        }

        let is_due = self.since_own.is_none_or(|since| {
            since.other_turns >= share.rivals || step.since(since.last_entry) >= share.gap
        });
        if is_due {
            self.began = step.now;
            self.has_won = false;
        }
        is_due
    }

    /// The leader's answer does not use up its turn, or its clients would get none on a distant
    /// journal.
    pub(super) fn own_entry_applied(&mut self, step: &Step<'_>, entry: &Entry, took: Duration) {
        self.last_append = took;
        if !self.has_won {
            if step.is_answer(entry) {
                return;
            }
            self.last_round = self.since_own.map_or(0, |since| since.prompt_turns);
        }
        self.has_won = true;
        self.since_own = Some(SinceOwn { last_entry: step.now, ..SinceOwn::default() });
    }

    pub(super) fn other_entry_applied(&mut self, step: &Step<'_>, entry: &Entry) {
        let Some(since) = &mut self.since_own else { return };
        let is_prompt = step.since(since.last_entry) < GAP_APPENDS * self.last_append;
        since.last_entry = step.now;
        since.is_answered |= step.is_answer(entry);

        let apart = |began: Timestamp| Duration::from_millis(entry.clock.0.abs_diff(began.0));
        if !step.is_answer(entry) && since.other_began.is_none_or(|began| apart(began) >= TURN) {
            since.other_began = Some(entry.clock);
            since.other_turns = since.other_turns.saturating_add(1);
            since.prompt_turns = since.prompt_turns.saturating_add(is_prompt.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_does_not_cause_a_long_gap() {
        let millis = Duration::from_millis;
        let timeout = Duration::from_secs(1);
        let [near, far] = [Duration::ZERO, millis(1750)];
        assert_eq!(gap_length(millis(1), timeout, near), millis(20));
        assert_eq!(gap_length(millis(40), timeout, near), millis(240));
        assert_eq!(gap_length(Duration::from_secs(10), timeout, near), millis(250));
        assert_eq!(gap_length(millis(200), timeout, far), millis(1200));
        assert_eq!(gap_length(Duration::from_secs(10), timeout, far), millis(2000));
    }
}
