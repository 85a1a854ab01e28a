//! What a member knows about the places of all members: its own measurements, and what it has
//! heard.
//!
//! A distance is the least of the last few round trips, because load and queues only ever add to
//! one. It therefore follows a journal that has come nearer at once, and one that has moved away
//! within six seconds.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use state::MemberId;

use super::contact::patience;
use super::event::{Action, Step};
use crate::replication::message::Report;
use crate::replication::place::{Place, Standing};

/// Two distances that differ by less count as the same. Zones of one region are within 2 ms.
pub(super) const MARGIN: Duration = Duration::from_millis(10);
const PING_INTERVAL: Duration = Duration::from_secs(2);
/// The pause between pings while a claim waits for their result.
const URGENT_PING_INTERVAL: Duration = Duration::from_millis(100);
const KEPT_ROUND_TRIPS: usize = 3;

/// True if `near` is less than `far` by `margin`, and by more than the noise of a slow journal.
pub(super) fn is_nearer(near: Duration, far: Duration, margin: Duration) -> bool {
    far.saturating_sub(near) >= margin.max(far / 3)
}

/// The last round trips to one place.
#[derive(Default)]
struct RoundTrips(VecDeque<Duration>);

impl RoundTrips {
    fn note(&mut self, round_trip: Duration) {
        if self.0.len() == KEPT_ROUND_TRIPS {
            self.0.pop_front();
        }
        self.0.push_back(round_trip);
    }

    fn distance(&self) -> Option<Duration> {
        self.0.iter().min().copied()
    }

    /// The distance, once it rests on enough round trips. The first are taken while the member is
    /// busy starting.
    fn settled_distance(&self) -> Option<Duration> {
        if self.0.len() == KEPT_ROUND_TRIPS { self.distance() } else { None }
    }
}

/// The last that is known of another member.
pub(super) struct Heard {
    pub(super) standing: Standing,
    /// Its newest round trip to the journal. Only the leader that it has told knows that.
    pub(super) newest_distance: Option<Duration>,
    pub(super) at: Duration,
}

/// One member's map of the cluster. It outlives epochs, so a new leader knows the observers and the
/// far members, even those that are cut off.
pub(super) struct Geography {
    member: MemberId,
    place: Place,
    leader: Option<MemberId>,
    to_journal: RoundTrips,
    /// The last ping's result; `None` if it has failed.
    newest_distance: Option<Duration>,
    /// `None` while a ping is under way.
    next_ping: Option<Duration>,
    to_leader: RoundTrips,
    others: BTreeMap<MemberId, Heard>,
}

impl Geography {
    pub(super) fn new(member: MemberId, place: Place, leader: Option<MemberId>) -> Self {
        Self {
            member,
            place,
            leader,
            to_journal: RoundTrips::default(),
            newest_distance: None,
            next_ping: Some(Duration::ZERO),
            to_leader: RoundTrips::default(),
            others: BTreeMap::new(),
        }
    }

    /// All connections end with an epoch.
    pub(super) fn begin_epoch(&mut self, step: &Step<'_>) {
        self.leader = step.cluster().leader();
        self.to_leader = RoundTrips::default();
        for (id, heard) in &mut self.others {
            heard.standing.is_connected = self.leader == Some(*id);
            heard.newest_distance = None;
        }
    }

    /// Measures the way to the journal, if there is another member to compare it with.
    pub(super) fn tick(&mut self, step: &mut Step<'_>) {
        let members = step.cluster().members();
        self.others.retain(|id, _| members.contains_key(id));
        if members.len() > 1 && self.next_ping.take_if(|at| *at <= step.now).is_some() {
            step.push(Action::PingJournal { timeout: patience(&step.config) });
        }
    }

    pub(super) fn journal_pinged(&mut self, now: Duration, round_trip: Option<Duration>) {
        self.next_ping = Some(now + PING_INTERVAL);
        self.newest_distance = round_trip;
        if let Some(round_trip) = round_trip {
            self.to_journal.note(round_trip);
        }
    }

    pub(super) fn put_off_ping(&mut self, now: Duration) {
        self.next_ping = self.next_ping.map(|_| now + PING_INTERVAL);
    }

    /// The journal answers after a time in which it did not. It may be in another place now.
    pub(super) fn measure_soon(&mut self) {
        if self.newest_distance.is_none() && self.next_ping.is_some() {
            self.next_ping = Some(Duration::ZERO);
        }
    }

    /// The member holds back a claim because it seems to be far from the journal. One slow ping
    /// must not decide that, and the first ones after a failover of the database are often slow.
    pub(super) fn measure_urgently(&mut self, now: Duration) {
        if let Some(at) = &mut self.next_ping {
            *at = (*at).min(now + URGENT_PING_INTERVAL);
        }
    }

    /// Notes a round trip to the leader, and returns the distance.
    pub(super) fn leader_answered(&mut self, round_trip: Duration) -> Duration {
        self.to_leader.note(round_trip);
        self.to_leader.distance().unwrap_or(round_trip)
    }

    /// A follower is connecting to this member.
    pub(super) fn introduced(&mut self, now: Duration, member: MemberId, is_observer: bool) {
        let known = self.others.remove(&member).map(|heard| heard.standing);
        let mut standing = known.unwrap_or_else(|| Standing { member, ..Standing::default() });
        standing.place.is_observer = is_observer;
        standing.is_connected = true;
        standing.relay = None;
        self.others.insert(member, Heard { standing, newest_distance: None, at: now });
    }

    pub(super) fn reported(&mut self, now: Duration, member: MemberId, report: Report) {
        let standing = Standing { member, is_connected: true, ..report.standing };
        let heard = Heard { standing, newest_distance: report.newest_distance, at: now };
        self.others.insert(member, heard);
    }

