//! Decides where a follower's entries come from, so that each crosses to a region once.
//!
//! Of the members of a region other than the leader's, the one with the lowest id is the *relay*,
//! observers last.
//! Each member works that out from the leader's overview. The others connect to the relay as well,
//! and once its entries fit, they tell the leader to send none.
//!
//! A relay is only a short cut. It passes on committed entries, which are checked like the leader's
//! (`catch_up`), and commands and reads do not pass through it. At the first gap or delay its
//! members go back to the leader, which sends all that they have missed.

use std::mem::discriminant;
use std::time::Duration;

use state::MemberId;

use super::catch_up::CatchUp;
use super::event::{Action, Step};
use super::geography::Geography;
use crate::replication::message::{FollowerMessage, Reach, Wants};

/// A relay is left if an entry of the leader's takes this much longer through it than the relay's
/// own lag explains. On a narrow link all lag, and going back to the leader would make that worse.
const MAX_RELAY_DELAY: Duration = Duration::from_millis(250);
/// The pause after a relay has refused, which it does until it has heard that it is one.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The pause after a relay has failed in use.
const AVOID_FOR: Duration = Duration::from_secs(10);

/// A follower's sources of entries.
pub(super) struct Sources {
    /// What the leader was told last.
    wants: Wants,
    relay: Relay,
    no_relay_before: Duration,
    is_relaying: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Relay {
    None,
    /// The leader still sends the entries too.
    Trying(MemberId),
    InUse(MemberId),
}

impl Sources {
    pub(super) fn new() -> Self {
        Self {
            wants: Wants::NewEntries,
            relay: Relay::None,
            no_relay_before: Duration::ZERO,
            is_relaying: false,
        }
    }

    pub(super) fn relay_in_use(&self) -> Option<MemberId> {
        match self.relay {
            Relay::InUse(member) => Some(member),
            _ => None,
        }
    }

    /// True if this member has asked to get every entry without reading the journal.
    pub(super) fn is_supplied(&self) -> bool {
        self.wants != Wants::NewEntries
    }

    /// The wish for the hello of a new connection.
    pub(super) fn first_wish(&mut self, step: &Step<'_>, geography: &Geography) -> Wants {
        self.wants = self.wish(step, geography);
        self.wants
    }

    fn wish(&self, step: &Step<'_>, geography: &Geography) -> Wants {
        if self.relay_in_use().is_some() {
            Wants::NoEntries
        } else if geography.is_far(step.config.member)
            || geography.relay().is_some()
            || step.lacks_journal()
        {
            Wants::EntriesAfter(step.applied())
        } else {
            Wants::NewEntries
        }
    }

    /// Brings the connections in line with the map. `overdue` is for how long an entry has been
    /// missing. Call this only if the leader has sent an overview.
    pub(super) fn review(
        &mut self,
        step: &mut Step<'_>,
        geography: &Geography,
        catch_up: &mut CatchUp,
        overdue: Duration,
    ) {
        let relay = geography.relay();
        self.set_relaying(step, relay == Some(step.config.member));
        let relay = relay.filter(|relay| *relay != step.config.member);

        match (self.relay, relay) {
            (Relay::None, Some(member)) if step.now >= self.no_relay_before => {
                catch_up.relay_changed();
                step.push(Action::ConnectToRelay(step.dial(member, Reach::Relay)));
                self.relay = Relay::Trying(member);
            }
            (Relay::Trying(member) | Relay::InUse(member), _) if relay != Some(member) => {
                self.leave_relay(step);
            }
            (Relay::Trying(member), _) if catch_up.is_level_with_relay(step) => {
                self.relay = Relay::InUse(member);
            }
            (Relay::InUse(member), _) if overdue > MAX_RELAY_DELAY + geography.lag(member) => {
                self.relay_failed(step)
            }
            _ => {}
        }

        let wish = self.wish(step, geography);
        if discriminant(&wish) != discriminant(&self.wants) {
            self.wants = wish;
            step.push(Action::SendToLeader(FollowerMessage::Wants(wish)));
        }
    }

    /// The relay is gone, late, or has left a gap. [`Sources::review`] then tells the leader.
    pub(super) fn relay_failed(&mut self, step: &mut Step<'_>) {
        let pause = match self.relay {
            Relay::InUse(member) => {
                tracing::info!(relay = %member, "leaving the relay for the leader");
                AVOID_FOR
            }
            _ => RETRY_PAUSE,
        };
        self.no_relay_before = step.now + pause;
        self.leave_relay(step);
    }

    /// Without the leader, this member is no relay. It keeps listening to its own, which may be
    /// about to pass on the entry that has ended the epoch.
    pub(super) fn leader_lost(&mut self, step: &mut Step<'_>) {
        if let Relay::InUse(member) = self.relay {
            self.relay = Relay::Trying(member);
        }
        self.set_relaying(step, false);
    }

    fn leave_relay(&mut self, step: &mut Step<'_>) {
        if std::mem::replace(&mut self.relay, Relay::None) != Relay::None {
            step.push(Action::DisconnectFromRelay);
        }
    }

    fn set_relaying(&mut self, step: &mut Step<'_>, is_relaying: bool) {
        if std::mem::replace(&mut self.is_relaying, is_relaying) != is_relaying {
            step.push(if is_relaying { Action::StartRelaying } else { Action::StopRelaying });
        }
    }
}
