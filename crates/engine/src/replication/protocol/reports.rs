//! A follower's reports to the leader. Their answers measure its distance and its lag.

use std::time::Duration;

use journal::Slot;
use state::MemberId;

use super::event::{Action, Step};
use super::geography::Geography;
use crate::replication::message::{FollowerMessage, Overview, Report};
use crate::replication::place::Standing;

const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The exchange on one connection. It begins with the leader's first overview, so there is none
/// with a leader of an earlier version.
#[derive(Default)]
pub(super) struct Reports {
    next_report: Duration,
    /// The time of the last overview on its way here, which it spent behind the entries before it.
    transit: Option<Duration>,
    /// An entry that an overview has named and this member lacks, and since when.
    awaited: Option<(Slot, Duration)>,
}

impl Reports {
    pub(super) fn overview_received(
        &mut self,
        step: &Step<'_>,
        overview: Overview,
        geography: &mut Geography,
    ) {
        if let Some(sent_at) = overview.report_sent_at {
            let round_trip = step.since(sent_at);
            let distance = geography.leader_answered(round_trip);
            self.transit = Some(round_trip.saturating_sub(distance / 2));
        }

        self.awaited.take_if(|(slot, _)| *slot <= step.applied());
        if overview.applied > step.applied() {
            self.awaited.get_or_insert((overview.applied, step.now));
        }
        geography.overview_received(step.now, overview.members);
    }

    /// For how long this member has lacked an entry that it knows the leader to have.
    pub(super) fn overdue(&self, now: Duration, applied: Slot) -> Duration {
        match self.awaited {
            Some((slot, since)) if slot > applied => now.saturating_sub(since),
            _ => Duration::ZERO,
        }
    }

    pub(super) fn standing(
        &self,
        now: Duration,
        applied: Slot,
        geography: &Geography,
        relay: Option<MemberId>,
    ) -> Standing {
        let lag = self.transit.map(|transit| transit + self.overdue(now, applied));
        Standing { lag, relay, ..geography.own_standing() }
    }

    pub(super) fn report_if_due(
        &mut self,
        step: &mut Step<'_>,
        geography: &Geography,
        relay: Option<MemberId>,
    ) {
        if step.now < self.next_report {
            return;
        }
        self.next_report = step.now + REPORT_INTERVAL;

        let report = Report {
            standing: self.standing(step.now, step.applied(), geography, relay),
            newest_distance: geography.newest_distance(),
            sent_at: step.now,
        };
        step.push(Action::SendToLeader(FollowerMessage::Report(Box::new(report))));
    }
}