    /// A follower's last connection to this member has closed.
    pub(super) fn disconnected(&mut self, member: MemberId) {
        if let Some(heard) = self.others.get_mut(&member) {
            heard.standing.is_connected = false;
            heard.newest_distance = None;
        }
    }

    /// Another member has appended by itself. That may be any that has no connection, after a
    /// restart with other flags, so none of them counts as an observer or as far any longer.
    pub(super) fn doubt_the_absent(&mut self) {
        for heard in self.others.values_mut().filter(|heard| !heard.standing.is_connected) {
            heard.standing.place.is_observer = false;
            heard.standing.journal_distance = None;
        }
    }

    /// Takes the leader's word for all other members.
    pub(super) fn overview_received(&mut self, now: Duration, members: Vec<Standing>) {
        let others = members.into_iter().filter(|standing| standing.member != self.member);
        let heard = |standing| Heard { standing, newest_distance: None, at: now };
        self.others = others.map(|standing| (standing.member, heard(standing))).collect();
    }

    pub(super) fn heard(&self, member: MemberId) -> Option<&Heard> {
        self.others.get(&member)
    }

    pub(super) fn newest_distance(&self) -> Option<Duration> {
        self.newest_distance
    }

    /// This member's distance to the journal, once it is sure enough to give up the lead for.
    pub(super) fn settled_distance(&self) -> Option<Duration> {
        self.to_journal.settled_distance()
    }

    pub(super) fn journal_distance(&self, member: MemberId) -> Option<Duration> {
        if member == self.member {
            return self.to_journal.distance();
        }
        self.others.get(&member)?.standing.journal_distance
    }

    /// The lag that another member has last reported.
    pub(super) fn lag(&self, member: MemberId) -> Duration {
        self.others.get(&member).and_then(|heard| heard.standing.lag).unwrap_or_default()
    }

    pub(super) fn is_observer(&self, member: MemberId) -> bool {
        if member == self.member {
            return self.place.is_observer;
        }
        self.others.get(&member).is_some_and(|heard| heard.standing.place.is_observer)
    }

    /// True if the operator has put this member into a region of that name.
    pub(super) fn is_own_region(&self, region: &str) -> bool {
        !region.is_empty() && region == self.place.region
    }

    /// True if all members are in one region, and none is clearly nearer to the journal.
    pub(super) fn is_one_place(&self) -> bool {
        let own = self.to_journal.distance();
        self.others.values().all(|Heard { standing, .. }| {
            let distances = own.zip(standing.journal_distance);
            standing.place.region == self.place.region
                && distances.is_none_or(|(own, its)| !is_nearer(own.min(its), own.max(its), MARGIN))
        })
    }

    /// True if the member is clearly further from the journal than the leader is.
    pub(super) fn is_far(&self, member: MemberId) -> bool {
        let of_leader = self.leader.and_then(|leader| self.journal_distance(leader));
        let distances = of_leader.zip(self.journal_distance(member));
        distances.is_some_and(|(of_leader, own)| is_nearer(of_leader, own, MARGIN))
    }

    /// True if the journal has just answered from much nearer than the leader is. This member would
    /// then be given the lead anyway.
    pub(super) fn is_beside_journal(&self, leader_distance: Duration) -> bool {
        self.newest_distance.is_some_and(|own| {
            3 * own <= leader_distance && is_nearer(own, leader_distance, MARGIN)
        })
    }

    /// The distance to the leader, if that is in another place. Until it is measured, the two
    /// members' distances to the journal give a lower bound, and a leader of which nothing is known
    /// is taken to be beside the journal.
    pub(super) fn distance_to_remote_leader(&self) -> Option<Duration> {
        if let Some(distance) = self.to_leader.distance().filter(|distance| *distance >= MARGIN) {
            return Some(distance);
        }

        let own = self.journal_distance(self.member)?;
        let of_leader = self.journal_distance(self.leader?).unwrap_or_default();
        let is_apart = is_nearer(own.min(of_leader), own.max(of_leader), MARGIN);
        is_apart.then(|| own.abs_diff(of_leader))
    }

    /// The member that takes the entries for this one's region, which may be this one. `None` in
    /// the leader's region, and for a member that is alone in its own.
    pub(super) fn relay(&self) -> Option<MemberId> {
        let region = &self.place.region;
        let leaders = &self.others.get(&self.leader?)?.standing.place.region;
        if region.is_empty() || region == leaders {
            return None;
        }

        let others = self.others.values().map(|heard| &heard.standing);
        let neighbours = others.filter(|other| other.is_connected && other.place.region == *region);
        // An observer may be slow, and comes last so that it delays nobody else.
        let first = neighbours.map(|other| (other.place.is_observer, other.member)).min()?;
        Some(first.min((self.place.is_observer, self.member)).1)
    }

    /// What this member knows of itself, without what only its role knows.
    pub(super) fn own_standing(&self) -> Standing {
        Standing {
            member: self.member,
            place: self.place.clone(),
            is_connected: true,
            journal_distance: self.to_journal.distance(),
            leader_distance: self.to_leader.settled_distance(),
            lag: None,
            relay: None,
        }
    }

    /// The standings of all members, in the order of their ids.
    pub(super) fn overview(&self, now: Duration, own: Standing) -> Vec<Standing> {
        let standing = |heard: &Heard| {
            let mut standing = heard.standing.clone();
            if !standing.is_connected {
                standing.lag =
                    Some(standing.lag.unwrap_or_default() + now.saturating_sub(heard.at));
            }
            standing
        };
        let mut all: Vec<_> = self.others.values().map(standing).chain([own]).collect();
        all.sort_by_key(|standing| standing.member);
        all
    }
}
