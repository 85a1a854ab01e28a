//! Keeps the lead beside the journal: the leader hands over to a follower that is clearly nearer.
//!
//! Only the leader decides, and a handover is one append, so nobody competes. Three rules keep the
//! lead from going back and forth:
//!
//! * The leader's *best* recent round trip must lose against *every* new one of the follower, by a
//!   margin and for some time. After a failover of the database both have measured anew by then.
//! * Members of one region never hand over to each other.
//! * A busy member measures more than its distance. One that finds after a handover that it was not
//!   far at all asks for a greater margin next time.

use std::time::Duration;

use state::MemberId;

use super::event::Step;
use super::geography::{Geography, Heard, MARGIN, is_nearer};

/// For how long a follower must have been nearer. This spans a ping of each member.
const STEADY_FOR: Duration = Duration::from_millis(2500);
/// A report that is older says nothing about the present.
const REPORT_LIFETIME: Duration = Duration::from_secs(3);
/// A follower that lags by this much more than its distance would make clients wait as the leader.
const MAX_EXTRA_LAG: Duration = Duration::from_millis(500);
/// How long after a handover it can turn out to be needless, and how long that is remembered.
const REVIEW_TIME: Duration = Duration::from_secs(20);
const MISTAKE_MEMORY: Duration = Duration::from_secs(10 * 60);
const MAX_MARGIN: Duration = MARGIN.saturating_mul(4);

/// One member's decisions to give the lead away. It outlives epochs.
pub(super) struct Placement {
    /// Since when some follower has been nearer without a break.
    nearer_since: Option<Duration>,
    handed_over_at: Option<Duration>,
    margin: Duration,
    /// When the margin is the usual one again.
    margin_until: Duration,
}

impl Placement {
    pub(super) fn new() -> Self {
        Self {
            nearer_since: None,
            handed_over_at: None,
            margin: MARGIN,
            margin_until: Duration::ZERO,
        }
    }

    pub(super) fn begin_epoch(&mut self) {
        self.nearer_since = None;
    }

    /// As the leader: which of the connected `voters` should lead instead, if one should by now.
    pub(super) fn successor(
        &mut self,
        step: &Step<'_>,
        geography: &Geography,
        voters: impl Iterator<Item = MemberId>,
    ) -> Option<MemberId> {
        if step.now >= self.margin_until {
            self.margin = MARGIN;
        }

        let nearer = voters.filter_map(|id| {
            let distance = self.distance_if_nearer(step, geography, geography.heard(id)?)?;
            Some((distance, id))
        });
        let Some((distance, member)) = nearer.min() else {
            self.nearer_since = None;
            return None;
        };
        if step.since(*self.nearer_since.get_or_insert(step.now)) < STEADY_FOR {
            return None;
        }

        tracing::info!(
            to = %member,
            ?distance,
            own_distance = ?geography.journal_distance(step.config.member).unwrap_or_default(),
            "handing the lead to a member that is nearer to the journal"
        );
        self.nearer_since = None;
        self.handed_over_at = Some(step.now);
        Some(member)
    }

    fn distance_if_nearer(
        &self,
        step: &Step<'_>,
        geography: &Geography,
        follower: &Heard,
    ) -> Option<Duration> {
        let Heard { standing, newest_distance, at } = follower;
        let max_lag = standing.leader_distance.unwrap_or_default() + MAX_EXTRA_LAG;
        let is_fit = step.since(*at) < REPORT_LIFETIME && standing.lag? < max_lag;

        let own = geography.settled_distance()?;
        let distance = (*newest_distance)?;
        let is_better = !geography.is_own_region(&standing.place.region)
            && is_nearer(distance, own, self.margin);
        (is_fit && is_better).then_some(distance)
    }

    /// As a follower: notices that the last handover has gained nothing.
    pub(super) fn review(&mut self, step: &Step<'_>, geography: &Geography) {
        let Some(at) = self.handed_over_at else { return };
        if step.since(at) >= REVIEW_TIME {
            self.handed_over_at = None;
        } else if !geography.is_far(step.config.member) {
            self.handed_over_at = None;
            self.margin = (self.margin * 2).min(MAX_MARGIN);
            self.margin_until = step.now + MISTAKE_MEMORY;
        }
    }
}
