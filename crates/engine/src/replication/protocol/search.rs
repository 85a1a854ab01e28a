//! Finds the new leader for a member that has lost the journal.
//!
//! Such a member cannot read the claim that has ended its epoch. So it calls the other members in
//! turn as if they led. The one that does sends it all entries that it lacks, and with the claim
//! among them it becomes that leader's follower like any other.

use std::time::Duration;

use journal::remote::EntryId;
use state::MemberId;

use super::catch_up::CatchUp;
use super::event::{Action, Event, Step};
use crate::entries::Stored;
use crate::replication::message::{LeaderMessage, Position, Reach, Wants};

/// The pause between two calls is this part of the search so far, and at most the limit.
const PAUSE_DIVISOR: u32 = 2;
const PAUSE_LIMIT: Duration = Duration::from_secs(2);

/// One search, which ends with the epoch or when the journal is back.
pub(super) struct Search {
    began: Duration,
    called: Option<MemberId>,
    /// `None` while a call is under way.
    next_call: Option<Duration>,
    /// The last entry that was sent or named in that call.
    last: Option<EntryId>,
}

impl Search {
    pub(super) const fn new(now: Duration) -> Self {
        Self { began: now, called: None, next_call: Some(now), last: None }
    }

    pub(super) fn handle(
        &mut self,
        step: &mut Step<'_>,
        event: &Event<'_>,
        catch_up: &mut CatchUp,
    ) {
        match event {
            Event::Tick if self.next_call.is_some_and(|at| at <= step.now) => self.call_next(step),
            Event::SearchFailed => self.pause(step),
            Event::Found(LeaderMessage::Continues(Position { slot, nonce })) => {
                self.last = Some(EntryId { slot: *slot, nonce: Some(*nonce) });
            }
            Event::Found(LeaderMessage::Entry { slot, nonce, body }) => {
                let stored = Stored { slot: *slot, nonce: *nonce, body };
                if !catch_up.apply_if_fitting(step, &mut self.last, stored) {
                    step.push(Action::EndSearch);
                    self.pause(step);
                }
            }
            _ => {}
        }
    }

    fn pause(&mut self, step: &Step<'_>) {
        self.next_call = Some(step.now + (step.since(self.began) / PAUSE_DIVISOR).min(PAUSE_LIMIT));
    }

    fn call_next(&mut self, step: &mut Step<'_>) {
        let cluster = step.cluster();
        let mut candidates = cluster.members().keys().copied().filter(|id| {
            *id != step.config.member
                && cluster.leader() != Some(*id)
                && step.fault_of(*id).is_none()
        });
        let first = candidates.clone().next();
        let Some(member) = candidates.find(|id| Some(*id) > self.called).or(first) else { return };

        *self = Self { called: Some(member), next_call: None, last: None, ..*self };
        let wants = Wants::EntriesAfter(step.applied());
        let reach = Reach::Leader { is_observer: step.config.is_observer, wants };
        step.push(Action::Search(step.dial(member, reach)));
    }
}
